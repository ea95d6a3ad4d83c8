package backup

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/wallclock"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/internal/objstore"
)

func apply(t *testing.T, m *fsm.Machine, cmd fsm.Command) {
	t.Helper()
	next, outcomes := m.State().Apply(m.State().Index()+1, cmd)
	if err := outcomes[0].Err(); err != nil {
		t.Fatal(err)
	}
	m.Replace(next)
}

// restoring returns the service of a cluster that restores one of its points, which exists only as a hold.
func restoring(t *testing.T, leads *bool) (*Service, archive.PointKey) {
	dir, began := t.TempDir(), time.Now()
	store, _ := objstore.Open(dir, objstore.Options{}) // a directory always opens
	monotonic := func() time.Duration { return time.Since(began) }
	s := &Service{store: store, Config: Config{
		Machine: fsm.New(fsm.Options{Clock: monotonic}), Leads: func() bool { return *leads }, Log: hclog.NewNullLogger(),
		Clock: wallclock.New(wallclock.Config{Voters: func() []vtop.NodeName { return nil }, Wall: time.Now,
			Monotonic: monotonic}),
	}}
	p := &archive.Point{Cluster: vtop.NewUUID(), Point: fsm.Point{ID: 1, Index: 1, At: began.UnixMilli()}}
	ctx, key := t.Context(), p.Key()
	apply(t, s.Machine, &fsm.BootstrapCluster{ID: p.Cluster, Level: fsm.LevelMax})
	apply(t, s.Machine, &fsm.BeginRestore{Restore: fsm.Restore{ID: 7, Store: dir, Key: key.String(), At: p.At}})
	if err := errors.Join(archive.WritePoint(ctx, store, p),
		archive.Hold{Point: key, Restore: 7, At: p.At}.Write(ctx, store, key.String()),
		store.Delete(ctx, key.String())); err != nil {
		t.Fatal(err)
	}
	return s, key
}

// A restore runs for days, and a sweep looks at the holds twice an hour.
func TestHolder_RenewsTheHoldUntilTheRestoreEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leads := true
		s, key := restoring(t, &leads)
		h := &holder{Service: s}
		heldFor := func(d time.Duration) (holds int) {
			for end := time.Now().Add(d); time.Now().Before(end); {
				time.Sleep(30 * time.Minute)
				h.step(t.Context())
				held, err := s.heldPoints(t.Context(), time.Now())
				if holds = len(held); err != nil {
					t.Fatal(err)
				}
			}
			return holds
		}
		if n := heldFor(3 * archive.HoldTime); n == 0 || n > 5 {
			t.Fatalf("after three days, the point has %d holds, want 1 to 5", n)
		}
		leads = false
		heldFor(archive.HoldTime / 2)
		leads, h = true, &holder{Service: s}
		heldFor(2 * archive.HoldTime)
		if _, err := archive.ReadHeldPoint(t.Context(), s.store, key); err != nil {
			t.Fatalf("after half a day without a Raft leader: %v", err)
		}
		apply(t, s.Machine, &fsm.UpdateRestore{ID: 7, Cancel: true, Failure: "cancelled"})
		if n := heldFor(time.Minute); n != 0 {
			t.Errorf("%d holds outlive the restore", n)
		}
	})
}

func TestHolder_HoldOfADestroyedClusterExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, key := restoring(t, new(false))
		for _, want := range []int{1, 0} {
			time.Sleep(archive.HoldTime * 3 / 4)
			held, err := s.heldPoints(t.Context(), time.Now())
			stored, listed := archive.ListHolds(t.Context(), s.store, key.Cluster)
			if err != nil || listed != nil || len(held) != want || len(stored) != want {
				t.Fatalf("%d holds count and %d are stored, want %d: %v, %v", len(held), len(stored), want, err, listed)
			}
		}
	})
}
