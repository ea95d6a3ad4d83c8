package replica

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/cluster/internal/coord"
	"github.com/vtop-log/vtop/cluster/internal/txn"
	"github.com/vtop-log/vtop/cluster/wallclock"
	"github.com/vtop-log/vtop/fsm"
)

// coordinator starts a real transaction coordinator on a node, and gives it the slot of the id "x". confirm runs before
// another node confirms what it has applied.
func (n *node) coordinator(propose func(context.Context, fsm.Command) (fsm.Outcome, error),
	confirm func() error) *txn.Coordinator {
	c, slot, began := n.c, fsm.TransactionSlot("x"), time.Now()
	c.mustPropose(&fsm.GrantCoordinators{Items: []fsm.CoordinatorGrant{{Slot: slot, Holder: n.name,
		Incarnation: n.self.Incarnation, Expected: c.state().Coordinator(slot).Epoch}}})
	n.applyAll()
	slots := coord.Start(coord.Config{Self: n.name, Incarnation: n.self.Incarnation, Machine: n.machine,
		Clock: func() time.Duration { return time.Since(began) }, Propose: propose, Fresh: n.catchUp,
		CaughtUp: func() bool { return true }, Alive: func(vtop.NodeName) bool { return true }, Now: time.Now,
		CommitTimeout: patience, Log: c.log})
	coordinator := txn.Start(txn.Config{Slots: slots, Log: c.log,
		Expiry: func() (wallclock.Reading, error) { return wallclock.Reading{Now: time.Now()}, nil },
		WaitApplied: func(_ context.Context, name vtop.NodeName, index uint64) error {
			nodes := c.alive()
			other := nodes[slices.IndexFunc(nodes, func(n *node) bool { return n.name == name })]
			if err := confirm(); err != nil {
				return err
			}
			return other.machine.WaitApplied(waiting(c.t), index)
		}})
	c.t.Cleanup(func() { slots.Close(); coordinator.Close() })
	return coordinator
}

// clientOf starts the producer with the id "x" at a real coordinator.
func (c *cluster) clientOf(coordinator *txn.Coordinator) (*txnClient, fsm.Writer) {
	p, err := coordinator.Init(c.t.Context(), "x", fsm.Producer{}, 3_600_000)
	if err != nil {
		c.t.Fatal(err)
	}
	return &txnClient{c: c, id: "x", producer: p}, fsm.Writer{ID: "x", Producer: p}
}

func (n *node) fetchFollower(spec vtop.FetchSpec) (vtop.FetchResult, error) {
	return n.engine.FollowerReads.FetchFollower(n.awaitPermit(n.c.r(0)), spec, nil)
}

func (c *cluster) wantNoOrphans() {
	c.t.Helper()
	for _, n := range c.alive() {
		if orphans := n.engine.Metrics().OrphanedSpans; orphans != 0 {
			c.t.Errorf("T1: %s has aborted %d spans without a decision", n.name, orphans)
		}
	}
}

// Jepsen on Bufstream: a client of the first generation alternates commit and abort in one epoch. The range's leader
// applies no ending until the client has been asked to wait for it.
func TestTransactions_LeaderAppliesEachEndingLate(t *testing.T) {
	c, r, a, b := txnCluster(t)
	var lagging atomic.Bool
	coordinator := b.coordinator(b.propose, func() error {
		if lagging.Load() {
			return vtop.ErrTimeout
		}
		return nil
	})
	x, w := c.clientOf(coordinator)
	resume := func() {}
	defer func() { resume() }()
	for i := range 6 {
		err := coordinator.AddRanges(t.Context(), w, []vtop.Range{r}, time.Time{})
		if errors.Is(err, txn.ErrLeaderBehind) {
			lagging.Store(false)
			resume()
			err = coordinator.AddRanges(t.Context(), w, []vtop.Range{r}, time.Time{})
		}
		if err = errors.Join(err, c.answer(x.send(a, x.next(fmt.Sprintf("x=%d", i)))).Err); err != nil {
			t.Fatal(err)
		}
		if !lagging.Swap(true) {
			resume = a.lag()
		}
		if _, err := coordinator.End(t.Context(), w, i%2 == 1, time.Time{}); err != nil {
			t.Fatal(err)
		}
	}
	resume()
	c.wantCommitted(a.fetchLeader, 12, "x=1 x=3 x=5")
}

// KAFKA-16352: the coordinator's node dies when the decision is committed, before it has applied or answered it. It
// also leads one of the ranges.
func TestTransactions_CoordinatorDiesAfterTheDecision(t *testing.T) {
	c := newCluster(t, 3, 2, withCrashFS())
	a, b, ranges := c.nodes["a"], c.nodes["b"], []vtop.Range{c.r(0), c.r(1)}
	c.lead("a", ranges[0])
	c.lead("b", ranges[1])
	ctx, die := context.WithCancel(t.Context())
	defer die()
	var ending atomic.Bool
	first := b.coordinator(func(ctx context.Context, cmd fsm.Command) (fsm.Outcome, error) {
		if !ending.Load() {
			return b.propose(ctx, cmd)
		}
		b.machine.Leases().Expire()
		_, err := c.ledger.propose(cmd)
		die()
		<-ctx.Done()
		return fsm.Outcome{}, errors.Join(err, ctx.Err())
	}, func() error { return nil })
	x, w := c.clientOf(first)
	if err := first.AddRanges(ctx, w, ranges, time.Time{}); err != nil {
		t.Fatal(err)
	}
	for i, leader := range []*node{a, b} {
		answer, client := make(chan vtop.AppendResult, 1), *x
		leader.engine.AppendTransactional(ranges[i], "x", false, client.next("x=1"),
			func(res vtop.AppendResult) { answer <- res })
		if res := c.answer(answer); res.Err != nil {
			t.Fatal(res.Err)
		}
	}
	ending.Store(true)
	if _, err := first.End(ctx, w, true, time.Time{}); err == nil {
		t.Fatal("the coordinator has answered")
	}
	if end := b.store.Get(ranges[1]).End(); end != 1 {
		t.Fatalf("the coordinator's range ends at %d, want it without the marker", end)
	}
	c.kill("b")
	c.lead("a", ranges[1])
	for _, r := range ranges { // the id has no coordinator
		c.wantCommitted(func(spec vtop.FetchSpec) (vtop.FetchResult, error) { return a.engine.Fetch(r, spec, nil) }, 2, "x=1")
	}
	if _, err := a.coordinator(a.propose, nil).End(t.Context(), w, true, time.Now()); err != nil {
		t.Errorf("the repeated commit: %v", err)
	}
	c.wantNoOrphans()
}

// KIP-890: a held batch is released after each step of an abort. It is in front of the marker, or it is refused.
func TestTransactions_BatchIsReleasedAtEachStepOfAnAbort(t *testing.T) {
	steps := []string{"open", "decided", "applied", "marked", "reported", "failed over"}
	eachGeneration(t, func(t *testing.T, implicit bool) {
		for at, name := range steps {
			t.Run(name, func(t *testing.T) {
				c, r, leader, b := txnCluster(t)
				leader.engine.decided.close() // the test decides when the marker is written
				x := c.txnClient("x", implicit)
				x.write(leader, "x=1")
				held, resume, admitted := x.next("x=held"), leader.lag(), name == "open" || name == "decided"
				defer resume()
				for i, step := range []func(){
					func() {},
					x.abort,
					func() { resume(); leader.applyAll() },
					func() { ld := leader.engine.slots.get(r, false).leading.Load(); _ = ld.mark(ld.writeDue) },
					func() { c.awaitNoDueMarker("a") },
					func() { c.lead("b", r); leader = b },
				} {
					if step(); i != at {
						continue
					}
					res := c.answer(x.send(leader, held))
					if admitted && res.Err != nil || !admitted && !errors.Is(res.Err, vtop.ErrNotInTransaction) {
						t.Fatalf("the held batch: %+v", res)
					}
				}
				c.wantCommitted(b.fetchLeader, map[bool]vtop.Offset{true: 3, false: 2}[admitted], "")
				if log := b.store.Get(r); log.Stable() != log.End() {
					t.Errorf("T1: the span from offset %d is open", log.Stable())
				}
				c.wantNoOrphans()
			})
		}
	})
}

// logModel is what a test has written to a range, with one record or marker at each offset.
type logModel struct {
	end vtop.Offset
	// open has the first offset of each open span. aborted is sorted by that offset.
	open    map[int64]vtop.Offset
	aborted []vtop.AbortedSpan
}

func (m *logModel) stable() vtop.Offset {
	stable := m.end
	for _, first := range m.open {
		stable = min(stable, first)
	}
	return stable
}

// step lets a producer write a record, or end its transaction.
func (m *logModel) step(x *txnClient, leader *node, rng *rand.Rand) {
	id := x.producer.ID
	first, open := m.open[id]
	switch dice := rng.IntN(6); {
	case !open:
		m.open[id] = m.end
		fallthrough
	case dice < 3:
		x.write(leader, "k=v")
	case dice == 3:
		x.commit()
		delete(m.open, id)
	default:
		x.abort()
		delete(m.open, id)
		m.aborted = append(m.aborted, vtop.AbortedSpan{ProducerID: id, First: first, Marker: m.end})
		slices.SortFunc(m.aborted, func(a, b vtop.AbortedSpan) int { return int(a.First - b.First) })
	}
	m.end++
	x.c.await("the marker", func() bool { return leader.store.Get(x.c.r(0)).End() == m.end })
}

// check compares one read_committed fetch with the model.
func (m *logModel) check(fetch fetchFunc, from vtop.Offset, size int) error {
	res, err := fetch(vtop.FetchSpec{Offset: from, MaxBytes: size, AtLeastOne: true, ClientEpoch: -1,
		LastFetchedEpoch: -1, Committed: true})
	if err != nil {
		return err
	}
	next, stable := from, m.stable()
	for b := range batch.All(res.Dst) {
		if b.BaseOffset() != next {
			return fmt.Errorf("got offset %d, want %d", b.BaseOffset(), next)
		}
		next++
	}
	if res.LastStable() != stable || next > max(from, stable) || next == from && from < stable {
		return fmt.Errorf("read up to %d with the last stable offset %d, which is %d", next, res.LastStable(), stable)
	}
	want := slices.DeleteFunc(slices.Clone(m.aborted), func(s vtop.AbortedSpan) bool {
		return next == from || s.Marker < from || s.First >= next
	})
	if !slices.Equal(res.Aborted, want) {
		return fmt.Errorf("up to %d, the aborted spans are %v, want %v", next, res.Aborted, want)
	}
	return nil
}

// redpanda#3036, automq#754: transactions interleave across segments, and the last one stays open. The leader and a
// follower answer fetches from every offset, with a size limit for every number of batches.
func TestTransactions_FetchesMatchAModel(t *testing.T) {
	c, r, a, b := txnCluster(t)
	clients := []*txnClient{c.txnClient("x", false), c.txnClient("y", true), c.txnClient("z", true)}
	m, rng := &logModel{open: map[int64]vtop.Offset{}}, rand.New(rand.NewPCG(1, 2))
	for m.end < 40 {
		if m.step(clients[rng.IntN(len(clients))], a, rng); m.end%7 == 0 {
			c.sealTail(a)
		}
	}
	if len(m.aborted) < 5 || m.stable() < 25 || m.stable() == m.end {
		t.Fatalf("the log tests too little: %+v", m)
	}
	c.awaitSame("a", r)
	c.await("the high watermark", func() bool { at, _ := a.engine.EndOffset(r, -1); return at.Offset == m.end })
	c.await("the follower to seal", func() bool { c.duties("a"); c.duties("b"); return sealedBelow(b.store.Get(r), 35) })
	permit := b.awaitPermit(r)
	for name, fetch := range map[string]fetchFunc{"leader": a.fetchLeader,
		"follower": func(spec vtop.FetchSpec) (vtop.FetchResult, error) {
			return b.engine.FollowerReads.FetchFollower(permit, spec, nil)
		}} {
		for from := range m.end + 1 {
			for size := 1; size <= int(m.end-from+1)*batch.MarkerSize; size += batch.MarkerSize / 2 {
				if err := m.check(fetch, from, size); err != nil {
					t.Fatalf("%s, from offset %d with %d bytes: %v", name, from, size, err)
				}
			}
		}
	}
}

// watchReads reads from every running node that answers, as a leader or as a follower, until stop is called. Each
// answer must have the last stable offset and exactly the records.
func (c *table) watchReads(stable vtop.Offset, want string) (reads *atomic.Int64, stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var wg sync.WaitGroup
	reads = new(atomic.Int64)
	wg.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(100 * time.Microsecond) {
			for _, n := range c.alive() {
				for _, fetch := range []fetchFunc{n.fetchLeader, func(spec vtop.FetchSpec) (vtop.FetchResult, error) {
					return n.engine.FollowerReads.FetchFollower(n.permit(c.id), spec, nil)
				}} {
					got, reached, err := consume(fetch, 0)
					if !strings.HasPrefix(want, got) || err == nil && reached >= 0 && reached != stable {
						c.t.Errorf("%s returns %q with the last stable offset %d, want %q and %d", n.name, got, reached, want,
							stable)
						return
					}
					if err == nil && got == want {
						reads.Add(1)
					}
				}
			}
		}
	})
	return reads, func() { cancel(); wg.Wait() }
}

// redpanda#7143, #10671: consumers read and passes start while replicas restart and take the lease. The aborted record
// and the open one have the key of the committed one.
func TestTransactions_ReadsAndPassesDuringRestarts(t *testing.T) {
	c := newTable(t)
	x, y := c.txnClient("x", false), c.txnClient("y", true)
	x.write(c.leader(), "k=kept")
	x.commit()
	x.write(c.leader(), "k=aborted")
	c.sealTail(c.leader())
	x.abort()
	c.wantCommitted(c.leader().fetchLeader, 4, "k=kept")
	c.sealTail(c.leader())
	y.write(c.leader(), "k=open")
	c.sealTail(c.leader())
	reads, stop := c.watchReads(4, "k=kept")
	defer stop()
	for _, name := range []vtop.NodeName{"b", "c", "a", "a", "c", "b"} {
		c.kill(name)
		c.restart(name)
		c.elect(name)
		from := reads.Load()
		c.until("more reads", func() bool { return reads.Load() > from+3 || t.Failed() })
	}
	c.until("a pass", func() bool { return c.rangeOf(c.id).Compaction.Rounds > 0 })
	c.wantCommitted(c.leader().fetchLeader, 4, "k=kept")
	stop()
	c.wantNoOrphans()
}

// spansAcrossSegments writes an aborted span from offset 1 to 4 and an open one from 2 on, in the sealed segments that
// begin at 0, 2 and 4. It returns the producer of the open span.
func (c *cluster) spansAcrossSegments(leader *node) *txnClient {
	x, y := c.txnClient("x", true), c.txnClient("y", false)
	leader.mustProduce(c.r(0), "plain")
	x.write(leader, "x="+strings.Repeat("1", 100))
	c.sealTail(leader)
	y.write(leader, "y=1")
	x.write(leader, "x=2")
	c.sealTail(leader)
	x.abort()
	c.await("the marker", func() bool { return leader.store.Get(c.r(0)).End() == 5 })
	y.write(leader, "y="+strings.Repeat("2", 100))
	c.sealTail(leader)
	c.duties(leader.name)
	return y
}

// A replica that a repair has built, or that was reset into the middle of both spans, knows the aborted span and the
// open one. It shows that as a follower and as the leader.
func TestTransactions_OnARebuiltReplica(t *testing.T) {
	long := "y=" + strings.Repeat("2", 100)
	for _, row := range []struct {
		name, before, after string
		stable              vtop.Offset
		rebuild             func(*cluster, vtop.Range)
	}{
		{"repair", "=plain", "=plain y=1 " + long, 2, func(c *cluster, r vtop.Range) {
			old, _ := c.rangeOf(r).On("c")
			wipe(c.t.(*testing.T), c, "c", r)
			c.start("c")
			c.await("the loss", func() bool { rep, _ := c.rangeOf(r).Replica(old.ID); return rep.Lost != "" })
			c.move(r, "a", "b", "c")
		}},
		{"reset", "", long, 4, func(c *cluster, r vtop.Range) {
			if _, err := c.nodes["a"].engine.DeleteRecords(c.t.Context(), r, 4); err != nil {
				c.t.Fatal(err)
			}
			c.await("the deletion", func() bool { c.duties("a"); return c.nodes["a"].store.Get(r).Segments()[0].Base == 4 })
			n := c.start("c")
			c.await("the reset", func() bool { return n.engine.Metrics().Resets == 1 })
		}},
	} {
		t.Run(row.name, func(t *testing.T) {
			c := newCluster(t, 3, 1, withCrashFS(), withRepairs())
			r := c.r(0)
			c.lead("a", r)
			c.awaitSame("a", r)
			c.kill("c")
			open := c.spansAcrossSegments(c.nodes["a"])
			row.rebuild(c, r)
			c.awaitSame("a", r)
			c.wantCommitted(c.nodes["c"].fetchFollower, row.stable, row.before)
			c.lead("c", r)
			c.wantCommitted(c.nodes["c"].fetchLeader, row.stable, row.before)
			open.commit()
			c.wantCommitted(c.nodes["c"].fetchLeader, 7, row.after)
			c.wantNoOrphans()
		})
	}
}

// The segment with an abort marker is damaged on the leader. A fetch of the aborted record fails until the repair.
func TestTransactions_MarkerInAHole(t *testing.T) {
	c := newCluster(t, 3, 1, withCrashFS(), withRepairs())
	r, a := c.r(0), c.nodes["a"]
	c.lead("a", r)
	c.spansAcrossSegments(a).abort()
	c.wantCommitted(a.fetchLeader, 7, "=plain")
	c.awaitSame("a", r)
	for _, n := range c.alive() {
		c.await("all to have sealed", func() bool { c.duties(n.name); return sealedBelow(n.store.Get(r), 6) })
	}
	c.flip("a", r, 4)
	if err := a.store.Get(r).VerifySegment(waiting(t), 4); !errors.Is(err, vtop.ErrDamaged) {
		t.Fatalf("the flipped bit: %v", err)
	}
	res, err := a.fetchLeader(vtop.FetchSpec{Offset: 1, MaxBytes: 1, AtLeastOne: true, ClientEpoch: -1,
		LastFetchedEpoch: -1, Committed: true})
	if err == nil || len(res.Dst) > 0 {
		t.Fatalf("the aborted record is served: %+v, %v", res, err)
	}
	c.duties("a")
	c.lead("b", r)
	c.await("the repair", func() bool { c.nudge(); return len(a.store.Get(r).Holes()) == 0 })
	c.lead("a", r)
	c.wantCommitted(a.fetchLeader, 7, "=plain")
}

// A process has no deadline until its first heartbeat is answered, so it cannot write the markers that it inherits.
// Giving up the lease for that would use up an epoch every few milliseconds.
func TestTransactions_NewLeaderWaitsForItsDeadline(t *testing.T) {
	c, r, a, b := txnCluster(t)
	x := c.txnClient("x", false)
	x.write(a, "x=1")
	c.await("b to have the record", func() bool { return b.store.Get(r).Durable() == 1 })
	c.kill("a")
	x.commit()
	b.machine.Leases().Expire()
	epoch := c.grant("b", r)
	c.await("b to try to lead", func() bool {
		d, _ := b.engine.Describe(r)
		return strings.Contains(d.Why, "deadline passed") || c.rangeOf(r).Lease.Holder != "b"
	})
	b.machine.Leases().SetDeadline(1000 * patience)
	if lease := c.rangeOf(r).Lease; lease.Holder != "b" || lease.Epoch != epoch {
		t.Fatalf("the lease is %+v, want epoch %d of b", lease, epoch)
	}
	if err := b.engine.WaitLeading(waiting(t), r); err != nil {
		t.Fatal(err)
	}
	c.wantCommitted(b.fetchLeader, 2, "x=1")
}
