//go:build cluster

package clients

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/test/external"
)

// servers lists the other servers, by the names under which their results are saved.
func servers() []struct{ name, what string } {
	return []struct{ name, what string }{
		{"kfake", "franz-go's kfake, three nodes in one process, version " +
			moduleVersion("github.com/twmb/franz-go/pkg/kfake")},
		{"apache", "Apache Kafka, three nodes, same version as the Java client"},
	}
}

// moduleVersion is the version of a module that the tree is built with.
func moduleVersion(path string) string {
	out, err := exec.Command("go", "list", "-m", "-f", "{{.Version}}", path).Output()
	if err != nil {
		return "unknown"
	}
	return strings.TrimSpace(string(out))
}

// section is a part of the page. It begins with a heading, and shows the results that were saved under some names.
type section struct {
	heading string // or its start
	results []string
	write   func(b *strings.Builder, cells ...[]result) error
}

func sections() []section {
	out := []section{
		{"## Versions", []string{"vtop"}, writeResults},
		{"## With TLS", []string{"secure"}, writeSecure},
		{"## Consumers that were away", []string{"paused"}, writePaused},
		{"## Releases of 2024", []string{"old"}, writeOld},
		{"## Settings", nil, func(b *strings.Builder, _ ...[]result) error { b.WriteString(docSettings); return nil }},
	}
	for _, s := range servers() {
		out = append(out, section{"## Against " + strings.Split(s.what, ",")[0], []string{"vtop", s.name},
			func(b *strings.Builder, cells ...[]result) error {
				return errors.Join(writeDifferences(b, s.what, cells[0], cells[1])...)
			}})
	}
	return append(out, section{"## Kafka's command-line tools", []string{"vtop-tools"}, writeTools},
		section{"## franz-go's own tests", []string{"franz-go"}, writeFranz})
}

// Writes VTOP_CLIENTS_DOC, test/clients/README.md, from the results in VTOP_CLIENTS_OUT. A section without results
// there keeps its text.
func TestDocument(t *testing.T) {
	dir, path := os.Getenv("VTOP_CLIENTS_OUT"), os.Getenv("VTOP_CLIENTS_DOC")
	if dir == "" || path == "" {
		t.Skip("needs VTOP_CLIENTS_OUT and VTOP_CLIENTS_DOC; make clients sets them")
	}
	page, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	var b strings.Builder
	b.WriteString(docHead)
	for _, s := range sections() {
		switch cells, err := load(dir, s.results); {
		case errors.Is(err, fs.ErrNotExist):
			b.WriteString(textOf(string(page), s.heading))
		case err != nil:
			t.Fatal(err)
		default:
			if err := s.write(&b, cells...); err != nil {
				t.Error(err)
			}
		}
	}
	if err := os.WriteFile(path, []byte(b.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}

// textOf returns a section of a page with the empty line before it, or nothing.
func textOf(page, heading string) string {
	_, rest, found := strings.Cut(page, "\n"+heading)
	if !found {
		return ""
	}
	text, _, _ := strings.Cut(rest, "\n## ")
	return "\n" + heading + text
}

const docHead = `# Clients

This page shows which features work with which Kafka clients. Each client runs with its own library and runtime
against three vtopd processes. ` + "`make clients`" + ` runs the tests and generates this page. No test is retried.
The programs and the driver are in test/clients.
`

const docPaused = `
## Consumers that were away

A consumer must keep its position when it has missed a leader change, even if no record of its last epoch is left. These
tests set ` + "`auto.offset.reset=latest`" + ` or its equivalent, so a consumer that gives up its position misses the records. Without
a group, franz-go, kafkajs and the console consumer have no such setting apart from the position at which they start.
`

const docOld = `
## Releases of 2024

The same tests, without TLS, with the release of each client that was the newest at the end of 2024. For kafkajs, that is
the release above. sarama's static member sets ` + "`Version`" + ` to 2.3, because the default is too low for it.
kafka-python's producer retries 600 times, 100 ms apart, because its default is not to retry.
`

const docSecure = `
## With TLS, SCRAM and ACLs

The same tests run against a cluster that requires TLS and SCRAM-SHA-512, and enforces ACLs. The client is not a super
user. It has the ACLs of ` + "`--producer` and `--consumer`" + ` for a prefix of topics, groups and transactional ids, and none on
the cluster.
`

const docSettings = `
## Settings

The libraries use their default settings, with these exceptions:

- Classic groups use a session timeout of 6 s and a heartbeat of 1 s, so that the test detects a dead member in time.
- sarama's producer retries 60 times, 250 ms apart. Its default of three retries, 100 ms apart, is shorter than a leader change.
- kafka-console-producer's ` + "`--message-send-max-retries`" + ` is set to the Java producer's default instead of three.
- kafkajs uses kafkajs-snappy, lz4js and zstd-codec, because it lacks these codecs. It cannot consume without a group, so in
  tests without one it uses a private group and tracks its own positions.
- The kafkajs program marks lz4js's blocks as independent. Otherwise Apache Kafka and vtop both refuse the batch.
- kafkajs retries 30 times, at most 2 s apart. Its default of five retries ends after ten seconds, and a killed node may need
  that long to return on a busy machine.
- kafkajs does not retry if its connection breaks during a login, and passes the error to the application. So the tests
  kill a leader only after the consumer has its first record.
- A kafkajs consumer disconnects only 1.5 s after its last Metadata request. If the list of brokers has just changed,
  ` + "`disconnect`" + ` can hang and keep a CPU busy.
- kafka-go's Writer tries 30 times. Its default of ten ends after about seven seconds, and it may need twelve to find a new
  leader.
- kafka-python polls for 2 s at a time. It permanently loses an assignment that arrives just as a poll times out.
- kafka-python gets a TLS context that turns a reset connection into a KafkaError. After the plain error, it would never
  ask for metadata again, and so find no new leader.
- sarama commits immediately after reading, and retries failed commits every 100 ms instead of every second.
- kafka-go commits every 100 ms. A synchronous commit would retry on the connection to the dead coordinator, and then return
  the error to the application.
- The test ignores the ERROR that kafka-console-consumer logs when its LeaveGroup request reaches a former coordinator. The
  Java consumer does not look up the new coordinator, and its session expires instead.
- kcat waits 60 s for the transaction coordinator (` + "`-m`" + `) instead of 5 s. It runs once for each transaction.
- Command-line consumers commit every 100 ms. With their default of 5 s, a killed member would repeat more records than the
  test writes.
`

func load(dir string, names []string) ([][]result, error) {
	out := make([][]result, len(names))
	for i, name := range names {
		b, err := os.ReadFile(filepath.Join(dir, name+".json"))
		if err != nil {
			return nil, err
		}
		if err := json.Unmarshal(b, &out[i]); err != nil {
			return nil, err
		}
	}
	return out, nil
}

func writeResults(b *strings.Builder, cells ...[]result) error {
	b.WriteString("\n## Versions and results\n")
	writeVersions(b, allClients(), cells[0])
	writeTable(b, allClients(), allFeatures(), cells[0])
	writeFeatures(b, allFeatures())
	return nil
}

func writePaused(b *strings.Builder, cells ...[]result) error {
	b.WriteString(docPaused)
	writeTable(b, allClients(), pausedFeatures(), cells[0])
	writeFeatures(b, pausedFeatures())
	return nil
}

func writeOld(b *strings.Builder, cells ...[]result) error {
	b.WriteString(docOld)
	writeVersions(b, oldClients(), cells[0])
	writeTable(b, oldClients(), oldFeatures(), cells[0])
	return nil
}

func writeVersions(b *strings.Builder, clients []*client, cells []result) {
	versions := map[string]string{}
	for _, c := range cells {
		if c.Version != "" {
			versions[c.Client] = c.Version
		}
	}
	b.WriteString("\n| client | version |\n| --- | --- |\n")
	for _, c := range clients {
		v := versions[c.name]
		if v == "" {
			v = "did not run"
		}
		fmt.Fprintf(b, "| %s | %s |\n", c.name, v)
	}
}

func find(cells []result, client, feature string) (result, bool) {
	for _, c := range cells {
		if c.Client == client && c.Feature == feature {
			return c, true
		}
	}
	return result{}, false
}

// writeTable writes one row per feature. Every result other than a plain yes gets a footnote.
func writeTable(b *strings.Builder, clients []*client, features []feature, cells []result) {
	b.WriteString("\n| feature |")
	for _, c := range clients {
		fmt.Fprintf(b, " %s |", c.name)
	}
	b.WriteString("\n| --- |" + strings.Repeat(" --- |", len(clients)) + "\n")
	var notes []string
	for _, f := range features {
		fmt.Fprintf(b, "| %s |", f.name)
		for _, c := range clients {
			r, _ := find(cells, c.name, f.name)
			fmt.Fprintf(b, " %s |", mark(r, &notes))
		}
		b.WriteString("\n")
	}
	if len(notes) > 0 {
		b.WriteString("\n")
	}
	for i, n := range notes {
		fmt.Fprintf(b, "%d. %s\n", i+1, n)
	}
}

// writeSecure writes the table for SCRAM over TLS.
func writeSecure(b *strings.Builder, cells ...[]result) error {
	b.WriteString(docSecure)
	writeTable(b, allClients(), secureFeatures(), cells[0])
	writeFeatures(b, refusalFeatures())
	return nil
}

func mark(r result, notes *[]string) string {
	word := map[outcome]string{ok: "yes", failed: "**no**", lacks: "–", notRun: "did not run"}[r.Outcome]
	if word == "" {
		word = "did not run"
	}
	if r.Detail == "" {
		return word
	}
	text := oneLine(r.Detail)
	if r.Outcome == lacks {
		text = r.Client + ": " + text
	} else if r.Cause != "" {
		text = r.Cause
	}
	for i, n := range *notes {
		if n == text {
			return fmt.Sprintf("%s (%d)", word, i+1)
		}
	}
	*notes = append(*notes, text)
	return fmt.Sprintf("%s (%d)", word, len(*notes))
}

// oneLine shortens s to one line, and replaces addresses and topic names, which differ between runs.
func oneLine(s string) string {
	return external.TableCell(regexp.MustCompile(`(vtop|secure|paused|old|kfake|apache)-\d{3}`).ReplaceAllString(s, "TOPIC"))
}

func writeFeatures(b *strings.Builder, features []feature) {
	b.WriteString("\n")
	for _, f := range features {
		fmt.Fprintf(b, "- **%s**: %s.\n", f.name, f.what)
	}
}

// writeDifferences lists the cells whose result differs from vtop's, and returns an error for each unexplained one.
func writeDifferences(b *strings.Builder, what string, ours, theirs []result) []error {
	fmt.Fprintf(b, "\n## Against %s\n\n", what)
	var rows []string
	var open []error
	same := 0
	for _, r := range ours {
		t, found := find(theirs, r.Client, r.Feature)
		if !found || t.Outcome == notRun || r.Outcome == notRun {
			continue
		}
		if t.Outcome == r.Outcome {
			same++
			continue
		}
		why := t.Cause
		if why == "" {
			why = "not explained: " + oneLine(r.Detail+" "+t.Detail)
			open = append(open, fmt.Errorf("%s at %s: %s here, %s there: %s", r.Client, r.Feature, r.Outcome, t.Outcome, why))
		}
		rows = append(rows, fmt.Sprintf("| %s | %s | %s | %s | %s |\n", r.Client, r.Feature, r.Outcome, t.Outcome, why))
	}
	fmt.Fprintf(b, "%d results are the same, %d differ.\n", same, len(rows))
	if len(rows) > 0 {
		b.WriteString("\n| client | feature | vtop | other server | reason |\n| --- | --- | --- | --- | --- |\n" +
			strings.Join(rows, ""))
	}
	return open
}

// writeTools writes the table of Kafka's command-line tools.
func writeTools(b *strings.Builder, cells ...[]result) error {
	b.WriteString("\n## Kafka's command-line tools\n\nThe tools have the same version as the Java client. They " +
		"log in with SCRAM over TLS, as a user whose ACLs allow\neverything. The commands and their expected results are " +
		"in test/clients/tool*_test.go.\n\n| tool | result |\n| --- | --- |\n")
	for _, c := range cells[0] {
		word := "yes"
		if c.Outcome != ok {
			word = "**no**: " + oneLine(c.Detail)
		}
		fmt.Fprintf(b, "| %s | %s |\n", c.Feature, word)
	}
	return nil
}

// writeFranz counts franz-go's own tests, and lists those that did not pass.
func writeFranz(b *strings.Builder, cells ...[]result) error {
	b.WriteString("\n## franz-go's own tests\n\n")
	passed := 0
	var rest []string
	for _, c := range cells[0] {
		switch c.Outcome {
		case ok:
			passed++
		case failed:
			rest = append(rest, "- "+c.Feature+" **fails**.\n")
		}
	}
	fmt.Fprintf(b, "The unmodified tests of franz-go's kgo package run against vtop: %d tests and sub-tests "+
		"pass. Many of them need no\nbroker. TestGroupETL does, and covers all balancers and both group protocols. "+
		"TestTxnEtl does the\nsame with transactions. TestSCRAMAuth and TestSCRAMAuthBadCredentials run against a port "+
		"that requires SCRAM.\n\n%s",
		passed,
		strings.Join(rest, ""))
	for _, s := range franzSkips {
		fmt.Fprintf(b, "- Left out: %s %s.\n", strings.ReplaceAll(s.tests, "|", ", "), s.why)
	}
	return nil
}

// differences explains the failures of other servers and of old clients. cells is a regular expression for
// server/client/feature, and failure is one for the error message. Both must match.
var differences = []struct{ cells, failure, why string }{
	{`old/sarama/(lease transfer|holder killed)`, `out of order sequence number|message out of sequence`,
		"The idempotent producer sends batches out of sequence when it retries after a leader change, and reports " +
			"them as failed. Upgrade sarama"},
	// After the first failed dial, its cached coordinator is still the same, so it gives up (retryable.Request). That
	// meets whichever request comes first: a commit, a heartbeat or a join.
	{`old/franz-go/(coordinator killed|txn failover)`,
		`reached the application: (commit: |/0: unable to join group session: )?unable to dial`,
		"The client does not retry a request if it cannot connect to the dead coordinator, and returns the error to " +
			"the application. Upgrade franz-go"},
	{`.*/kafka-python/txn failover`, `(?s)the end of the operation: timed out.*ECONNREFUSED`,
		"The client drops a request if it cannot connect to the transaction coordinator, so its commit never " +
			"returns. It does the same on Apache Kafka. Use confluent-kafka or aiokafka for transactions"},
	{`.*/kafkajs/six ranges move`, `^\d+ of \d+ delivered records are missing`,
		"If a call has records for several ranges and a leader changes, the client can report records as delivered " +
			"that it has not written. It does the same on Apache Kafka. Send to one range in each call, and wait for " +
			"that range's previous call"},
	{`(apache|kfake)/kafkajs/topic recreated`, `^\d+ of \d+ delivered records are missing`,
		"After an error in one range, the client gives the sequence numbers of its other ranges to new records, which " +
			"pass for a retry. vtop compares the records"},
	{`kfake/(confluent-kafka|aiokafka|kafkajs)/topic recreated`, `(?i)^the new topic: .*out.?of.?order.?sequence`,
		"The client continues its sequence in the new topic, and kfake refuses that while a range has never had a " +
			"record. vtop stores the client's retry"},
	{`kfake/(aiokafka|kafkajs)/txn fencing`, `Unknown error code 90|Unexpected error during batch delivery`,
		"The commit fails, but with a code that the client does not know. vtop returns INVALID_PRODUCER_EPOCH in the " +
			"versions before PRODUCER_FENCED"},
	{`kfake/kcat/(gzip|snappy|lz4)`, `is stored with codec 0`,
		"librdkafka up to 2.0 silently disables all codecs except zstd unless the server supports Produce " +
			"version 0. vtop advertises version 0"},
	{`kfake/.*/(lease transfer|holder killed|(KIP-848 )?coordinator killed)`,
		`came as offset 0,|was reset to offset 0|committed offsets are|committed offset of range`,
		"kfake reports an epoch as unknown if the next epoch has no records yet. The consumer assumes that the " +
			"log was truncated, and restarts from the beginning. vtop returns the end offset from its epoch table"},
	{`kfake/franz-go/coordinator killed`, `unable to join group session: unable to dial`,
		"The client asked the node that kfake had just removed, and passed the refused connection to the application"},
	{`kfake/(Java client|Kafka console tools)/topic`, `"configs" is null`,
		"kfake omits the list of configs from the CreateTopics response if the request set none. The Java " +
			"AdminClient requires the list, even if it is empty"},
}

func explained(server, client, feature, failure string) string {
	for _, d := range differences {
		if regexp.MustCompile("^"+d.cells+"$").MatchString(server+"/"+client+"/"+feature) && regexp.MustCompile(d.failure).
			MatchString(failure) {
			return d.why
		}
	}
	return ""
}
