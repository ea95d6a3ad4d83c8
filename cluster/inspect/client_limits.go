package inspect

import (
	"fmt"
	"time"

	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/traffic"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// connectionLimit describes the Kafka port of this node.
type connectionLimit struct {
	open   func() int
	limit  int
	origin string
}

// WatchConnections makes the status report when nine tenths of the Kafka connections are in use. open counts them, and
// origin names the setting or the limit of the process that limit follows from.
func (a *Admin) WatchConnections(open func() int, limit int, origin string) {
	a.connections.Store(&connectionLimit{open, limit, origin})
}

func (a *Admin) connectionProblems() []adminapi.Problem {
	c := a.connections.Load()
	if c == nil {
		return nil
	}
	open := c.open()
	if open*10 < c.limit*9 {
		return nil
	}
	return []adminapi.Problem{{
		Kind: kind.Connections, Subject: "Kafka port",
		Message: fmt.Sprintf("%d of %s %s open; the maximum follows from %s", open, phrase.Counted(c.limit, "connection"),
			phrase.Plural(open, "is", "are"), c.origin),
		Hint: "further clients are refused: raise that limit and restart the node, or restrict a client that leaks " +
			"connections with --kafka-max-connections-per-ip",
	}}
}

// WatchMemory makes the status report the long waits for memory that waits returns.
func (a *Admin) WatchMemory(waits func() []traffic.MemoryWait) { a.memoryWaits.Store(&waits) }

func (a *Admin) memoryProblems() (out []adminapi.Problem) {
	waits := a.memoryWaits.Load()
	if waits == nil {
		return nil
	}
	for _, w := range (*waits)() {
		subject, flag := "requests", "--kafka-request-memory"
		if w.Responses {
			subject, flag = "readers", "--kafka-response-memory"
		}
		p := adminapi.Problem{Kind: kind.MemoryWait, Subject: subject,
			Message: fmt.Sprintf("a client at %s has waited %s for memory, with %s in line", w.Client,
				w.Waited.Round(time.Second), phrase.Counted(max(w.Waiting, 1), "request")),
			Hint: fmt.Sprintf("find the busiest clients with 'vtopctl client list' and give them a quota, or raise %s "+
				"above %s and restart the node", flag, input.FormatSize(w.Limit))}
		if w.Holder != "" {
			p.Message += "; a slow client at " + w.Holder + " holds the most"
		}
		out = append(out, p)
	}
	return out
}
