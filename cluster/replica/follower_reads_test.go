package replica

import (
	"errors"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// readCluster has the leader a, and one committed record on all nodes. Its duties do not run.
func readCluster(t *testing.T) (c *cluster, r vtop.Range, a, b *node) {
	c = newCluster(t, 3, 1, withCrashFS())
	r, a, b = c.r(0), c.nodes["a"], c.nodes["b"]
	c.lead("a", r)
	a.mustProduce(r, "x")
	c.awaitSame("a", r)
	return c, r, a, b
}

func (n *node) permit(r vtop.Range) Permit {
	return n.engine.FollowerReads.Permits(n.c.t.Context(), []vtop.Range{r})[r]
}

func (n *node) awaitPermit(r vtop.Range) (p Permit) {
	n.c.await("a permit", func() bool { p = n.permit(r); return p.link != nil })
	return p
}

func (n *node) fetchWith(p Permit, offset vtop.Offset) (vtop.FetchResult, error) {
	return n.engine.FollowerReads.FetchFollower(p,
		vtop.FetchSpec{Offset: offset, MaxBytes: 1 << 20, ClientEpoch: -1, LastFetchedEpoch: -1}, nil)
}

// I2: a record that a follower has is not served until it is committed. A waiting fetch then gets it without a later
// batch, a duty or a new permit.
func TestFollowerReads_OnlyCommittedRecords(t *testing.T) {
	c, r, a, b := readCluster(t)
	open := c.hangAll()
	a.send(r, -1, plain("y"))
	c.await("the batch to arrive", func() bool { return b.store.Get(r).End() == 2 })
	p := b.awaitPermit(r)
	wake := make(chan struct{}, 1)
	defer b.engine.Watch([]vtop.Range{r}, wake)()
	res, err := b.fetchWith(p, 1)
	if err != nil || len(res.Dst) > 0 || res.HighWatermark != 1 {
		t.Fatalf("before the commit: %+v, %v", res, err)
	}
	for open(); len(res.Dst) == 0; res, err = b.fetchWith(p, 1) {
		select {
		case <-wake:
		case <-time.After(patience):
			t.Fatalf("after the commit: %+v, %v", res, err)
		}
	}
}

// I7: a follower reports the leader's watermarks, even if it has not applied or received them yet.
func TestFollowerReads_WatermarksDoNotDecrease(t *testing.T) {
	_, r, a, b := readCluster(t)
	b.awaitPermit(r)
	defer b.lag()()
	a.mustProduce(r, "y")
	if _, err := a.engine.DeleteRecords(t.Context(), r, 1); err != nil {
		t.Fatal(err)
	}
	p := b.awaitPermit(r)
	if res, err := b.fetchWith(p, 2); err != nil || res.HighWatermark != 2 || res.LogStart != 1 {
		t.Fatalf("got %+v, %v", res, err)
	}
	for _, outside := range []vtop.Offset{0, 3} {
		if _, err := b.fetchWith(p, outside); !errors.Is(err, vtop.ErrNotLeader) {
			t.Errorf("offset %d: got %v, but only the leader may call it out of range", outside, err)
		}
	}
}

func TestFollowerReads_UnfitFollowerDoesNotServe(t *testing.T) {
	for name, fault := range map[string]func(c *cluster, r vtop.Range, a, b *node){
		"it cannot reach the leader":     func(_ *cluster, _ vtop.Range, _, b *node) { b.isolate() },
		"the leader cannot reach it":     func(c *cluster, _ vtop.Range, _, _ *node) { c.stallFollower("a", "b") },
		"the leader's lease has expired": func(_ *cluster, _ vtop.Range, a, _ *node) { a.machine.Leases().Expire() },
		"its disk hangs": func(c *cluster, r vtop.Range, a, _ *node) {
			_, _, open := c.gate("b")
			c.t.Cleanup(open)
			a.mustProduce(r, "y")
			a.engine.checkTimeouts(time.Now())
			a.engine.checkTimeouts(time.Now())
			if _, ok := a.engine.FollowerReads.Refer(r, []vtop.NodeName{"b"}); ok {
				c.t.Error("a client is sent to a lagging follower")
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			c, r, a, b := readCluster(t)
			b.awaitPermit(r)
			fault(c, r, a, b)
			c.await("a refusal", func() bool {
				_, err := b.fetchWith(b.permit(r), 0)
				return errors.Is(err, vtop.ErrNotLeader)
			})
		})
	}
}

func TestFollowerReads_PermitEndsWithItsEpoch(t *testing.T) {
	c, r, _, b := readCluster(t)
	old := b.awaitPermit(r)
	epoch := c.lead("c", r)
	c.await("b to follow c", func() bool { return b.awaitPermit(r).link.epoch == epoch })
	if _, err := b.fetchWith(old, 0); !errors.Is(err, vtop.ErrNotLeader) {
		t.Errorf("got %v", err)
	}
}

func TestReaders_SilentFollowerGetsNoClients(t *testing.T) {
	var r readers
	now := time.Now()
	silent := now.Add(2 * readerSilence)
	if !r.refer(now) || r.refer(silent) || !r.refer(silent.Add(referralPause)) {
		t.Error("referrals must pause after a silence, and then resume")
	}
	r = readers{referred: now}
	if r.arrived(now); !r.refer(silent) {
		t.Error("a follower that has answered gets no clients")
	}
	if r.tick(silent, 0); r.present.Load() {
		t.Error("high watermarks are still sent immediately after the readers have left")
	}
}

func TestWatchdog_IdleFollowerGetsTheHighWatermark(t *testing.T) {
	c, r, a, b := readCluster(t)
	c.await("the high watermark", func() bool {
		a.engine.checkTimeouts(time.Now())
		return b.engine.slots.get(r, false).knownHighWatermark(0) == 1
	})
}

// I2: a follower that missed rounds of compaction may have a value whose tombstone is gone on the leader.
func TestFollowerReads_OutdatedCatalogueGetsNoPermit(t *testing.T) {
	c := newTable(t)
	c.segments("x=1 x=2")
	follower := c.nodes["c"]
	c.compact()
	f := follower.awaitPermit(c.id).link
	resp, err := c.leader().engine.Watermarks(t.Context(), transport.Caller{}, &peerpb.WatermarksRequest{
		Items: []*peerpb.WatermarksItem{{Range: transport.RangeTo(f.r), ReplicaId: uint64(f.replica), Epoch: int32(f.epoch)}},
	})
	if err != nil || resp.Results[0].Permitted {
		t.Errorf("got %v, %v", resp, err)
	}
}
