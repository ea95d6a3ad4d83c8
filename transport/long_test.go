package transport

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/vtop-log/vtop/internal/base/limits"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// An upload can take hours. Those that hang must not use up the connections with which a new leader reads logs.
func TestLongCall_HasItsOwnTimeAndConnections(t *testing.T) {
	w := newWorld(t, false)
	a, b := w.node("a", clusterA), w.node("b", clusterA)
	b.handle(&echo{})
	deadlines := make(chan time.Time, bulkConns)
	BackUp.Handle(b.Mux, func(ctx context.Context, _ Caller, _ *peerpb.BackUpRequest) (*peerpb.BackUpResponse, error) {
		deadline, _ := ctx.Deadline()
		deadlines <- deadline
		<-ctx.Done()
		return nil, ctx.Err()
	})
	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), limits.LongCall)
	defer cancel()
	for range bulkConns {
		calls.Go(func() { _, _ = BackUp.CallAt(ctx, a.client, b.target(), &peerpb.BackUpRequest{}) })
		if left := time.Until(<-deadlines); left <= maxCallTime {
			t.Fatalf("the call ends in %s", left)
		}
	}
	_, err := ReadLog.CallAt(limit(t), a.client, b.target(), &peerpb.ReadLogRequest{MaxBytes: 1})
	must(t, err)
}
