package replica

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/transport"
)

// txnClient is a transactional producer that writes to range 0, together with its coordinator.
type txnClient struct {
	c        *cluster
	id       string
	implicit bool // the second generation of the protocol
	producer fsm.Producer
	sequence int32
}

var coordinatorSequence atomic.Uint64

func (c *cluster) txnClient(id string, implicit bool) *txnClient {
	x := &txnClient{c: c, id: id, implicit: implicit}
	slot := fsm.TransactionSlot(id)
	c.mustPropose(&fsm.GrantCoordinators{Items: []fsm.CoordinatorGrant{{Slot: slot, Holder: "a",
		Incarnation: c.nodes["a"].self.Incarnation, Expected: c.state().Coordinator(slot).Epoch}}})
	x.change(fsm.TransactionChange{Action: fsm.TransactionInit, TimeoutMS: 1000})
	return x
}

func eachGeneration(t *testing.T, test func(t *testing.T, implicit bool)) {
	t.Run("v1", func(t *testing.T) { test(t, false) })
	t.Run("v2", func(t *testing.T) { test(t, true) })
}

// change commits one change, without waiting for any node to apply it.
func (x *txnClient) change(change fsm.TransactionChange) {
	x.c.t.Helper()
	change.Writer = fsm.Writer{ID: x.id, Producer: x.producer, Implicit: x.implicit}
	if t, ok := x.c.state().Transaction(x.id); ok {
		change.Number = t.Number
	}
	a, _ := x.c.state().Node("a")
	x.c.mustPropose(&fsm.UpdateGroups{Node: "a", Incarnation: a.Incarnation, Sequence: coordinatorSequence.Add(1),
		Items: []fsm.GroupItem{{Epoch: x.c.state().Coordinator(fsm.TransactionSlot(x.id)).Epoch, Transaction: &change}}})
	if t, _ := x.c.state().Transaction(x.id); t.Producer != x.producer {
		x.producer, x.sequence = t.Producer, 0
	}
}

func (x *txnClient) commit() { x.change(fsm.TransactionChange{Action: fsm.TransactionCommit}) }
func (x *txnClient) abort()  { x.change(fsm.TransactionChange{Action: fsm.TransactionAbort}) }

func (x *txnClient) add() {
	x.change(fsm.TransactionChange{Action: fsm.TransactionAdd, Ranges: []vtop.Range{x.c.r(0)}})
}

// next returns the producer's next batch, from text such as "x=1 y=2".
func (x *txnClient) next(records string) batch.Batch {
	b := keyed(&batch.Producer{ID: x.producer.ID, Epoch: x.producer.Epoch, Sequence: x.sequence}, records)
	b.SetTransactional(true)
	x.sequence += b.Count()
	return b
}

func (x *txnClient) send(n *node, b batch.Batch) <-chan vtop.AppendResult {
	answer := make(chan vtop.AppendResult, 2)
	n.engine.AppendTransactional(x.c.r(0), x.id, false, b, func(res vtop.AppendResult) { answer <- res })
	return answer
}

// write adds the range and writes one batch.
func (x *txnClient) write(n *node, records string) {
	x.c.t.Helper()
	x.add()
	n.applyAll()
	if res := x.c.answer(x.send(n, x.next(records))); res.Err != nil {
		x.c.t.Fatalf("write %q: %v", records, res.Err)
	}
}

func (n *node) applyAll() {
	if err := n.machine.WaitApplied(waiting(n.c.t), n.c.state().Index()); err != nil {
		n.c.t.Fatal(err)
	}
}

type fetchFunc func(vtop.FetchSpec) (vtop.FetchResult, error)

// consume reads from an offset to the last stable offset as Kafka's read_committed consumer does.
func consume(fetch fetchFunc, at vtop.Offset) (text string, stable vtop.Offset, err error) {
	var got []string
	for {
		res, err := fetch(vtop.FetchSpec{Offset: at, MaxBytes: 200, AtLeastOne: true, ClientEpoch: -1,
			LastFetchedEpoch: -1, Committed: true})
		if err != nil || len(res.Dst) == 0 {
			return strings.Join(got, " "), res.LastStable(), err
		}
		aborting := map[int64]bool{}
		for b := range batch.All(res.Dst) {
			for ; len(res.Aborted) > 0 && res.Aborted[0].First <= b.LastOffset(); res.Aborted = res.Aborted[1:] {
				aborting[res.Aborted[0].ProducerID] = true
			}
			if at = b.LastOffset() + 1; b.IsControl() {
				delete(aborting, b.ProducerID())
			} else if !b.IsTransactional() || !aborting[b.ProducerID()] {
				_ = b.Records(1<<20, func(r batch.Record) error {
					got = append(got, fmt.Sprintf("%s=%s", r.Key, r.Value))
					return nil
				})
			}
		}
	}
}

func (n *node) fetchLeader(spec vtop.FetchSpec) (vtop.FetchResult, error) {
	return n.engine.Fetch(n.c.r(0), spec, nil)
}

// wantCommitted waits for a last stable offset, and checks the records below it. stable does not count gaps.
func (c *cluster) wantCommitted(fetch fetchFunc, stable vtop.Offset, want string) {
	c.t.Helper()
	for _, g := range c.rangeOf(c.r(0)).AllGaps() {
		if stable >= g.From {
			stable += g.To - g.From
		}
	}
	var got string
	c.await(fmt.Sprintf("the last stable offset %d", stable), func() bool {
		_, reached, _ := consume(fetch, stable) // first, so that the read below misses nothing
		if reached > stable {
			c.t.Fatalf("the last stable offset is %d, want %d", reached, stable)
		}
		var err error
		got, _, err = consume(fetch, c.rangeOf(c.r(0)).LogStart)
		return err == nil && reached == stable
	})
	if got != want {
		c.t.Fatalf("a consumer reads %q, want %q", got, want)
	}
}

func (c *cluster) awaitNoDueMarker(leader vtop.NodeName) {
	c.t.Helper()
	c.await("the floor to cover the markers", func() bool { c.duties(leader); return !hasDueMarker(c.state(), c.r(0)) })
}

func txnCluster(t *testing.T) (c *cluster, r vtop.Range, a, b *node) {
	c = newCluster(t, 3, 1, withCrashFS())
	c.lead("a", c.r(0))
	return c, c.r(0), c.nodes["a"], c.nodes["b"]
}

// Readers stop at the oldest open transaction, on the leader and on a follower, and skip the aborted ones.
func TestTransactions_ReadCommitted(t *testing.T) {
	eachGeneration(t, func(t *testing.T, implicit bool) {
		c, r, a, b := txnCluster(t)
		x, y := c.txnClient("x", implicit), c.txnClient("y", implicit)
		follower := func(spec vtop.FetchSpec) (vtop.FetchResult, error) {
			return b.engine.FollowerReads.FetchFollower(b.awaitPermit(r), spec, nil)
		}
		want := func(stable vtop.Offset, records string) {
			t.Helper()
			c.wantCommitted(a.fetchLeader, stable, records)
			c.awaitSame("a", r)
			c.wantCommitted(follower, stable, records)
			if at, err := a.engine.StableOffset(r, -1); err != nil || at.Offset != stable {
				t.Fatalf("stable offset %v, want %d: %v", at, stable, err)
			}
		}
		x.write(a, "x=1")
		y.write(a, "y=1")
		x.write(a, "x=2")
		want(0, "")
		x.abort()
		want(1, "")
		x.write(a, "x=3")
		y.commit()
		want(4, "y=1")
		x.commit()
		want(7, "y=1 x=3")
		c.awaitNoDueMarker("a")
		if index := c.state().Index(); a.engine.ReportFloors(t.Context()) != nil || c.state().Index() != index {
			t.Error("an idle range keeps reporting")
		}
	})
}

// I7: a follower that lacks a marker reports the leader's last stable offset, but does not serve the span.
func TestTransactions_FollowerWithoutTheMarker(t *testing.T) {
	c, r, a, b := txnCluster(t)
	x := c.txnClient("x", true)
	x.write(a, "x=1")
	c.awaitSame("a", r)
	p := b.awaitPermit(r)
	if p.stable != 0 || p.high != 1 {
		t.Fatalf("permit %+v", p)
	}
	p.stable = 1 // as if the leader had just written the marker
	res, err := b.engine.FollowerReads.FetchFollower(p, vtop.FetchSpec{MaxBytes: 1 << 20, ClientEpoch: -1,
		LastFetchedEpoch: -1, Committed: true}, nil)
	if err != nil || len(res.Dst) > 0 || res.LastStable() != 1 {
		t.Fatalf("%+v, %v", res, err)
	}
}

func TestTransactions_Admission(t *testing.T) {
	c, r, a, _ := txnCluster(t)
	x, other := c.txnClient("x", true), c.txnClient("other", true)
	refused := func(what string, answer <-chan vtop.AppendResult, want error) {
		t.Helper()
		if res := c.answer(answer); !errors.Is(res.Err, want) || res.Base != -1 {
			t.Errorf("%s: got %+v, want %v", what, res, want)
		}
	}
	first, second := x.next("x=1"), x.next("x=2")
	refused("before the range is added", x.send(a, first), vtop.ErrNotInTransaction)
	if err := a.engine.AddRanges(t.Context(), fsm.RangeAddition{ID: "x", Producer: x.producer,
		Ranges: []vtop.Range{r}}); err != nil {
		t.Fatal(err)
	}
	refused("with another transactional id", other.send(a, first), vtop.ErrNotInTransaction)
	refused("without a transactional id", a.send(r, -1, first), vtop.ErrUnsupportedBatch)
	refused("the second batch first", x.send(a, second), vtop.ErrOutOfOrderSequence)
	for range 2 {
		if res := c.answer(x.send(a, first)); res.Err != nil || res.Base != 0 {
			t.Fatalf("the first batch and its retry: %+v", res)
		}
	}
	refused("a plain batch inside the span", a.send(r, -1, idempotent(x.producer.ID, 1, "v")), vtop.ErrTransactionOpen)
	fenced := x.producer
	x.abort()
	a.applyAll()
	refused("after the abort", x.send(a, second), vtop.ErrNotInTransaction)
	err := a.engine.AddRanges(t.Context(), fsm.RangeAddition{ID: "x", Producer: fenced, Ranges: []vtop.Range{r}})
	if !errors.Is(err, &fsm.Refusal{Code: fsm.CodeProducerFenced}) {
		t.Errorf("adding with the old epoch: %v", err)
	}
	c.wantCommitted(a.fetchLeader, 2, "")
}

// KIP-890: a batch that races with the abort of its transaction is in front of the marker or refused. It never opens a
// span that nothing ends (T1).
func TestTransactions_LateBatchOpensNoSpan(t *testing.T) {
	eachGeneration(t, func(t *testing.T, implicit bool) {
		c, r, a, _ := txnCluster(t)
		x, log := c.txnClient("x", implicit), a.store.Get(r)
		for range 50 {
			x.write(a, "x=1")
			late := *x
			var wg sync.WaitGroup
			wg.Go(func() {
				for refused := false; !refused; {
					select {
					case res := <-late.send(a, late.next("x=late")):
						refused = res.Err != nil
					default:
					}
				}
			})
			x.abort()
			wg.Wait()
			c.await("the span to end", func() bool { return log.Stable() == log.End() })
			if !implicit {
				x.sequence = late.sequence - 1
			}
		}
		c.wantCommitted(a.fetchLeader, log.End(), "")
	})
}

// Jepsen on Bufstream: one epoch covers many transactions. Each batch follows the marker of the previous transaction,
// even if the leader applies the decision and the next opening together, and has not got to the marker yet.
func TestTransactions_MarkerPrecedesTheNextBatch(t *testing.T) {
	c, _, a, _ := txnCluster(t)
	a.engine.decided.close() // only batches cause markers
	x := c.txnClient("x", false)
	for i := range 6 {
		x.write(a, fmt.Sprintf("x=%d", i))
		if i%2 == 0 {
			x.commit()
		} else {
			x.abort()
		}
	}
	c.wantCommitted(a.fetchLeader, 10, "x=0 x=2 x=4")
}

// I7, KAFKA-16352, redpanda#7143: the leader dies with a marker that only it has. The next one has written the marker
// when it serves its first read, and the old one takes that marker in place of its own.
func TestTransactions_NextLeaderWritesALostMarker(t *testing.T) {
	c, r, a, b := txnCluster(t)
	x, y := c.txnClient("x", true), c.txnClient("y", true)
	x.write(a, "x=1")
	y.write(a, "y=1")
	c.awaitSame("a", r)
	a.isolate()
	x.commit()
	c.wantCommitted(a.fetchLeader, 1, "x=1")
	if c.duties("a"); !hasDueMarker(c.state(), r) {
		t.Fatal("the marker is no longer due, but only the leader has it")
	}
	c.kill("a")
	b.engine.decided.close() // only the start of the epoch causes markers
	c.lead("b", r)
	if log := b.store.Get(r); log.Stable() != 1 || log.End() != 3 {
		t.Fatalf("the new leader begins with the stable offset %d of %d", log.Stable(), log.End())
	}
	c.start("a")
	c.awaitSame("b", r)
	c.wantCommitted(b.fetchLeader, 1, "x=1")
	c.awaitNoDueMarker("b")
	if orphans := b.engine.Metrics().OrphanedSpans; orphans != 0 {
		t.Errorf("%d spans were aborted without a decision", orphans)
	}
}

// KAFKA-19446: the lease moves while a marker is still due and the producer's next span is open. The new leader does
// not repeat the marker, even if the log had evicted the producer between the two.
func TestTransactions_MarkerIsNotRepeatedInTheNextSpan(t *testing.T) {
	for _, others := range []int{0, 10_001} {
		t.Run(fmt.Sprintf("%d other producers", others), func(t *testing.T) {
			c, r, a, b := txnCluster(t)
			x := c.txnClient("x", false)
			x.write(a, "x=1")
			x.commit()
			c.wantCommitted(a.fetchLeader, 2, "x=1")
			for id := range others {
				a.send(r, 0, idempotent(int64(100+id), 0, ""))
			}
			x.write(a, "x=2")
			first := a.store.Get(r).End() - 1
			c.lead("b", r)
			if log := b.store.Get(r); log.Stable() != first || !hasDueMarker(c.state(), r) {
				t.Fatalf("the stable offset is %d, want %d with a due marker", log.Stable(), first)
			}
			x.abort()
			c.await("the abort", func() bool { at, _ := b.engine.StableOffset(r, -1); return at.Offset == first+2 })
			if got, _, err := consume(b.fetchLeader, first); got != "" || err != nil {
				t.Fatalf("a consumer reads %q: %v", got, err)
			}
		})
	}
}

// A marker that cannot be written, here because the lease's deadline has passed, is written by a later duty.
func TestTransactions_FailedMarkerIsRetried(t *testing.T) {
	c, r, a, _ := txnCluster(t)
	x := c.txnClient("x", true)
	x.write(a, "x=1")
	a.machine.Leases().Expire()
	x.commit()
	c.await("the failure", a.engine.slots.get(r, false).leading.Load().markers.failed.Load)
	a.machine.Leases().SetDeadline(1000 * patience)
	c.awaitNoDueMarker("a")
	c.wantCommitted(a.fetchLeader, 2, "x=1")
}

// T1: after a recovery, a log can have a span that the metadata does not know. The next leader aborts it.
func TestTransactions_OrphanedSpanIsAborted(t *testing.T) {
	c, r, a, b := txnCluster(t)
	x, lost := c.txnClient("x", true), &txnClient{producer: fsm.Producer{ID: 77}}
	if _, _, err := a.store.Get(r).AppendTransactional(c.rangeOf(r).Lease.Epoch, lost.next("lost=1"),
		func(storage.Markers) error { return nil }); err != nil {
		t.Fatal(err)
	}
	x.write(a, "x=1")
	c.lead("b", r)
	x.commit()
	c.wantCommitted(b.fetchLeader, 4, "x=1")
	if orphans := b.engine.Metrics().OrphanedSpans; orphans != 1 {
		t.Errorf("%d orphaned spans, want 1", orphans)
	}
}

// A recovery of the range loses an abort marker that was no longer due. The producer opens its next transaction with
// the same epoch before a leader starts. The commit of that transaction must not include the aborted span.
func TestTransactions_RecoveryLosesAMarker(t *testing.T) {
	c, r, a, b := txnCluster(t)
	x := c.txnClient("x", false)
	c.lead("b", r)
	x.write(b, "x=aborted")
	c.awaitSame("b", r)
	c.stallFollower("b", "a")
	x.abort()
	c.awaitNoDueMarker("b")
	c.kill("b")
	c.kill("c")
	rg := c.rangeOf(r)
	kept, _ := rg.On("a")
	c.mustPropose(&fsm.RecoverRange{Range: r, Keep: kept.ID, Config: rg.ConfigVersion, Epoch: rg.LastEpoch, From: 1, To: 2,
		Reason: "test"})
	x.add()
	c.lead("a", r)
	x.write(a, "x=committed")
	x.commit()
	c.wantCommitted(a.fetchLeader, 4, "x=committed")
}

// Transactions cost an append or a read_committed fetch without them no allocation.
func TestTransactions_NoAllocationsWithoutThem(t *testing.T) {
	c := newCluster(t, 1, 1)
	r, a, b := c.r(0), c.nodes["a"], plain("x")
	c.lead("a", r)
	a.mustProduce(r, "x")
	ctx, done, dst := t.Context(), func(vtop.AppendResult) {}, make([]byte, 0, 1<<20)
	fetch := func(committed bool) float64 {
		return testing.AllocsPerRun(100, func() {
			_, _ = a.engine.Fetch(r, vtop.FetchSpec{MaxBytes: 100, ClientEpoch: -1, LastFetchedEpoch: -1,
				Committed: committed}, dst)
		})
	}
	if committed, uncommitted := fetch(true), fetch(false); committed > uncommitted {
		t.Errorf("%v allocations with read_committed, %v without", committed, uncommitted)
	}
	if n := testing.AllocsPerRun(5000, func() { a.engine.Append(ctx, r, vtop.AnyEpoch, b, 0, done) }); n >= 1 {
		t.Errorf("%v allocations for an append", n)
	}
}

func (c *cluster) sealTail(leader *node) {
	c.t.Helper()
	if _, err := leader.engine.Source.SealTail(waiting(c.t), transport.Caller{}, c.sealRequest(c.r(0))); err != nil {
		c.t.Fatal(err)
	}
}

// Retention stops at an open transaction. DeleteRecords may pass it, and the rest of the span still waits for its
// outcome.
func TestTransactions_RetentionAndDeleteRecords(t *testing.T) {
	c := newCluster(t, 3, 1, withCrashFS())
	c.topic = c.createTopic("short", 1, map[string]string{"retention.bytes": "1"}, c.names...)
	r, a, x := c.r(0), c.nodes["a"], c.txnClient("x", true)
	c.lead("a", r)
	a.mustProduce(r, "old")
	for range 3 {
		c.sealTail(a)
		x.write(a, "x=1")
	}
	c.await("retention", func() bool { c.duties("a"); return c.rangeOf(r).LogStart > 0 })
	if c.duties("a"); c.rangeOf(r).LogStart != 1 {
		t.Fatalf("log start %d, want 1", c.rangeOf(r).LogStart)
	}
	if _, err := a.engine.DeleteRecords(t.Context(), r, 2); err != nil {
		t.Fatal(err)
	}
	c.wantCommitted(a.fetchLeader, 2, "")
	x.abort()
	c.wantCommitted(a.fetchLeader, 5, "")
}

// A pass waits for the outcome of its records. A replica that was away while they and their markers were compacted
// serves the same records afterwards (Redpanda's report on Kafka 3.9 to 4.2).
func TestTransactions_Compaction(t *testing.T) {
	c := newTable(t)
	a, x, y := c.leader(), c.txnClient("x", true), c.txnClient("y", true)
	x.write(a, "k=kept")
	c.sealTail(a)
	y.write(a, "k=aborted")
	c.sealTail(a)
	c.wantNoPass("the transactions are open")
	c.sealOn("c")
	c.kill("c")
	x.commit()
	y.abort()
	c.wantCommitted(a.fetchLeader, 4, "k=kept")
	c.wantNoPass("the catalogue lacks the markers")
	for i := range 3 {
		if res := c.answer(a.send(c.id, -1, keyed(nil, fmt.Sprintf("n=%d", i)))); res.Err != nil {
			t.Fatal(res.Err)
		}
		c.sealTail(a)
		c.compact()
		c.skipDays(2)
	}
	c.compact()
	c.want("0:k=kept 6:n=2") // also for read_uncommitted, and without markers
	c.restart("c")
	c.awaitCatalogue()
	c.lead("c", c.id)
	c.wantCommitted(c.nodes["c"].fetchLeader, 7, "k=kept n=2")
}

func TestMarkerProgress_ReportsOnABusyRange(t *testing.T) {
	var p markerProgress
	for i := range uint64(20) { // the floor is always two scans behind
		p.add(markerScan{i + 1, vtop.Offset(i + 1)})
		floor := vtop.Offset(i) - 1
		if got := p.below(floor); vtop.Offset(got) > max(floor, 0) || vtop.Offset(got) < floor-2 {
			t.Fatalf("index %d is reported for the floor %d", got, floor)
		}
	}
	if got := p.below(20); got != 20 {
		t.Errorf("index %d is reported at the end", got)
	}
}
