package replica

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/vtop-log/vtop"
)

// A node restarts and gets the lease back while its disk is so busy that no slow step runs. Even its first response
// must not contain deleted records: the log start in the metadata applies, not the one on disk (I7).
func TestLead_AppliedLogStartHoldsFromTheFirstAnswer(t *testing.T) {
	var held atomic.Bool // the node that starts has not caught up yet
	c := newCluster(t, 3, slowWorkers+1, withConfig(func(_ vtop.NodeName, cfg *Config) {
		caughtUp := cfg.CaughtUp
		cfg.CaughtUp = func() bool { return !held.Load() && caughtUp() }
	}))
	r := c.r(slowWorkers)
	c.lead("a", r)
	for i := range 10 {
		c.nodes["a"].mustProduce(r, fmt.Sprint(i))
	}
	if start, err := c.nodes["a"].engine.DeleteRecords(context.Background(), r, 4); err != nil || start != 4 {
		t.Fatalf("delete records: log start %d, %v", start, err)
	}
	c.awaitSame("a", r)
	c.kill("a")
	held.Store(true)
	a := c.start("a")
	for i := range slowWorkers { // block all workers on the disk; they take the ranges in order
		s := a.engine.slots.get(c.r(i), true)
		s.slow.Lock()
		t.Cleanup(s.slow.Unlock)
	}
	held.Store(false)
	c.await("the engine to catch up", a.engine.caughtUp)
	c.lead("a", r)

	at, err := a.engine.StartOffset(r, vtop.AnyEpoch)
	if err != nil || at.Offset != 4 {
		t.Errorf("earliest offset %d (%v), want 4", at.Offset, err)
	}
	for _, offset := range []vtop.Offset{0, 3} {
		res, err := a.engine.Fetch(r, vtop.FetchSpec{Offset: offset, MaxBytes: 1 << 20, ClientEpoch: -1,
			LastFetchedEpoch: -1}, nil)
		if !errors.Is(err, vtop.ErrOffsetOutOfRange) || len(res.Dst) > 0 {
			t.Errorf("fetch from the deleted offset %d: %d bytes, %v, want %v", offset, len(res.Dst), err,
				vtop.ErrOffsetOutOfRange)
		}
	}
	if at, found, err := a.engine.OffsetForTime(r, vtop.AnyEpoch, 0); err != nil || !found || at.Offset != 4 {
		t.Errorf("first offset by time %+v (found %t, %v), want 4", at, found, err)
	}
	if res := a.produce(r, "x"); res.Err != nil || res.LogStart != 4 {
		t.Errorf("a producer gets log start %d (%v), want 4", res.LogStart, res.Err)
	}
}
