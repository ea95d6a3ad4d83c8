package coord

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// world has the slots of one node, on a Raft group that applies nothing until open is closed.
type world struct {
	t     *testing.T
	slots *Slots
	open  chan struct{}

	mu       sync.Mutex
	proposed []*fsm.UpdateGroups
}

func inWorld(t *testing.T, test func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w, machine := &world{t: t, open: make(chan struct{})}, fsm.New(fsm.Options{})
		grants := &fsm.GrantCoordinators{}
		for slot := range fsm.Slot(fsm.GroupSlots) {
			grants.Items = append(grants.Items, fsm.CoordinatorGrant{Slot: slot, Holder: "n1", Incarnation: 1})
		}
		machine.ApplyCommands(1, &fsm.BootstrapCluster{ID: vtop.UUID{9}, Level: fsm.LevelMax},
			&fsm.RegisterNode{Name: "n1", Identity: fsm.Identity{Storage: vtop.UUID{2}, RaftID: "n1", Incarnation: 1,
				BootNonce: vtop.UUID{3}, MaxLevel: fsm.LevelMax}}, grants)
		machine.Leases().SetDeadline(math.MaxInt64)
		w.slots = Start(Config{Self: "n1", Incarnation: 1, Machine: machine, Clock: func() time.Duration { return 0 },
			Propose: w.propose, Fresh: w.caughtUp, CaughtUp: func() bool { return true },
			Alive: func(vtop.NodeName) bool { return true }, Now: time.Now, Log: hclog.NewNullLogger()})
		defer w.slots.Close()
		test(w)
	})
}

func (w *world) caughtUp(ctx context.Context) error {
	select {
	case <-w.open:
		return nil
	case <-ctx.Done():
		return vtop.ErrTimeout
	}
}

func (w *world) propose(ctx context.Context, cmd fsm.Command) (fsm.Outcome, error) {
	update := cmd.(*fsm.UpdateGroups)
	w.mu.Lock()
	w.proposed = append(w.proposed, update)
	w.mu.Unlock()
	return fsm.Outcome{Items: make([]fsm.Item, len(update.Items))}, w.caughtUp(ctx)
}

// commands returns the groups of each proposed command.
func (w *world) commands() (out [][]string) {
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, cmd := range w.proposed {
		var groups []string
		for _, item := range cmd.Items {
			groups = append(groups, item.Group)
		}
		out = append(out, groups)
	}
	return out
}

type owner string

func (owner) Dropped() bool { return false }

func (w *world) add(group string, offsets int32, ordered bool) (*Change, chan error) {
	done := make(chan error, 1)
	ch := &Change{Owner: owner(group), Item: fsm.GroupItem{Group: group, Epoch: 1}, Ordered: ordered,
		Done: func(err error) { done <- err }}
	for i := range offsets {
		ch.Item.PutOffsets = append(ch.Item.PutOffsets, fsm.GroupOffset{Range: vtop.Range{Topic: vtop.TopicID{1}, Index: i}})
	}
	if err := w.slots.Proposer.Add(ch); err != nil {
		w.t.Fatal(err)
	}
	return ch, done
}

func TestProposer_SendsNoCopyWhileTheFirstWaits(t *testing.T) {
	inWorld(t, func(w *world) {
		_, done := w.add("g", 1, false)
		if time.Sleep(time.Minute); len(w.commands()) != 1 {
			t.Errorf("proposed %v while the Raft group was behind, want one command", w.commands())
		}
		close(w.open)
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

func TestProposer_DropsChangesThatTimedOut(t *testing.T) {
	inWorld(t, func(w *world) {
		w.add("first", 1, false)
		synctest.Wait()
		for _, group := range []string{"commit", "member"} {
			ch, done := w.add(group, 1, group == "member")
			if err := w.slots.AwaitResult(w.t.Context(), done, ch); !errors.Is(err, vtop.ErrTimeout) {
				t.Fatalf("got %v, want a timeout", err)
			}
		}
		close(w.open)
		time.Sleep(time.Second)
		if got := slices.Concat(w.commands()...); slices.Contains(got, "commit") || !slices.Contains(got, "member") {
			t.Errorf("proposed %v: want the change that others depend on, and not the commit", got)
		}
	})
}

func TestProposer_KeepsCommandsSmall(t *testing.T) {
	inWorld(t, func(w *world) {
		w.add("first", 1, false)
		synctest.Wait()
		for range 20 {
			w.add("huge", 2000, false)
		}
		w.add("small", 1, false)
		for i := range 100 {
			w.add(fmt.Sprint("large-", i), 300, false)
		}
		close(w.open)
		got := w.commands()
		if !slices.Contains(got[1], "small") || len(slices.Concat(got...)) != 122 {
			t.Errorf("commands %v: want all changes, and the small one in the second command", got)
		}
		for _, groups := range got {
			if len(groups) > 12 {
				t.Errorf("a command has %d changes: %v", len(groups), groups)
			}
		}
	})
}

// The Raft leader does not answer, but it can still move the slot.
func TestProposer_StopsWaitingWhenTheSlotHasMoved(t *testing.T) {
	inWorld(t, func(w *world) {
		ch, done := w.add("g", 1, false)
		synctest.Wait()
		w.slots.Proposer.cfg.Machine.ApplyCommands(4, &fsm.ReleaseCoordinators{Node: "n1", Incarnation: 1})
		if err := w.slots.AwaitResult(w.t.Context(), done, ch); !errors.Is(err, ErrNotCoordinator) {
			t.Errorf("got %v, want ErrNotCoordinator", err)
		}
	})
}
