package repo

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/internal/base/doctest"
)

const clientReport = "test/clients/README.md"

// wording describes a test of test/clients in the words of a user.
type wording struct {
	activity string // what fails if the test fails
	feature  string // what a client lacks if it cannot run the test; empty if all clients can
}

const (
	severalTopics    = "writing to several topics at a time"
	consumerProtocol = "the consumer protocol (KIP-848)"
	transactions     = "transactions"
)

// wordings has an entry for each test in the report.
var wordings = map[string]wording{
	"topic":                      {activity: "creating a topic"},
	"acks=all":                   {activity: "producing with `acks=all`"},
	"gzip":                       {activity: "compressing with gzip"},
	"snappy":                     {activity: "compressing with snappy"},
	"lz4":                        {activity: "compressing with lz4"},
	"zstd":                       {activity: "compressing with zstd"},
	"idempotent":                 {"producing with idempotence", "idempotence"},
	"consume":                    {activity: "consuming"},
	"compacted":                  {activity: "reading a compacted topic"},
	"lease transfer":             {activity: "producing and consuming during a planned change of the leader"},
	"holder killed":              {activity: "producing and consuming while the leader crashes"},
	"topic recreated":            {"writing to several topics while one of them is created again", severalTopics},
	"six ranges move":            {"writing to several partitions while their leaders change", severalTopics},
	"group":                      {activity: "consuming in a group"},
	"die, resume":                {activity: "taking over from a member of a group that has crashed"},
	"static member":              {"restarting a static member of a group", "static members"},
	"coordinator killed":         {activity: "consuming in a group while its coordinator crashes"},
	"KIP-848 group":              {"consuming in a group with KIP-848", consumerProtocol},
	"KIP-848 die, resume":        {"taking over from a crashed member with KIP-848", consumerProtocol},
	"KIP-848 coordinator killed": {"consuming with KIP-848 while the coordinator crashes", consumerProtocol},
	"txn commit":                 {"committing a transaction", transactions},
	"txn abort":                  {"aborting a transaction", transactions},
	"txn fencing":                {"fencing an earlier transactional producer", transactions},
	"txn offsets":                {"committing offsets in a transaction", "offsets in transactions"},
	"txn failover":               {"committing a transaction after its coordinator has crashed", transactions},
	"read_committed":             {"reading with `read_committed`", "`read_committed`"},
	"forbidden topic":            {activity: "reporting that an ACL for a topic is missing"},
	"forbidden group":            {activity: "reporting that an ACL for a group is missing"},
	"wrong password":             {activity: "reporting a wrong password"},
	"group returns":              {activity: "resuming a group after retention and a change of the leader"},
	"paused":                     {activity: "resuming a paused consumer after retention and a change of the leader"},
	"paused, empty":              {activity: "resuming a paused consumer of an empty partition with a new leader"},
}

// The tables of clients and programs sum up the reports that "make clients" and "make ecosystem" write.
func TestDocs_Clients(t *testing.T) {
	const page = "docs/kafka.md"
	failing := [][]string{{"client", "fails at", "cause, and what to do"}}
	for _, table := range []struct {
		name     string
		sections []string // of the report; the first one begins with the versions
	}{
		{"clients", []string{"Versions", "With TLS", "Consumers that"}},
		{"clients of 2024", []string{"Releases of 2024"}},
	} {
		rows := [][]string{{"client", "version", "result", "features that the client does not have"}}
		for _, client := range tablesOf(t, clientReport, table.sections[0])[0][1:] {
			r := resultsOf(t, client[0], table.sections)
			rows = append(rows, []string{client[0], client[1], r.verdict(), cmp.Or(strings.Join(r.lacks, ", "), "–")})
			if len(r.failed) > 0 {
				failing = append(failing,
					[]string{client[0] + " " + client[1], strings.Join(r.failed, "; "), strings.Join(r.causes, ". ")})
			}
		}
		doctest.Table(t, page, table.name, rows)
	}
	doctest.Table(t, page, "failing clients", failing)

	programs := [][]string{{"program", "version", "result"}}
	for _, program := range tablesOf(t, "test/ecosystem/README.md", "Ecosystem")[0][1:] {
		result, _, _ := strings.Cut(program[3], ":")
		programs = append(programs, []string{program[0], program[1], strings.Replace(result, "**works**", "works", 1)})
	}
	doctest.Table(t, page, "programs", programs)
}

// clientResults are the results of one client other than "yes", in the words of a user.
type clientResults struct{ failed, causes, notRun, lacks []string }

// resultsOf reads a client's column in the last table of each section of the report.
func resultsOf(t *testing.T, client string, sections []string) (r clientResults) {
	t.Helper()
	for _, title := range sections {
		tables := tablesOf(t, clientReport, title)
		table := tables[len(tables)-1]
		for _, row := range table[1:] {
			result, note, _ := strings.Cut(row[slices.Index(table[0], client)], " (")
			w := wordings[row[0]]
			switch {
			case w.activity == "", result == "–" && w.feature == "":
				t.Fatalf("the test %q in %s has no wording for users: add one to wordings", row[0], clientReport)
			case result == "**no**":
				_, cause, _ := strings.Cut(sectionOf(t, clientReport, title), "\n"+strings.TrimSuffix(note, ")")+". ")
				cause, _, _ = strings.Cut(cause, "\n")
				r.failed, r.causes = appendNew(r.failed, w.activity), appendNew(r.causes, cause)
			case result == "did not run":
				r.notRun = appendNew(r.notRun, w.activity)
			case result == "–" && strings.HasPrefix(row[0], "txn") && slices.Contains(r.lacks, transactions):
				// The client has no transactions at all, which is already listed.
			case result == "–":
				r.lacks = appendNew(r.lacks, w.feature)
			}
		}
	}
	return r
}

func (r clientResults) verdict() string {
	var parts []string
	if len(r.failed) > 0 {
		parts = append(parts, "[**fails**](#clients-that-fail) at "+strings.Join(r.failed, ", and at "))
	}
	if len(r.notRun) > 0 {
		parts = append(parts, "not tested: "+strings.Join(r.notRun, ", "))
	}
	return cmp.Or(strings.Join(parts, "; "), "works")
}

func appendNew(list []string, item string) []string {
	if slices.Contains(list, item) {
		return list
	}
	return append(list, item)
}
