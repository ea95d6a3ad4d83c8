//go:build cluster

package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// The leaseholder's clock is briefly 8 days ahead, then 8 days behind, while it seals segments. Retention is 7 days.
// No record may be deleted, either then or after the clock is corrected.
func TestClock_OffByDaysDeletesNothing(t *testing.T) {
	const limit = 2 * time.Minute
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: steady})
	createTopic(t, c, "ledger", 1, 3, "--config", "segment.bytes=1048576", "--config",
		fmt.Sprintf("retention.ms=%d", 7*24*time.Hour/time.Millisecond))
	ledger := harness.StartLedger(t, c.Bootstrap(), "ledger",
		harness.LedgerOptions{Ranges: 1, Size: 4096, InFlight: 64, PerSecond: 500})
	began := time.Now()
	catalogued := func() (out []adminapi.Segment) {
		var segs []adminapi.Segment
		c.Nodes[0].CtlJSON(&segs, "segment", "list", "ledger/0")
		for _, s := range segs {
			if s.Catalogued {
				out = append(out, s)
			}
		}
		return out
	}
	// The holder applies retention right after it seals a segment.
	retentionRuns := func(when string) {
		t.Helper()
		sealed := func() (last int64) {
			for _, s := range catalogued() {
				last = max(last, s.End)
			}
			return last
		}
		for range 2 {
			before := sealed()
			c.Eventually(limit, "another sealed segment", func() error {
				if end := sealed(); end <= before {
					return fmt.Errorf("%s: segments are sealed up to %d", when, end)
				}
				return nil
			})
		}
		if _, lease := c.Holder("ledger", 0); lease.LogStart != 0 {
			t.Fatalf("%s: retention deleted the records below %d, which are %s old at most", when, lease.LogStart,
				time.Since(began).Round(time.Second))
		}
	}
	retentionRuns("clocks are right")
	for _, by := range []time.Duration{8 * 24 * time.Hour, -8 * 24 * time.Hour} {
		holder, _ := c.Holder("ledger", 0)
		if err := holder.TryStepClock(by); err != nil {
			t.Skipf("did not run: %v", err)
		}
		retentionRuns(fmt.Sprintf("clock of %s off by %s", holder.Name, by))
		c.Eventually(limit, "status to name the node and its clock", func() error { return clockReported(c, holder, true) })
		if err := holder.TryStepClock(0); err != nil {
			t.Fatal(err)
		}
		retentionRuns("clock right again")
		c.Eventually(limit, "status without the clock", func() error { return clockReported(c, holder, false) })
	}
	segs := catalogued()
	for i, s := range segs {
		if s.SealedAt.Before(began.Add(-time.Minute)) || s.SealedAt.After(time.Now().Add(time.Minute)) || i > 0 &&
			s.SealedAt.Before(segs[i-1].SealedAt) {
			t.Errorf("segment %d counts as sealed at %s, the test began at %s", s.Base, s.SealedAt, began.UTC())
		}
	}
	c.VerifyLedger("ledger", ledger.Stop(limit))
}

// clockReported checks whether another node's status reports that the clock of n is 8 days off.
func clockReported(c *harness.Cluster, n *harness.Node, want bool) error {
	status, err := c.Status(n)
	if err != nil {
		return err
	}
	found := slices.ContainsFunc(status.Problems, func(p adminapi.Problem) bool {
		return p.Kind == "clock_differs" && strings.Contains(p.Subject, n.Name) && strings.Contains(p.Message, "8d0h")
	})
	if found != want {
		return fmt.Errorf("clock of %s reported: %t, want %t: %+v", n.Name, found, want, status.Problems)
	}
	return nil
}
