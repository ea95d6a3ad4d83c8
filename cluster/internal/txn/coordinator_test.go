package txn

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/coord"
	"github.com/vtop-log/vtop/cluster/wallclock"
	"github.com/vtop-log/vtop/fsm"
)

var r0 = vtop.Range{Topic: vtop.TopicID{1}}

// world has two coordinators on one state machine, and a fake clock. n1 holds the slot of "t", and n2 leads r0.
type world struct {
	t       *testing.T
	machine *fsm.Machine
	n1, n2  *Coordinator

	mu sync.Mutex
	// lostAnswers is the number of proposals that are applied, but whose outcome the proposer does not learn.
	lostAnswers int
	// silent: nodes don't confirm what they have applied. asked lists the nodes that were asked.
	silent bool
	asked  []vtop.NodeName
	doubt  error
}

func inWorld(t *testing.T, test func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, machine: fsm.New(fsm.Options{})}
		w.must(&fsm.BootstrapCluster{ID: vtop.UUID{9}, Level: fsm.LevelMax})
		names := []vtop.NodeName{"n1", "n2"}
		for i, name := range names {
			w.must(&fsm.RegisterNode{Name: name, Identity: fsm.Identity{Storage: vtop.UUID{2, byte(i)}, RaftID: string(name),
				Incarnation: 1, BootNonce: vtop.UUID{3, byte(i)}, MaxLevel: fsm.LevelMax}})
		}
		w.must(&fsm.CreateTopic{ID: r0.Topic, Name: "lines", Ranges: [][]vtop.NodeName{names}})
		w.machine.Leases().SetDeadline(math.MaxInt64)
		w.startEpoch(w.grantLease("n2"))
		w.n1, w.n2 = w.start("n1"), w.start("n2")
		w.grantSlot("n1")
		test(w)
	})
}

func (w *world) start(name vtop.NodeName) *Coordinator {
	start := time.Now()
	slots := coord.Start(coord.Config{
		Self: name, Incarnation: 1, Machine: w.machine, Clock: func() time.Duration { return time.Since(start) },
		Propose: w.propose, Fresh: func(context.Context) error { return nil }, CaughtUp: func() bool { return true },
		Alive: func(vtop.NodeName) bool { return true }, Now: time.Now, Log: hclog.NewNullLogger(),
	})
	c := Start(Config{Slots: slots, WaitApplied: w.waitApplied, Retention: time.Hour, Log: hclog.NewNullLogger(),
		Expiry: func() (wallclock.Reading, error) {
			w.mu.Lock()
			defer w.mu.Unlock()
			return wallclock.Reading{Now: time.Now()}, w.doubt
		}})
	w.t.Cleanup(func() { slots.Close(); c.Close() })
	return c
}

func (w *world) set(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

func (w *world) propose(_ context.Context, cmd fsm.Command) (fsm.Outcome, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	out := w.machine.ApplyCommands(w.machine.Applied()+1, cmd)[0]
	if w.lostAnswers > 0 {
		w.lostAnswers--
		return fsm.Outcome{}, vtop.ErrTimeout
	}
	return out, nil
}

func (w *world) waitApplied(ctx context.Context, node vtop.NodeName, index uint64) error {
	w.mu.Lock()
	w.asked = append(w.asked, node)
	if w.silent {
		index = math.MaxUint64
	}
	w.mu.Unlock()
	return w.machine.WaitApplied(ctx, index)
}

func (w *world) must(cmd fsm.Command) fsm.Outcome {
	w.t.Helper()
	out, _ := w.propose(w.t.Context(), cmd)
	if out.Err() != nil || len(out.Items) > 0 && out.Items[0].Err() != nil {
		w.t.Fatalf("%s: %v %+v", fsm.OpOf(cmd), out.Err(), out.Items)
	}
	return out
}

func (w *world) grantSlot(to vtop.NodeName) {
	w.t.Helper()
	held := w.machine.State().Coordinator(fsm.TransactionSlot("t"))
	w.must(&fsm.GrantCoordinators{Items: []fsm.CoordinatorGrant{
		{Slot: held.Slot, Holder: to, Incarnation: 1, Expected: held.Epoch}}})
	synctest.Wait()
}

func (w *world) grantLease(to vtop.NodeName) vtop.Epoch {
	w.t.Helper()
	r, _ := w.machine.State().Range(r0)
	grant := fsm.Grant{Range: r0, Holder: to, Incarnation: 1, Expected: r.LastEpoch}
	return w.must(&fsm.GrantLeases{Items: []fsm.Grant{grant}}).Items[0].Epoch
}

func (w *world) startEpoch(e vtop.Epoch) {
	w.t.Helper()
	w.must(&fsm.StartEpochs{Items: []fsm.EpochStart{{Range: r0, Epoch: e}}})
}

// writer starts a producer of the first generation with the id "t" and a timeout of 10 s.
func (w *world) writer() fsm.Writer {
	w.t.Helper()
	p, err := w.n1.Init(w.t.Context(), "t", fsm.Producer{}, 10_000)
	w.expect(err, nil)
	return fsm.Writer{ID: "t", Producer: p}
}

func (w *world) add(c *Coordinator, p fsm.Writer, connected time.Time) error {
	return c.AddRanges(w.t.Context(), p, []vtop.Range{r0}, connected)
}

func (w *world) commit(c *Coordinator, p fsm.Writer, connected time.Time) error {
	_, err := c.End(w.t.Context(), p, true, connected)
	return err
}

func (w *world) expect(err, want error) {
	w.t.Helper()
	if !errors.Is(err, want) {
		w.t.Fatalf("got %v, want %v", err, want)
	}
}

// expectAfter lets time pass, and compares the numbers of ids and open transactions.
func (w *world) expectAfter(d time.Duration, ids, open int) {
	w.t.Helper()
	time.Sleep(d)
	if gotIDs, gotOpen := w.machine.State().TransactionCount(); gotIDs != ids || gotOpen != open {
		w.t.Fatalf("%d ids with %d open transactions, want %d with %d", gotIDs, gotOpen, ids, open)
	}
}

// later returns the time of a new connection.
func later() time.Time {
	time.Sleep(time.Millisecond)
	return time.Now()
}

var errFenced = &fsm.Refusal{Code: fsm.CodeProducerFenced}

func TestCoordinator_ServesOnlyItsSlots(t *testing.T) {
	inWorld(t, func(w *world) {
		p := w.writer()
		w.expect(w.add(w.n2, p, later()), coord.ErrNotCoordinator)
		w.expect(w.add(w.n1, p, later()), nil)
		w.grantSlot("n2")
		w.expect(w.commit(w.n1, p, later()), coord.ErrNotCoordinator)
		w.expect(w.commit(w.n2, p, later()), nil)
	})
}

func TestCoordinator_AnUnknownOutcomeIsNeverFatal(t *testing.T) {
	for _, implicit := range []bool{false, true} {
		inWorld(t, func(w *world) {
			w.set(func() { w.lostAnswers = 1 })
			p := w.writer()
			w.set(func() { w.lostAnswers = 1 })
			w.expect(w.add(w.n1, p, time.Time{}), nil)
			w.set(func() { w.lostAnswers = math.MaxInt })
			p.Implicit = implicit
			w.expect(w.commit(w.n1, p, time.Time{}), coord.ErrNotAvailable)
			w.set(func() { w.lostAnswers = 0 })
			next, err := w.n1.End(w.t.Context(), p, true, later())
			st := w.machine.State()
			if err != nil || st.CheckProducer("t", next) != nil || len(st.DueMarkersOf(r0, p.Producer.ID)) != 1 {
				w.t.Errorf("producer %+v, markers %+v: %v", next, st.DueMarkersOf(r0, p.Producer.ID), err)
			}
		})
	}
}

func TestCoordinator_TimeoutCountsFromEachOpeningAndSurvivesAMove(t *testing.T) {
	inWorld(t, func(w *world) {
		p := w.writer()
		w.expect(w.add(w.n1, p, later()), nil)
		w.expectAfter(9*time.Second, 1, 1)
		w.expect(w.commit(w.n1, p, later()), nil)
		w.expect(w.add(w.n1, p, later()), nil)
		w.expectAfter(5*time.Second, 1, 1)
		w.grantSlot("n2")
		w.expect(w.add(w.n2, p, later()), nil)
		w.expectAfter(4900*time.Millisecond, 1, 1)
		w.expectAfter(100*time.Millisecond+2*scanPause, 1, 0)
		w.expect(w.commit(w.n2, p, later()), errFenced)
	})
}

func TestCoordinator_TimesOutWhatALeaderHasOpened(t *testing.T) {
	inWorld(t, func(w *world) {
		p := w.writer()
		w.expectAfter(time.Minute, 1, 0)
		w.must(&fsm.AddRanges{Items: []fsm.RangeAddition{{ID: "t", Producer: p.Producer, Ranges: []vtop.Range{r0}}}})
		w.must(&fsm.ReleaseCoordinators{Node: "n1", Incarnation: 1})
		w.expectAfter(time.Minute, 1, 1)
		w.grantSlot("n2")
		w.expectAfter(2*scanPause, 1, 0)
	})
}

func TestCoordinator_IdleIDsExpireByATrustedClock(t *testing.T) {
	inWorld(t, func(w *world) {
		w.writer()
		w.expectAfter(50*time.Minute, 1, 0)
		w.writer()
		w.expectAfter(59*time.Minute, 1, 0)
		w.set(func() { w.doubt = errors.New("the clocks differ") })
		w.expectAfter(time.Hour, 1, 0)
		w.set(func() { w.doubt = nil })
		w.expectAfter(2*sweepPause, 0, 0)
	})
}

// Jepsen's report on Bufstream 0.1.0: transactions that share an epoch must not be mixed up.
func TestCoordinator_AddWaitsForALeaderThatMayMissAnEnding(t *testing.T) {
	inWorld(t, func(w *world) {
		p := w.writer()
		w.set(func() { w.silent = true })
		w.expect(w.add(w.n1, p, later()), nil) // no marker is due
		w.expect(w.commit(w.n1, p, later()), nil)
		w.expect(w.add(w.n1, p, later()), ErrLeaderBehind)
		w.set(func() { w.silent = false })
		w.expect(w.add(w.n1, p, later()), nil)

		epoch := w.grantLease("n1")
		w.expect(w.add(w.n1, p, later()), ErrLeaderBehind)
		w.startEpoch(epoch)
		w.expect(w.add(w.n1, p, later()), nil)
		if !slices.Equal(w.asked, []vtop.NodeName{"n2", "n2", "n2"}) {
			w.t.Errorf("asked %v", w.asked)
		}
	})
}

// KAFKA-17754: a delayed ending arrives after the client has repeated it and has opened the next transaction.
func TestCoordinator_RefusesAnEndingOnAnOldConnection(t *testing.T) {
	inWorld(t, func(w *world) {
		p, first, second := w.writer(), later(), later()
		w.expect(w.add(w.n1, p, first), nil)
		w.expect(w.commit(w.n1, p, second), nil)
		w.expect(w.add(w.n1, p, second), nil)
		w.expect(w.commit(w.n1, p, first), ErrLateEnding)
		fenced := fsm.Writer{ID: "t", Producer: fsm.Producer{ID: p.Producer.ID, Epoch: 9}}
		w.expect(w.add(w.n1, fenced, later()), errFenced)
		w.expect(w.commit(w.n1, p, second), nil)

		p = w.writer() // another client, whose connection is older
		w.expect(w.add(w.n1, p, first), nil)
		w.expect(w.commit(w.n1, p, first), nil)

		w.expect(w.add(w.n1, p, second), nil)
		w.grantSlot("n2") // for the first time, so no client has sent it an earlier ending
		w.expect(w.commit(w.n2, p, second), nil)

		w.expect(w.add(w.n2, p, second), nil)
		afterHold := later()
		time.Sleep(time.Millisecond)
		w.grantSlot("n1")
		w.expect(w.commit(w.n1, p, second), ErrLateEnding)
		w.expectAfter(0, 1, 1)
		w.expect(w.commit(w.n1, p, afterHold), nil)
	})
}
