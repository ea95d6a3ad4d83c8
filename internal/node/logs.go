package node

import (
	"io"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/cluster/meta"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/loglimit"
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
