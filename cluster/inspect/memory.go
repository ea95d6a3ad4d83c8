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
