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

// Writes VTOP_CLIENTS_DOC, docs/clients.md, from the results in VTOP_CLIENTS_OUT.
func TestDocument(t *testing.T) {
	dir, path := os.Getenv("VTOP_CLIENTS_OUT"), os.Getenv("VTOP_CLIENTS_DOC")
	if dir == "" || path == "" {
		t.Skip("needs VTOP_CLIENTS_OUT and VTOP_CLIENTS_DOC; make clients sets them")
	}
	ours, err := load(dir, "vtop")
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	b.WriteString(docHead)
	writeVersions(&b, ours)
	b.WriteString("\n## Results\n")
	writeTable(&b, allFeatures(), ours)
	b.WriteString("\n## Features\n")
	writeFeatures(&b, allFeatures())
	if err := writeSecure(&b, dir); err != nil {
		t.Fatal(err)
	}
	b.WriteString(docSettings)
	for _, s := range servers() {
		theirs, err := load(dir, s.name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		for _, why := range writeDifferences(&b, s.name, s.what, ours, theirs) {
			t.Error(why)
		}
	}
	if err := writeTools(&b, dir); err != nil {
		t.Fatal(err)
	}
	if err := writeFranz(&b, dir); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(b.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}

const docHead = `# Clients

This page shows which features work with which Kafka clients. Each client runs with its own library and runtime
against three vtopd processes. ` + "`make clients`" + ` runs the tests and generates this page. A failed test is retried
once, and the page lists every test that needed the retry. The programs and the driver are in test/clients.

`

const docSecure = `
## With TLS, SCRAM and ACLs

The same tests run against a cluster that requires TLS and SCRAM-SHA-512, and enforces ACLs. The client is not a super
user. It has the ACLs of ` + "`--producer` and `--consumer`" + ` for a prefix of topics and groups, and none on the cluster.
`

const docSettings = `
## Settings

The libraries use their default settings, with these exceptions:

- Classic groups use a session timeout of 6 s and a heartbeat of 1 s, so that the test detects a dead member in time.
- sarama's producer retries 60 times, 250 ms apart. Its default of three retries, 100 ms apart, is shorter than a leader change.
- kafka-console-producer's ` + "`--message-send-max-retries`" + ` is set to the Java producer's default instead of three.
- kafkajs uses kafkajs-snappy, lz4js and zstd-codec, because it lacks these codecs. It cannot consume without a group, so in
  tests without one it uses a private group and tracks its own positions.
- kafkajs retries 30 times, at most 2 s apart. Its default of five retries ends after ten seconds, and a killed node may need
  that long to return on a busy machine.
- kafka-python polls for 2 s at a time. It permanently loses an assignment that arrives just as a poll times out.
- sarama commits immediately after reading, and retries failed commits every 100 ms instead of every second.
- kafka-go commits every 100 ms. A synchronous commit would retry on the connection to the dead coordinator, and then return
  the error to the application.
- The test ignores the ERROR that kafka-console-consumer logs when its LeaveGroup request reaches a former coordinator. The
  Java consumer does not look up the new coordinator, and its session expires instead.
- Command-line consumers commit every 100 ms. With their default of 5 s, a killed member would repeat more records than the
  test writes.
`

func load(dir, server string) ([]result, error) {
	b, err := os.ReadFile(filepath.Join(dir, server+".json"))
	if err != nil {
		return nil, err
	}
	var out []result
	return out, json.Unmarshal(b, &out)
}

func writeVersions(b *strings.Builder, cells []result) {
	versions := map[string]string{}
	for _, c := range cells {
		if c.Version != "" {
			versions[c.Client] = c.Version
		}
	}
	b.WriteString("| client | version |\n| --- | --- |\n")
	for _, c := range allClients() {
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
func writeTable(b *strings.Builder, features []feature, cells []result) {
	b.WriteString("\n| feature |")
	for _, c := range allClients() {
		fmt.Fprintf(b, " %s |", c.name)
	}
	b.WriteString("\n| --- |" + strings.Repeat(" --- |", len(allClients())) + "\n")
	var notes []string
	for _, f := range features {
		fmt.Fprintf(b, "| %s |", f.name)
		for _, c := range allClients() {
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
	writeOnce(b, cells)
}

// writeSecure writes the table for SCRAM over TLS.
func writeSecure(b *strings.Builder, dir string) error {
	cells, err := load(dir, "secure")
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	b.WriteString(docSecure)
	writeTable(b, secureFeatures(), cells)
	writeFeatures(b, refusalFeatures())
	return err
}

// writeOnce lists the cells that passed only on the retry.
func writeOnce(b *strings.Builder, cells []result) {
	for _, c := range cells {
		if c.Outcome == ok && c.Once != "" {
			fmt.Fprintf(b, "\n%s at %s passed the second time; the first: %s\n", c.Client, c.Feature, oneLine(c.Once))
		}
	}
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
	return external.TableCell(regexp.MustCompile(`(vtop|secure|kfake|apache)-\d{3}`).ReplaceAllString(s, "TOPIC"))
}

func writeFeatures(b *strings.Builder, features []feature) {
	b.WriteString("\n")
	for _, f := range features {
		fmt.Fprintf(b, "- **%s**: %s.\n", f.name, f.what)
	}
}

// writeDifferences lists the cells whose result differs from vtop's, and returns an error for each unexplained one.
func writeDifferences(b *strings.Builder, server, what string, ours, theirs []result) []error {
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
		why := explained(server, r.Client, r.Feature, t.Detail)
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
func writeTools(b *strings.Builder, dir string) error {
	cells, err := load(dir, "vtop-tools")
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	b.WriteString("\n## Kafka's command-line tools\n\nThe tools have the same version as the Java client. They " +
		"log in with SCRAM over TLS, as a user whose ACLs allow\neverything. The commands and their expected results are " +
		"in test/clients/tool*_test.go.\n\n| tool | result |\n| --- | --- |\n")
	for _, c := range cells {
		word := "yes"
		if c.Outcome != ok {
			word = "**no**: " + oneLine(c.Detail)
		} else if c.Once != "" {
			word += " (the second time; the first: " + oneLine(c.Once) + ")"
		}
		fmt.Fprintf(b, "| %s | %s |\n", c.Feature, word)
	}
	return err
}

// writeFranz counts franz-go's own tests, and lists those that did not pass.
func writeFranz(b *strings.Builder, dir string) error {
	cells, err := load(dir, "franz-go")
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	b.WriteString("\n## franz-go's own tests\n\n")
	passed := 0
	var rest []string
	for _, c := range cells {
		switch c.Outcome {
		case ok:
			passed++
		case failed:
			rest = append(rest, "- "+c.Feature+" **fails**.\n")
		}
	}
	fmt.Fprintf(b, "The unmodified tests of franz-go's kgo package run against vtop: %d tests and sub-tests "+
		"pass. Many of them need no\nbroker. TestGroupETL does, and covers all balancers and both group protocols. "+
		"TestSCRAMAuth and\nTestSCRAMAuthBadCredentials run against a port that requires SCRAM.\n\n%s",
		passed,
		strings.Join(rest, ""))
	for _, s := range franzSkips {
		fmt.Fprintf(b, "- Left out: %s %s.\n", strings.ReplaceAll(s.tests, "|", ", "), s.why)
	}
	return err
}

// differences explains results that differ from vtop's. cells is a regular expression for server/client/feature, and
// failure is one for the error message. Both must match.
var differences = []struct{ cells, failure, why string }{
	{`kfake/kcat/(gzip|snappy|lz4)`, `is stored with codec 0`,
		"librdkafka up to 2.0 silently disables all codecs except zstd unless the server supports Produce " +
			"version 0. vtop advertises version 0"},
	{`kfake/.*/(lease transfer|holder killed|(KIP-848 )?coordinator killed)`,
		`came as offset 0,|was reset to offset 0|committed offsets are|committed offset of range`,
		"kfake reports an epoch as unknown if the next epoch has no records yet. The consumer assumes that the " +
			"log was truncated, and restarts from the beginning. vtop returns the end offset from its epoch table"},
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
