package fsm

import (
	"fmt"
	"slices"
	"testing"

	"github.com/vtop-log/vtop"
)

var r1 = rangeID(1, 1)

// txnWorld is a world at the highest level in which n1 holds all slots and leads r0.
func txnWorld(t *testing.T) *world {
	t.Helper()
	w := newWorld(t)
	w.s.cluster.Level = LevelMax
	grants := &GrantCoordinators{}
	for slot := range Slot(GroupSlots) {
		grants.Items = append(grants.Items, CoordinatorGrant{Slot: slot, Holder: "n1", Incarnation: 1})
	}
	w.ok(grants)
	w.lead("n1", 0)
	return w
}

// client is a transactional producer of either generation. Its methods return commands.
type client struct {
	w *world
	Writer
}

// eachGeneration runs a test with a client of each generation, which has the id "t".
func eachGeneration(t *testing.T, test func(t *testing.T, w *world, c *client)) {
	for i, implicit := range []bool{false, true} {
		t.Run(fmt.Sprintf("v%d", i+1), func(t *testing.T) {
			w := txnWorld(t)
			test(t, w, w.client("t", implicit))
		})
	}
}

func (w *world) client(id string, implicit bool) *client {
	w.t.Helper()
	c := &client{w, Writer{ID: id, Implicit: implicit}}
	c.follow(c.init())
	return c
}

// follow applies a command, and continues with the producer in its result.
func (c *client) follow(cmd Command) {
	c.w.t.Helper()
	c.Producer = c.w.ok(cmd).Items[0].Producer
}

func (c *client) change(change TransactionChange) *UpdateGroups {
	change.Writer = c.Writer
	if t, ok := c.w.s.Transaction(c.ID); ok && change.Number == 0 {
		change.Number = t.Number
	}
	return c.w.updateOf(GroupItem{Transaction: &change})
}

func (c *client) init() Command {
	return c.change(TransactionChange{Action: TransactionInit, TimeoutMS: 1000})
}

func (c *client) commit() Command  { return c.change(TransactionChange{Action: TransactionCommit}) }
func (c *client) abort() Command   { return c.change(TransactionChange{Action: TransactionAbort}) }
func (c *client) timeOut() Command { return c.change(TransactionChange{Action: TransactionForceAbort}) }

func (c *client) add(ranges ...vtop.Range) Command {
	if c.Implicit {
		return &AddRanges{Items: []RangeAddition{{ID: c.ID, Producer: c.Producer, Ranges: ranges}}, At: 6}
	}
	return c.change(TransactionChange{Action: TransactionAdd, Ranges: ranges})
}

func (c *client) offset(group string, r vtop.Range, o vtop.Offset) Command {
	return c.w.updateOf(GroupItem{Group: group, Header: &GroupHeader{Kind: GroupClassic}, Writer: new(c.Writer),
		PutOffsets: []GroupOffset{{Range: r, Offset: o, LeaderEpoch: 1, Metadata: "m"}}})
}

// send adds an offset of group "g" to the transaction.
func (c *client) send(r vtop.Range, o vtop.Offset) {
	c.w.t.Helper()
	if !c.Implicit {
		c.w.ok(c.change(TransactionChange{Action: TransactionAdd, GroupSlots: 1 << GroupSlot("g")}))
	}
	c.w.ok(c.offset("g", r, o))
}

func (w *world) txn(id string) *Transaction {
	w.t.Helper()
	t, ok := w.s.Transaction(id)
	if !ok {
		w.t.Fatalf("no transactional id %q", id)
	}
	return t
}

// expectMarkers compares the due markers of a range, each as "producer/epoch #number outcome".
func (w *world) expectMarkers(r vtop.Range, want ...string) {
	w.t.Helper()
	var got []string
	for m := range w.s.DueMarkers(r) {
		outcome := map[bool]string{true: "commit", false: "abort"}[m.Commit]
		got = append(got, fmt.Sprintf("%d/%d #%d %s", m.ProducerID, m.Epoch, m.Number, outcome))
	}
	if !slices.Equal(got, want) {
		w.t.Errorf("due markers of %s: %q, want %q", w.s.RangeName(r), got, want)
	}
}

func (w *world) expectOffsets(want ...string) {
	w.t.Helper()
	if got := w.offsetsOf("g"); !slices.Equal(got, want) {
		w.t.Errorf("offsets %q, want %q", got, want)
	}
}

// raised is the number of epochs that one ending of the client uses.
func (c *client) raised() int {
	if c.Implicit {
		return 1
	}
	return 0
}

func TestTransaction_LateEndingAfterAChangeOfGeneration(t *testing.T) {
	for _, ending := range []func(*client) Command{(*client).commit, (*client).abort} {
		w := txnWorld(t)
		first := w.client("t", false)
		w.ok(first.add(r0))
		w.ok(ending(first))
		second := &client{w, Writer{ID: "t", Producer: first.Producer, Implicit: true}}
		w.ok(second.add(r1))
		w.refused(ending(first), CodeConflict)
		second.follow(second.commit())

		// In an epoch of its own, the old request can only mean the open transaction. Flink commits that way.
		w.ok(second.add(r1))
		first.Producer = second.Producer
		w.ok(first.commit())
		w.expectMarkers(r1, "1/1 #2 commit", "1/2 #3 commit")
	}
}

func TestTransaction_OneEntryDecidesRecordsAndOffsets(t *testing.T) {
	eachGeneration(t, func(t *testing.T, w *world, c *client) {
		if c.Producer != (Producer{ID: 1}) {
			t.Errorf("a new id has the producer %+v, want epoch 0", c.Producer)
		}
		w.ok(c.add(r1, r0, r1))
		c.send(r0, 5)
		if !w.s.InTransaction("t", c.Producer, r0) || !w.s.OffsetPending("g", r0) || w.s.OffsetPending("g", r1) {
			t.Errorf("open transaction %+v", w.txn("t").Open)
		}
		w.expectOffsets()
		c.follow(c.commit())
		w.expectOffsets("lines/0=5")
		first := fmt.Sprintf("1/%d #1 commit", c.raised())
		w.expectMarkers(r1, first)

		w.ok(c.add(r0))
		c.send(r0, 9)
		c.follow(c.abort())
		w.expectOffsets("lines/0=5")
		w.expectMarkers(r0, first, fmt.Sprintf("1/%d #2 abort", 2*c.raised()))
		w.expectMarkers(r1, first)
		if w.s.InTransaction("t", c.Producer, r0) || w.s.HasPendingOffsets("g") {
			t.Error("something is still open")
		}
	})
}

func TestTransaction_AdmissionNeedsIDProducerAndRange(t *testing.T) {
	w := txnWorld(t)
	c, other := w.client("t", false), w.client("other", false)
	w.ok(c.add(r0))
	c.follow(c.commit())
	w.ok(c.add(r0))
	w.ok(other.add(r1))
	s := w.s
	if s.InTransaction("other", c.Producer, r0) || s.InTransaction("t", other.Producer, r0) ||
		s.InTransaction("t", Producer{ID: 1, Epoch: 1}, r0) || s.InTransaction("t", c.Producer, r1) {
		t.Error("a batch is admitted that is not part of the transaction")
	}
	allocations := testing.AllocsPerRun(10, func() {
		if !s.InTransaction("t", c.Producer, r0) || len(s.DueMarkersOf(r0, 1)) != 1 || s.DueMarkersOf(r0, 2) != nil {
			t.Error("the transaction or its marker was not found")
		}
	})
	if allocations > 0 {
		t.Errorf("%v allocations under the append lock", allocations)
	}
}

func TestTransaction_NeedsItsLevelAndItsSlot(t *testing.T) {
	w := txnWorld(t)
	c := w.client("t", true)
	stale := c.init()
	w.grantSlot("t", "n2")
	w.refused(stale, CodeStaleEpoch)

	w = groupWorld(t)
	w.lead("n1", 0)
	c = &client{w, Writer{ID: "g", Implicit: true}}
	report := w.reportOf(0, 0)
	report.Items[0].Marked = 1
	for _, cmd := range []Command{c.init(), c.add(r0), c.offset("g", r0, 1), report} {
		w.refused(cmd, CodeLevel)
	}
}

// The rows are those of Kafka's TransactionCoordinator for an id without an open transaction.
func TestTransaction_EndingWithoutAnOpenOne(t *testing.T) {
	const same, raises = Code(0), Code(1000)
	for _, row := range []struct {
		implicit     bool
		last, ending string
		repeat       bool
		want         Code
	}{
		{false, "none", "abort", false, CodeTransactionState}, {false, "none", "commit", false, CodeTransactionState},
		{false, "abort", "abort", true, same}, {false, "abort", "commit", true, CodeTransactionState},
		{false, "commit", "commit", true, same}, {false, "commit", "abort", true, CodeTransactionState},
		{true, "none", "abort", true, CodeProducerFenced}, {true, "none", "abort", false, raises},
		{true, "none", "commit", true, CodeProducerFenced}, {true, "none", "commit", false, CodeTransactionState},
		{true, "abort", "abort", true, same}, {true, "abort", "abort", false, raises},
		{true, "abort", "commit", true, CodeTransactionState}, {true, "abort", "commit", false, CodeTransactionState},
		{true, "commit", "abort", true, CodeTransactionState}, {true, "commit", "abort", false, raises},
		{true, "commit", "commit", true, same}, {true, "commit", "commit", false, CodeTransactionState},
	} {
		t.Run(fmt.Sprintf("%+v", row), func(t *testing.T) {
			w := txnWorld(t)
			c := w.client("t", row.implicit)
			endings := map[string]func() Command{"none": c.init, "abort": c.abort, "commit": c.commit}
			w.ok(c.add(r0))
			before := c.Producer
			c.follow(endings[row.last]())
			want := c.Producer
			if row.repeat {
				c.Producer = before
			}
			switch row.want {
			case raises:
				want.Epoch++
			case same:
			default:
				w.refused(endings[row.ending](), row.want)
				return
			}
			if c.follow(endings[row.ending]()); c.Producer != want || len(w.s.DueMarkersOf(r0, 1)) != 1 {
				t.Errorf("producer %+v, want %+v; markers %+v", c.Producer, want, w.s.DueMarkersOf(r0, 1))
			}
		})
	}
}

// A client of the first generation may end a transaction in which it has written nothing. As in Kafka, that counts as a
// repeat, also if the last ending has raised the epoch.
func TestTransaction_FirstGenerationRepeatsWithTheRaisedEpoch(t *testing.T) {
	w := txnWorld(t)
	c := w.client("t", true)
	w.ok(c.add(r0))
	c.follow(c.commit())
	c.Implicit = false
	w.refused(c.abort(), CodeTransactionState)
	if c.follow(c.commit()); c.Producer != (Producer{1, 1}) {
		t.Errorf("producer %+v", c.Producer)
	}
	w.expectMarkers(r0, "1/1 #1 commit")
}

func TestTransaction_ANewProducerFencesTheOldOne(t *testing.T) {
	eachGeneration(t, func(t *testing.T, w *world, old *client) {
		w.ok(old.add(r0))
		old.send(r0, 5)
		if c := w.client("t", old.Implicit); c.Producer != (Producer{1, 1}) {
			t.Errorf("producer %+v", c.Producer)
		}
		w.expectMarkers(r0, "1/1 #1 abort")
		w.expectOffsets()
		for _, cmd := range []Command{old.add(r0), old.offset("g", r0, 6), old.commit(), old.abort(), old.init()} {
			w.refused(cmd, CodeProducerFenced)
		}
		old.Producer.ID = 7
		w.refused(old.add(r0), CodeUnknownProducer)
		w.refused(old.init(), CodeProducerFenced)
		old.ID = "unknown"
		w.refused(old.commit(), CodeUnknownProducer)
		w.ok(old.init())
	})
}

// KIP-360, and redpanda#6423: offsets are stable after the timeout.
func TestTransaction_TimeoutAbortsAndTheClientRecovers(t *testing.T) {
	eachGeneration(t, func(t *testing.T, w *world, c *client) {
		w.ok(c.add(r0))
		c.send(r0, 5)
		w.ok(c.timeOut())
		w.expectMarkers(r0, "1/1 #1 abort")
		if w.s.HasPendingOffsets("g") {
			t.Error("the offsets are still unstable")
		}
		w.refused(c.add(r0), CodeProducerFenced)
		w.refused(c.commit(), CodeProducerFenced)
		for _, recover := range []func() Command{c.abort, c.init, c.init} {
			if got := w.ok(recover()).Items[0].Producer; got != (Producer{1, 1}) {
				t.Errorf("the client continues with %+v", got)
			}
		}
		w.client("t", c.Implicit)
		w.refused(c.init(), CodeProducerFenced)
		w.refused(c.abort(), CodeProducerFenced)
	})
}

// KAFKA-17754: neither a late ending nor a late timeout reaches the next transaction.
func TestTransaction_LateEndingsMissTheNextOne(t *testing.T) {
	eachGeneration(t, func(t *testing.T, w *world, c *client) {
		w.ok(c.add(r0))
		late := *c
		c.follow(c.commit())
		w.ok(c.add(r0))
		code := map[bool]Code{false: CodeConflict, true: CodeProducerFenced}[c.Implicit]
		w.refused(late.change(TransactionChange{Action: TransactionCommit, Number: 1}), code)
		w.refused(late.change(TransactionChange{Action: TransactionAbort, Number: 1}), code)
		w.refused(late.change(TransactionChange{Action: TransactionForceAbort, Number: 1}), CodeConflict)
	})
}

// KIP-890: a write that arrives after the abort opens nothing, even if it was the transaction's first.
func TestTransaction_LateWritesOpenNothing(t *testing.T) {
	w := txnWorld(t)
	c := w.client("t", true)
	for _, opened := range []bool{true, false} {
		late := *c
		if opened {
			w.ok(c.add(r0))
		}
		c.follow(c.abort())
		w.refused(late.add(r0), CodeProducerFenced)
		w.refused(late.offset("g", r0, 1), CodeProducerFenced)
	}
	c.Implicit = false
	w.refused(c.offset("g", r0, 1), CodeTransactionState)
	w.ok(c.add(r0))
	w.refused(c.offset("g", r0, 1), CodeTransactionState)
}

// KAFKA-18660, KAFKA-19367, KAFKA-20090: every ending and its repeat, around the last epoch.
func TestTransaction_EpochsAreUsedUp(t *testing.T) {
	endings := map[string]func(*client) Command{
		"commit": (*client).commit, "abort": (*client).abort, "init": (*client).init, "timeout": (*client).timeOut,
		// FLINK-40689: a restored job uses an older version of the request.
		"older commit": func(c *client) Command { return (&client{c.w, Writer{ID: c.ID, Producer: c.Producer}}).commit() },
	}
	for name, ending := range endings {
		t.Run(name, func(t *testing.T) {
			w := txnWorld(t)
			c := w.client("t", true)
			nearly := *w.txn("t")
			nearly.Producer.Epoch = MaxProducerEpoch - 1
			w.s.txns.set(&nearly)
			c.Producer = nearly.Producer
			for _, want := range []Producer{{1, MaxProducerEpoch}, {2, 0}, {2, 1}} {
				w.ok(c.add(r0))
				old, repeat := *c, ending
				if c.follow(ending(c)); name == "timeout" {
					repeat = (*client).init
				} else if name == "commit" {
					repeat = endings["older commit"]
				}
				if again := w.ok(repeat(&old)).Items[0].Producer; c.Producer != want || again != want {
					t.Fatalf("producer %+v, repeated %+v, want %+v", c.Producer, again, want)
				}
				w.refused(old.add(r0), CodeProducerFenced)
				if due := w.s.DueMarkersOf(r0, old.Producer.ID); due[len(due)-1].Epoch != old.Producer.Epoch+1 {
					t.Errorf("markers %+v after producer %+v", due, old.Producer)
				}
			}
		})
	}
}

func TestTransaction_TheOffsetThatWasSentLastWins(t *testing.T) {
	for _, order := range [][2]int{{0, 1}, {1, 0}} {
		w := txnWorld(t)
		clients := []*client{w.client("z", true), w.client("a", true)}
		clients[0].send(r0, 1)
		clients[0].send(r1, 1)
		clients[1].send(r0, 2)
		w.ok(w.updateOf(GroupItem{Group: "g", PutOffsets: []GroupOffset{{Range: r1, Offset: 3}}}))
		for _, i := range order {
			w.ok(clients[i].commit())
		}
		w.expectOffsets("lines/0=2", "lines/1=3")
	}
}

// KAFKA-19163.
func TestTransaction_AGroupWithPendingOffsetsStays(t *testing.T) {
	eachGeneration(t, func(t *testing.T, w *world, c *client) {
		c.send(r0, 5)
		w.refused(w.updateOf(GroupItem{Group: "g", Delete: true}), CodePendingOffsets)
		w.ok(w.updateOf(GroupItem{Group: "g", DropOffsets: []vtop.Range{r0}}))
		w.ok(c.commit())
		w.expectOffsets("lines/0=5")
		w.ok(w.updateOf(GroupItem{Group: "g", Delete: true}))
	})
}

// KAFKA-16352, KAFKA-19446: a marker stays due, whatever happens to the coordinator, the leader and the id.
func TestTransaction_OnlyAReportRemovesAMarker(t *testing.T) {
	w := txnWorld(t)
	c := w.client("t", false)
	w.ok(c.add(r0, r1))
	first := w.ok(c.commit()).Index
	w.ok(c.add(r0))
	w.ok(c.abort())
	stale := w.reportOf(2, 2)
	stale.Items[0].Marked = w.s.Index()
	w.grantSlot("t", "n2")
	w.lead("n2", 0)
	w.ok(c.change(TransactionChange{Action: TransactionExpire, Index: w.txn("t").Index}))
	w.refused(stale, CodeStaleEpoch)
	w.report(1, 1)
	w.expectMarkers(r0, "1/0 #1 commit", "1/0 #2 abort")

	report := w.reportOf(1, 1)
	report.Items[0].Marked = first
	w.ok(report)
	w.expectMarkers(r0, "1/0 #2 abort")
	w.expectMarkers(r1, "1/0 #1 commit")
}

func TestTransaction_OnlyUnusedIDsExpire(t *testing.T) {
	w := txnWorld(t)
	c := w.client("t", false)
	expire := func(index uint64) Command {
		return c.change(TransactionChange{Action: TransactionExpire, Index: index})
	}
	seen := w.txn("t").Index
	w.ok(c.add(r0))
	w.refused(expire(w.txn("t").Index), CodeConflict)
	w.ok(c.commit())
	w.refused(expire(seen), CodeConflict)
	w.ok(expire(w.txn("t").Index))
	w.refused(c.add(r0), CodeUnknownProducer)
	if c.follow(c.init()); c.Producer != (Producer{ID: 2}) {
		t.Errorf("producer %+v after the expiry", c.Producer)
	}
}

func TestTransaction_CommitsWithoutADeletedTopic(t *testing.T) {
	w := txnWorld(t)
	w.ok(&CreateTopic{ID: uuid(2), Name: "kept", Ranges: [][]vtop.NodeName{{"n1"}}})
	c, kept := w.client("t", true), rangeID(2, 0)
	w.ok(c.add(r0))
	c.follow(c.commit())
	w.ok(c.add(r0, kept))
	c.send(r1, 1)
	c.send(kept, 2)
	w.ok(&DeleteTopic{ID: uuid(1)})
	w.refused(c.add(r1), CodeUnknownRange)
	w.ok(c.commit())
	w.expectMarkers(r0)
	w.expectMarkers(kept, "1/2 #2 commit")
	w.expectOffsets("kept/0=2")
}

func TestTransaction_RecoveryOfARange(t *testing.T) {
	for from, markers := range map[vtop.Offset][]string{10: {"1/0 #1 commit", "1/1 #2 abort"}, 7: {"1/1 #2 abort"}} {
		w := txnWorld(t)
		c, other := w.client("t", false), w.client("other", false)
		w.report(10, 10)
		w.ok(c.add(r0))
		w.ok(c.commit())
		w.ok(c.add(r0, r1))
		w.ok(other.add(r1))
		w.ok(w.recoverOf("n3", from, 10))
		w.refused(c.commit(), CodeProducerFenced)
		w.expectMarkers(r0, markers...)
		w.expectMarkers(r1, "1/1 #2 abort")
		w.ok(other.commit())
		if got := w.rng(r0).AbortSpansBelow(); got != from%10 {
			t.Errorf("recovered at %d of 10: spans below %d are aborted", from, got)
		}
	}
}

func TestTransaction_RecoveryOfTheMetadata(t *testing.T) {
	w := txnWorld(t)
	marked, open, idle := w.client("marked", true), w.client("open", true), w.client("idle", false)
	w.ok(idle.add(r0))
	w.ok(idle.commit())
	for i, c := range []*client{marked, open} {
		w.ok(c.add(r0, r1))
		c.send(rangeID(1, int32(i)), 5)
	}
	from := Survivor{Node: "n1", Generation: second, RaftID: "new", Replicas: map[vtop.Range]SurvivingReplica{
		r0: {ID: w.replicaOn("n1"), Commits: []CommitMarker{{ProducerID: 1, Number: 1}, {ProducerID: 2, Number: 7}}},
	}}
	var err error
	if w.s, _, err = w.s.Recover(w.s.Index()+1, from); err != nil {
		t.Fatal(err)
	}
	w.expectMarkers(r1, "1/1 #1 commit", "2/1 #1 abort")
	w.expectOffsets("lines/0=5")
	for _, c := range []*client{marked, open, idle} {
		if p := w.txn(c.ID).Producer; p.ID < skippedProducerIDs {
			t.Errorf("%q has producer %+v, which a lost entry may have assigned", c.ID, p)
		}
		w.grantSlot(c.ID, "n1")
		w.refused(c.add(r0), CodeUnknownProducer)
		w.refused(c.init(), CodeProducerFenced)
	}
	if got := w.ok(marked.commit()).Items[0].Producer; got != marked.Producer {
		t.Errorf("the repeated commit continues with %+v", got)
	}
	w.refused(open.commit(), CodeUnknownProducer)
	w.refused(idle.commit(), CodeUnknownProducer) // it may be the commit of a later transaction, whose entries are lost
}

// unchecked applies a command to a state whose counters a test has changed, and returns the code of its refusal.
func (w *world) unchecked(cmd Command) Code {
	next, outs := w.s.Apply(w.s.Index()+1, cmd)
	if w.s = next; firstRefusal(outs[0]) == nil {
		return 0
	}
	return firstRefusal(outs[0]).Code
}

func TestTransaction_LimitsRefuseAddingButNotEnding(t *testing.T) {
	w := txnWorld(t)
	c := w.client("t", true)
	w.ok(c.add(r0))
	c.send(r0, 1)
	w.s.txns.unmarked, w.s.groups.bytes = MaxUnmarkedRanges, MaxGroupState
	got := []Code{w.unchecked(c.add(r1)), w.unchecked(c.offset("g", r1, 1)), w.unchecked(c.add(r0)),
		w.unchecked(c.offset("g", r0, 2)), w.unchecked(c.commit())}
	if !slices.Equal(got, []Code{CodeLimit, CodeLimit, 0, 0, 0}) {
		t.Errorf("codes %v", got)
	}
	w.expectOffsets("lines/0=2")

	w = txnWorld(t)
	c = w.client("t", true)
	w.ok(c.add(r0))
	w.unchecked(&CreateTopic{ID: uuid(2), Name: "wide", Ranges: slices.Repeat([][]vtop.NodeName{{"n1"}}, 10_000)})
	var wide []vtop.Range
	for r := range w.s.RangesOfTopic(uuid(2)) {
		wide = append(wide, r.ID)
	}
	if got := []Code{w.unchecked(c.add(wide...)), w.unchecked(c.add(wide[1:]...))}; got[0] != CodeLimit || got[1] != 0 {
		t.Errorf("codes %v for one range too many, and for the limit", got)
	}
}

func TestTransaction_ANewIDReplacesTheOneThatWasIdleLongest(t *testing.T) {
	w := txnWorld(t)
	open := w.client("open", true)
	w.ok(open.add(r0))
	for i := range MaxTransactionalIDs - 1 {
		w.s.txns.set(&Transaction{ID: fmt.Sprintf("%06d", i), UsedAt: int64(2*MaxTransactionalIDs - i)})
	}
	code := w.unchecked((&client{w, Writer{ID: "new"}}).init())
	_, kept := w.s.Transaction(fmt.Sprint(MaxTransactionalIDs - 2))
	if ids, opened := w.s.TransactionCount(); code != 0 || kept || ids != MaxTransactionalIDs || opened != 1 {
		t.Errorf("code %v; %d ids, %d open; the oldest was kept: %t", code, ids, opened, kept)
	}
}

func TestMachine_ReportsTransactionsAndMarkers(t *testing.T) {
	w := txnWorld(t)
	c := w.client("t", true)
	w.ok(c.add(r0, r1))
	c.send(r0, 1)
	m := New(Options{})
	m.Replace(w.s)
	var seen Change
	m.Observe(func(c Change) { seen = c })
	m.ApplyCommands(m.Applied()+1, c.commit())
	if !slices.Equal(seen.Markers, []vtop.Range{r0, r1}) || fmt.Sprint(seen.Transactions, seen.Groups) != "[t] [g]" {
		t.Errorf("change %+v", seen)
	}
}

func TestAbortTransaction_HitsOnlyTheTransactionThatItNames(t *testing.T) {
	eachGeneration(t, func(t *testing.T, w *world, c *client) {
		abort := func() Command { return &AbortTransaction{ID: c.ID, Producer: c.Producer, Number: w.txn(c.ID).Number} }
		w.ok(c.add(r0))
		late := abort()
		c.follow(c.commit())
		w.refused(late, CodeConflict)
		w.ok(c.add(r1))
		w.refused(late, CodeConflict)

		c.send(r0, 5)
		timely := abort()
		w.ok(timely)
		w.ok(timely)
		w.expectMarkers(r1, fmt.Sprintf("1/%d #2 abort", c.raised()+1))
		w.refused(c.commit(), CodeProducerFenced)
		w.expectOffsets()
	})
}
