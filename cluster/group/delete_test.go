package group

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/wallclock"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/admit"
	"github.com/vtop-log/vtop/internal/service/idle"
)

// endedGroups stores groups with one offset and no members, and leaves all slots with n1.
func (w *world) endedGroups(n int) (ids []string) {
	return w.endedGroupsWith(n, w.commitOf("", 1).Offsets)
}

func (w *world) endedGroupsWith(n int, offsets []fsm.GroupOffset) (ids []string) {
	grantAll := func() {
		for slot := range fsm.Slot(fsm.GroupSlots) {
			w.must(&fsm.GrantCoordinators{Items: []fsm.CoordinatorGrant{{Slot: slot, Holder: "n1", Incarnation: 1,
				Expected: w.machine.State().Coordinator(slot).Epoch}}})
		}
	}
	grantAll()
	fill := &fsm.UpdateGroups{Node: "n1", Incarnation: 1, At: time.Now().UnixMilli()}
	for i := range n {
		id := fmt.Sprint("job-", i)
		ids = append(ids, id)
		fill.Items = append(fill.Items, fsm.GroupItem{Group: id, Epoch: w.machine.State().CoordinatorOf(id).Epoch,
			Header: &fsm.GroupHeader{Kind: fsm.GroupClassic}, PutOffsets: offsets})
		if len(fill.Items) == 10_000 || i == n-1 {
			fill.Sequence++
			w.must(fill)
			fill.Items = nil
		}
	}
	grantAll() // new leases, because the coordinator did not propose these commands
	return ids
}

// startSlowly starts n1 with proposals that take some time, in which further changes gather.
func (w *world) startSlowly() *Coordinator {
	w.latency = 5 * time.Millisecond
	return w.start("n1")
}

func TestCoordinator_DeletionsShareEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorldAt(t, 1, fsm.LevelMax)
		ids := w.endedGroups(2000)
		errs := w.startSlowly().DeleteMany(t.Context(), append(ids, "none"), idle.Deletion{})
		if err := errors.Join(errs[:len(ids)]...); err != nil || !errors.Is(errs[len(ids)], ErrGroupNotFound) {
			t.Errorf("existing groups: %v; an unknown group: %v", err, errs[len(ids)])
		}
		if n := w.machine.State().GroupCount(); n != 0 || w.entries > 20 {
			t.Errorf("%d groups are left after %d entries", n, w.entries)
		}
	})
}

// A client repeats the whole request after one refusal, and is then told that the groups which it has deleted do not
// exist. So the gate must not refuse a deletion because of the others in its request, however long they take.
func TestCoordinator_DeletionsDoNotOverloadTheGate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorldAt(t, 1, fsm.LevelMax)
		wide := &fsm.CreateTopic{ID: vtop.TopicID{2}, Name: "wide"}
		var offsets []fsm.GroupOffset
		for i := range int32(300) {
			wide.Ranges = append(wide.Ranges, []vtop.NodeName{"n1"})
			offsets = append(offsets, fsm.GroupOffset{Range: vtop.Range{Topic: wide.ID, Index: i}})
		}
		w.must(wide)
		ids := w.endedGroupsWith(200, offsets)
		w.latency = 600 * time.Millisecond
		// The request has already used up its wait, as it has after some seconds of deletions.
		ctx := admit.WithClient(t.Context(), &admit.Client{Since: time.Now().Add(-time.Minute)})
		for i, err := range w.start("n1").DeleteMany(ctx, ids, idle.Deletion{}) {
			if err != nil {
				t.Fatalf("%s: %v", ids[i], err)
			}
		}
	})
}

func TestCoordinator_DeletionsStopWithoutAQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorldAt(t, 1, fsm.LevelMax)
		ids := w.endedGroups(3 * deleteWindow)
		w.before = func(fsm.Command) error { return vtop.ErrTimeout }
		c := w.start("n1")
		for _, err := range c.DeleteMany(t.Context(), ids, idle.Deletion{}) {
			if !errors.Is(err, ErrNotAvailable) && !errors.Is(err, vtop.ErrOverloaded) {
				t.Fatalf("got %v, want an error that clients retry", err)
			}
		}
		if n := c.Stats().Groups; n > deleteWindow {
			t.Errorf("%d deletions were attempted", n)
		}
	})
}

func TestCoordinator_DeletesOnlyIdleGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorldAt(t, 1, fsm.LevelMax)
		ids := w.endedGroups(6)
		w.must(&fsm.UpdateGroups{Node: "n1", Incarnation: 1, Sequence: 1, Items: []fsm.GroupItem{{Group: "no time",
			Epoch: w.machine.State().CoordinatorOf("no time").Epoch, Header: &fsm.GroupHeader{Kind: fsm.GroupClassic},
			PutOffsets: w.commitOf("", 1).Offsets}}})
		w.grant("no time", "n1")
		w.retention = -1
		c := w.startSlowly()
		time.Sleep(2 * time.Hour)
		w.member(c, ids[1])
		left := w.member(c, ids[2])
		_, err := c.Leave(t.Context(), ids[2], []Leaver{{MemberID: left.MemberID}})
		if err = errors.Join(err, w.commit(c, w.commitOf(ids[3], 2))); err != nil {
			t.Fatal(err)
		}
		joining := joinRequest(ids[4], "")
		joining.NeedsID = true
		c.Join(t.Context(), joining)
		committed := make(chan error)
		go func() { committed <- w.commit(c, w.commitOf(ids[5], 2)) }()
		synctest.Wait() // the commit is queued, but not applied

		ids = append(ids, "no time")
		want := []error{nil, ErrNotEmpty, idle.ErrInUse, idle.ErrInUse, idle.ErrInUse, idle.ErrInUse, idle.ErrInUse}
		for _, dryRun := range []bool{true, false} {
			errs := c.DeleteMany(t.Context(), ids, idle.Deletion{IdleFor: time.Hour, DryRun: dryRun})
			for i, id := range ids {
				if _, exists := w.machine.State().Group(id); !errors.Is(errs[i], want[i]) || exists != (dryRun || i > 0) {
					t.Errorf("%s, dry run %t: got %v, want %v; exists: %t", id, dryRun, errs[i], want[i], exists)
				}
			}
		}
		if err := <-committed; err != nil {
			t.Error(err)
		}
	})
}

func TestCoordinator_KeepsIdleGroupsWhileItsClockIsInDoubt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorldAt(t, 1, fsm.LevelMax)
		ids := w.endedGroups(1)
		w.expiry = func() (wallclock.Reading, error) {
			return wallclock.Reading{Now: time.Now().Add(48 * time.Hour)}, errors.New("the clock has jumped")
		}
		errs := w.start("n1").DeleteMany(t.Context(), ids, idle.Deletion{IdleFor: time.Hour})
		if errs[0] == nil || w.machine.State().GroupCount() != 1 {
			t.Errorf("got %v, and %d groups", errs[0], w.machine.State().GroupCount())
		}
	})
}

func TestCoordinator_EndedGroupsLeaveItsMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorldAt(t, 1, fsm.LevelMax)
		ids := w.endedGroups(fsm.MaxGroups + 1)
		c := w.start("n1")
		for _, id := range ids {
			if _, err := c.Describe(t.Context(), id); err != nil {
				t.Fatal(err)
			}
		}
		if synctest.Wait(); c.Stats().Groups > evictAfter {
			t.Errorf("%d groups are in memory before the first sweep", c.Stats().Groups)
		}
		w.member(c, "one more")
	})
}

func TestCoordinator_ExpiryLeavesRoomForClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorldAt(t, 1, fsm.LevelMax)
		w.endedGroups(5 * sweepBatch)
		w.retention = time.Hour
		largest := 0
		w.before = func(cmd fsm.Command) error {
			largest = max(largest, len(cmd.(*fsm.UpdateGroups).Items))
			return nil
		}
		w.startSlowly()
		time.Sleep(time.Hour + time.Minute)
		w.set(func() {
			if n := w.machine.State().GroupCount(); n != 0 || largest > 2*sweepBatch {
				t.Errorf("%d groups are left, and one entry had %d changes", n, largest)
			}
		})
	})
}
