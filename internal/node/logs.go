package node

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/meta"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/internal/base/rangename"
	"github.com/vtop-log/vtop/loglimit"
	"github.com/vtop-log/vtop/wait"
)

// Logs says how a node logs. The values are those of --log-level and --log-format.
type Logs struct{ Level, Format string }

// Open creates a logger that suppresses repeated lines. Call flush at the end, to write their counts.
func (l Logs) Open(out io.Writer) (log hclog.Logger, flush func()) {
	sink := l.collapse(out, time.Now)
	return l.logger(sink, l.Level), sink.Flush
}

// Audit creates the logger of the audit trail. It ignores the level, and does not suppress repeated lines.
func (l Logs) Audit(out io.Writer) hclog.Logger { return l.logger(l.plain(out), "info") }

func (l Logs) plain(out io.Writer) io.Writer { return plain.Writer{Out: out, JSON: l.Format == "json"} }

func (l Logs) collapse(out io.Writer, now func() time.Time) *loglimit.Collapse {
	return loglimit.NewCollapse(l.plain(out), l.Format == "json", now, meta.NoisyRaftLine)
}

func (l Logs) logger(out io.Writer, level string) hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{
		Name: "vtopd", Level: hclog.LevelFromString(level), JSONFormat: l.Format == "json", Output: out,
		TimeFormat: "2006-01-02T15:04:05.000Z07:00",
	})
}

const saveNamesEvery = 5 * time.Second

// rangeNames lets logs and errors print a range as orders/0. The store recovers its replicas, and reports their
// damage, before the metadata is loaded. So the topic names are also saved in a file for the next start. Only messages
// depend on that file: it is not synced, and if it is missing or damaged, they print the topic id.
type rangeNames struct {
	path  string
	saved map[string]string // by topic id, from the previous run
	// node is nil until the node has started.
	node atomic.Pointer[cluster.Node]
}

func loadRangeNames(dataDir string) *rangeNames {
	n := &rangeNames{path: filepath.Join(dataDir, "meta", "topic-names.json")}
	if text, err := os.ReadFile(n.path); err != nil || json.Unmarshal(text, &n.saved) != nil {
		n.saved = nil
	}
	return n
}

func (n *rangeNames) name(r vtop.Range) string {
	if started := n.node.Load(); started != nil {
		if name := started.State().RangeName(r); name != r.String() {
			return name
		}
	}
	if topic, ok := n.saved[r.Topic.String()]; ok {
		return fmt.Sprintf("%s/%d", topic, r.Index)
	}
	return r.String()
}

// keepSaved saves the names in the applied metadata when they have changed, until ctx ends.
func (n *rangeNames) keepSaved(ctx context.Context, log hclog.Logger) {
	var compared uint64 // the index of the last state that had the written names
	for written := n.saved; ctx.Err() == nil; {
		_ = wait.Sleep(ctx, saveNamesEvery) // when ctx ends, the names are saved a last time
		st, names := n.node.Load().State(), map[string]string{}
		if st.Index() == compared {
			continue
		}
		for t := range st.StoredTopics() {
			names[t.ID.String()] = t.Name
		}
		if len(names) == 0 || maps.Equal(names, written) { // the state is empty until the Raft log is applied
			compared = st.Index()
			continue
		}
		if err := n.save(names); err != nil {
			log.Debug("failed to save the topic names", "error", err)
			continue
		}
		written = names
	}
}

func (n *rangeNames) save(names map[string]string) error {
	text, err := json.MarshalIndent(names, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(n.path, text, 0o600)
}

// namingLog is a log in which ranges have their names.
type namingLog struct {
	out   io.Writer
	names *rangeNames
}

func (l namingLog) Write(line []byte) (int, error) {
	_, err := l.out.Write(rangename.Lookup(l.names.name).InLog(line))
	return len(line), err
}

// namedError is an error in whose text ranges have their names.
type namedError struct {
	text  string
	cause error
}

func (e namedError) Error() string { return e.text }
func (e namedError) Unwrap() error { return e.cause }

func (n *rangeNames) inError(err error) error {
	if err == nil {
		return nil
	}
	return namedError{string(rangename.Lookup(n.name).InProse([]byte(err.Error()))), err}
}
