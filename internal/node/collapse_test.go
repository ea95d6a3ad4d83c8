package node

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/audit"
)

// The limits of loglimit.Collapse. It is tested here because it reads the lines that a node's logger formats.
const collapseFor, collapseGrace, collapseLines = time.Minute, 10 * time.Second, 1000

// logged runs a scenario against a node's logger, and returns the lines without timestamps.
func logged(t *testing.T, format string, story func(log hclog.Logger, pass func(time.Duration), done func())) []string {
	t.Helper()
	now := time.Unix(1000, 0)
	var out bytes.Buffer
	logs := Logs{Format: format}
	sink := logs.collapse(&out, func() time.Time { return now })
	story(logs.logger(sink, "debug"), func(d time.Duration) { now = now.Add(d) }, sink.Flush)
	var lines []string
	for line := range strings.Lines(out.String()) {
		if format == "json" {
			var m map[string]any
			if err := json.Unmarshal([]byte(line), &m); err != nil {
				t.Fatalf("line %q: %v", line, err)
			}
			if m["@timestamp"] == nil {
				t.Fatalf("no time in %q", line)
			}
			line = fmt.Sprintf("%s: %s repeated=%v", m["@module"], m["@message"], m["repeated"])
		} else {
			_, line, _ = strings.Cut(line, " ")
		}
		lines = append(lines, strings.TrimSpace(line))
	}
	return lines
}

func wantLines(t *testing.T, got []string, want ...string) {
	t.Helper()
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Fatalf("lines:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// campaigns writes the lines that the Raft library logs while the only surviving node keeps starting elections.
func campaigns(log hclog.Logger, pass func(time.Duration), seconds int) {
	raft := log.Named("raft")
	for range seconds {
		raft.Info("entering candidate state", "node", "n1", "term", 3)
		raft.Info("pre-vote campaign failed, waiting for election timeout", "term", 3, "tally", 1, "refused", 2,
			"votesNeeded", 2)
		pass(time.Second)
	}
}

// The only survivor of three nodes starts elections endlessly. Each kind of line is logged immediately, and then once
// a minute.
func TestCollapse_LoneSurvivor(t *testing.T) {
	const a, b = "[INFO]  vtopd.raft: entering candidate state: node=n1 term=3",
		"[INFO]  vtopd.raft: pre-vote campaign failed, waiting for election timeout: term=3 tally=1 refused=2 votesNeeded=2"
	got := logged(t, "text", func(log hclog.Logger, pass func(time.Duration), _ func()) { campaigns(log, pass, 121) })
	wantLines(t, got, a, b, a+" (repeated 60 times)", b+" (repeated 60 times)", a+" (repeated 60 times)",
		b+" (repeated 60 times)")
	got = logged(t, "json", func(log hclog.Logger, pass func(time.Duration), _ func()) { campaigns(log, pass, 61) })
	const ja, jb = "vtopd.raft: entering candidate state repeated=",
		"vtopd.raft: pre-vote campaign failed, waiting for election timeout repeated="
	wantLines(t, got, ja+"<nil>", jb+"<nil>", ja+"60", jb+"60")
}

// Distinct lines are never dropped. Repeat counts are written with the next line of any kind, or at shutdown.
func TestCollapse_NothingElseIsLost(t *testing.T) {
	got := logged(t, "text", func(log hclog.Logger, pass func(time.Duration), done func()) {
		for i := range 3 {
			log.With("range", i).Warn("cannot lead", "error", errors.New("disk"))
			log.Named("x").Warn("cannot lead", "error", errors.New("disk"))
			log.Error("cannot lead", "error", errors.New("disk"))
			log.Debug("looks")
			pass(time.Second)
		}
		pass(collapseFor + collapseGrace)
		log.Info("other")
		log.Info("other")
		pass(collapseFor + collapseGrace)
		log.Error("cannot lead", "error", errors.New("disk"))
		done()
		log.Info("other")
		log.Info("other")
		done()
	})
	wantLines(t, got,
		"[WARN]  vtopd: cannot lead: range=0 error=disk", "[WARN]  vtopd.x: cannot lead: error=disk",
		"[ERROR] vtopd: cannot lead: error=disk", "[DEBUG] vtopd: looks",
		"[WARN]  vtopd: cannot lead: range=1 error=disk", "[DEBUG] vtopd: looks",
		"[WARN]  vtopd: cannot lead: range=2 error=disk", "[DEBUG] vtopd: looks",
		"[WARN]  vtopd.x: cannot lead: error=disk (repeated 2 times)",
		"[ERROR] vtopd: cannot lead: error=disk (repeated 2 times)", "[INFO]  vtopd: other",
		"[INFO]  vtopd: other (repeated 1 times)", "[ERROR] vtopd: cannot lead: error=disk",
		"[INFO]  vtopd: other", "[INFO]  vtopd: other (repeated 1 times)",
	)
}

// The number of remembered lines is limited (I13). A line's count is written before the line is evicted.
func TestCollapse_RemembersALimitedNumberOfLines(t *testing.T) {
	got := logged(t, "text", func(log hclog.Logger, _ func(time.Duration), _ func()) {
		log.Info("first")
		log.Info("first")
		for i := range collapseLines {
			log.Info("line", "n", i)
		}
		log.Info("first")
	})
	if n := len(got); n != collapseLines+3 || got[n-3] != "[INFO]  vtopd: first (repeated 1 times)" ||
		got[n-1] != "[INFO]  vtopd: first" {
		t.Fatalf("%d lines, the last: %q", n, got[max(0, n-3):])
	}
}

// Raft's lines about a peer that is down differ in their other fields. Each kind is logged once a minute for each peer.
func TestCollapse_LinesAboutAPeer(t *testing.T) {
	type server struct{ ID, Address string }
	story := func(log hclog.Logger, pass func(time.Duration), _ func()) {
		for i := range 2 {
			log.Error("failed to heartbeat to", "peer", "a", "backoff time", i)
			log.Error("failed to heartbeat to", "peer", "b", "backoff time", i)
			log.Error("failed to appendEntries to", "peer", server{"a", "h:1"}, "error", i)
			log.Error("failed to appendEntries to", "peer", server{"b", "h:2"}, "error", i)
			log.Debug("failed to contact", "server-id", "a", "time", i)
			log.Info("lease granted", "peer", "a", "error", fmt.Sprint("x: failed to contact ", i))
		}
		pass(collapseFor)
		log.Error("failed to heartbeat to", "peer", "a", "backoff time", 2)
	}
	const beat, entries, lease = "vtopd: failed to heartbeat to repeated=", "vtopd: failed to appendEntries to repeated=",
		"vtopd: lease granted repeated=<nil>"
	wantLines(t, logged(t, "json", story), beat+"<nil>", beat+"<nil>", entries+"<nil>", entries+"<nil>",
		"vtopd: failed to contact repeated=<nil>", lease, lease, beat+"2")
	got := logged(t, "text", story)
	if len(got) != 8 || !strings.HasSuffix(got[7], "=2 (repeated 2 times)") {
		t.Errorf("got %q, want the same lines as in JSON", got)
	}
}

func TestAuditLogger_WritesEveryChangeAtAnyLevel(t *testing.T) {
	var out strings.Builder
	trail := audit.ForNode("n1", Logs{Level: "error"}.Audit(&out))
	for range 3 {
		trail.Change(audit.Event{Principal: "User:ann", Request: "DeleteTopics"}, nil)
	}
	if got := strings.Count(out.String(), "vtopd.audit: change"); got != 3 {
		t.Errorf("%d changes in the log, want 3:\n%s", got, &out)
	}
}
