package storage

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/staging"
	"github.com/vtop-log/vtop/storage/vfs"
)

// repairWorld repairs one replica from a leader and tracks which states a power cut may leave.
type repairWorld struct {
	t  testing.TB
	ld *leader
	a  Adoption
	fs *vfs.CrashFS
	s  *Store

	// mu guards the remaining fields, because the hook reads them from flusher goroutines.
	mu sync.Mutex
	// step names the running operation. old and promised describe the replica that exists before the adoption.
	step     string
	old      vtop.ReplicaID
	promised vtop.Epoch
	// mayBeNew and mustBeNew say whether the adopted replica may or must exist. durable is its minimum log end.
	mayBeNew, mustBeNew bool
	durable             vtop.Offset
	// hole is true while a segment of the new replica may be a hole.
	hole bool
}

const adopted = vtop.ReplicaID(5)

func (w *repairWorld) update(fn func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	fn()
}

// check opens the store after a power cut, checks that its state is allowed, and completes the repair.
func (w *repairWorld) check(fsys *vfs.CrashFS) error {
	for again := range 2 {
		s, err := tryOpen(fsys)
		if err != nil {
			return fmt.Errorf("open: %w", err)
		}
		if err := errors.Join(w.checkStore(s), w.resume(s)); err != nil {
			return fmt.Errorf("after %d restarts: %w", again+1, err)
		}
		if err := s.Close(); err != nil {
			return err
		}
	}
	return nil
}

// checkKilled continues the repair in a new process, whose page cache may hold data that never reached the disk, and
// then cuts the power.
func (w *repairWorld) checkKilled(fsys *vfs.CrashFS, cuts *rand.Rand) error {
	failWriteBack(fsys, cuts)
	s, err := tryOpen(fsys)
	if err != nil {
		return fmt.Errorf("open after the kill: %w", err)
	}
	if err := errors.Join(w.checkStore(s), w.resume(s)); err != nil {
		return fmt.Errorf("after the kill: %w", err)
	}
	clone := fsys.CrashClone(cuts, vfs.AnyPolicy(cuts))
	_ = s.Close()
	if err := w.check(clone); err != nil {
		return fmt.Errorf("killed, and then the power was cut: %w", err)
	}
	return nil
}

func (w *repairWorld) checkStore(s *Store) error {
	list := s.List()
	if len(list) > 1 {
		return fmt.Errorf("I11: more than one replica: %+v", list)
	}
	if len(list) == 0 {
		if w.old != 0 || w.mustBeNew {
			return errors.New("I11: neither the old nor the new replica exists")
		}
		return nil
	}
	info := list[0]
	switch {
	case info.Promised < w.promised:
		return fmt.Errorf("I6: replica %d has promised %d, the range %d", info.ReplicaID, info.Promised, w.promised)
	case info.ReplicaID == adopted && w.mayBeNew:
		return w.checkNew(s, info)
	case info.ReplicaID == w.old && !w.mustBeNew && info.State == StateLost: // I10: still lost
		return nil
	}
	return fmt.Errorf("I11: unexpected replica %d, %s: %s", info.ReplicaID, info.State, info.Reason)
}

func (w *repairWorld) checkNew(s *Store, info ReplicaInfo) error {
	l := s.Get(testRange(0))
	if info.State != StateHealthy && !(w.hole && info.State == StateHoles) {
		return fmt.Errorf("I11: the new replica is %s: %s", info.State, info.Reason)
	}
	if info.End < max(w.a.end(), w.durable) {
		return fmt.Errorf("I1: the new replica ends at %d, want %d", info.End, max(w.a.end(), w.durable))
	}
	if w.hole { // find damage again that was not recorded before the crash
		if _, err := s.scrubAll(bg, testRange(0), 0, w.ld.want); err != nil {
			return err
		}
		info = l.Info()
	}
	for _, hole := range l.Holes() { // reading a hole must fail
		if _, err := readAll(l, hole.Base, hole.End); !errors.Is(err, vtop.ErrDamaged) {
			return fmt.Errorf("I9: a hole is served: %w", err)
		}
	}
	if info.State == StateHoles {
		return nil
	}
	return w.ld.holds(l)
}

// resume completes the repair, as a runner would after a restart.
func (w *repairWorld) resume(s *Store) error {
	l, err := w.ld.repair(s, adopted, w.a)
	if err != nil {
		return fmt.Errorf("resume: %w", err)
	}
	for _, hole := range l.Holes() {
		for _, want := range w.a.Segments {
			if want.Base < hole.Base || want.End > hole.End {
				continue
			}
			if err := w.replace(s, want); err != nil {
				return fmt.Errorf("resume: %w", err)
			}
		}
	}
	if err := w.ld.catchUp(l); err != nil {
		return fmt.Errorf("catch up: %w", err)
	}
	info := l.Info()
	if info.State != StateHealthy || info.End != w.ld.l.End() || info.Promised < w.promised || len(s.List()) != 1 {
		return fmt.Errorf("the repair ended with %+v", info)
	}
	if err := w.ld.holds(l); err != nil {
		return err
	}
	if _, err := s.SweepStaging(func(vtop.Range) bool { return false }); err != nil || len(s.stagedRanges()) != 0 {
		return fmt.Errorf("staging is left: %+v, %w", s.stagedRanges(), err)
	}
	w.mayBeNew, w.mustBeNew, w.durable, w.hole = true, true, info.End, false // after the next start
	return nil
}

func (w *repairWorld) replace(s *Store, want staging.Ref) error {
	g, err := s.Stage(testRange(0))
	if err != nil {
		return err
	}
	if err := w.ld.transfer(g, want); err != nil {
		return err
	}
	return s.ReplaceSegment(testRange(0), want.Base, want.Root, g)
}

// clone returns a snapshot for a check, so that the repair can continue meanwhile.
func (w *repairWorld) clone() *repairWorld {
	w.mu.Lock()
	defer w.mu.Unlock()
	return &repairWorld{
		ld: w.ld, a: w.a, step: w.step, old: w.old, promised: w.promised,
		mayBeNew: w.mayBeNew, mustBeNew: w.mustBeNew, durable: w.durable, hole: w.hole,
	}
}

// run takes a replica through every stage, with random restarts: lost, staged, adopted, following, damaged, replaced.
func (w *repairWorld) run(seed uint64) {
	t, rng := w.t, newRand(seed)
	restart := func() {
		if rng.IntN(3) == 0 {
			ok(t, w.s.Close())
			w.s = openStore(t, w.fs)
		}
	}
	w.update(func() { w.step = "stage" })
	g := mustStage(t, w.s)
	w.update(func() { w.step = "take local" })
	_, err := g.TakeLocal(bg, 0, w.a.Segments)
	ok(t, err)
	for i, want := range w.a.Segments {
		w.update(func() { w.step = fmt.Sprintf("transfer %d", i) })
		if rng.IntN(2) == 0 {
			w.ld.begin(t, g, want)
		}
		restart()
		g = mustStage(t, w.s)
		ok(t, w.ld.transfer(g, want))
	}
	restart()
	w.update(func() { w.step, w.mayBeNew = "adopt", true })
	l, err := w.s.Adopt(testRange(0), adopted, w.a)
	ok(t, err)
	w.update(func() { w.step, w.mustBeNew = "follow", true })
	ok(t, w.ld.catchUp(l))
	w.update(func() { w.durable = l.End() })
	restart()
	l = w.s.Get(testRange(0))
	want := w.a.Segments[rng.IntN(len(w.a.Segments))]
	w.update(func() { w.step, w.hole = "damage", true })
	switch name := l.path(want.Base, layout.Log); rng.IntN(3) {
	case 0:
		ok(t, w.fs.Remove(name))
		ok(t, w.fs.SyncDir(filepath.Dir(name)))
	default:
		flipInPlace(t, w.fs, name, int64(rng.IntN(int(want.Bytes))))
	}
	w.s.files.drop(l.segs.at(want.Base))
	w.update(func() { w.step = "scrub" })
	_, err = w.s.scrubAll(bg, testRange(0), 0, w.ld.want)
	ok(t, err)
	if len(l.Holes()) != 1 {
		t.Fatalf("holes %+v", l.Holes())
	}
	restart()
	w.update(func() { w.step = "replace" })
	ok(t, w.replace(w.s, want))
	w.update(func() { w.step, w.hole = "close", false })
	ok(t, w.s.Get(testRange(0)).Err())
	ok(t, w.s.Close())
}

// The power is cut before every modifying call of a repair, and sometimes again during recovery, with torn writes and
// reordered directory changes. Afterwards either the unchanged old replica or the complete new one exists, never a
// partial one or both (I10, I11). No promise is lowered (I6), reads return what the leader wrote (I9), and the repair
// completes without manual cleanup.
func TestCrashSweep_Repair(t *testing.T) {
	for seed := range 2 * sweeps() {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			sweepRepair(t, seed)
		})
	}
}

func newRepairWorld(t *testing.T, seed uint64) *repairWorld {
	ld := newLeader(t, 150)
	w := &repairWorld{t: t, ld: ld, fs: vfs.NewCrashFS(seed)}
	w.s = openStore(t, w.fs)
	if seed%4 > 0 {
		l := ld.follower(t, w.s, 3, 2)
		w.old, w.promised = 3, 8
		ok(t, w.s.Promise([]Promise{{testRange(0), 3, 8}})[0])
		ok(t, l.Lose("test"))
	}
	if seed%2 == 1 {
		ok(t, ld.l.SetLogStart(ld.all[0].End+3))
	}
	w.a = ld.adoption(t)
	return w
}

func sweepRepair(t *testing.T, seed uint64) {
	w := newRepairWorld(t, seed)
	cuts := newRand(seed + 2000)
	var hookMu sync.Mutex
	var failed error
	count, checksNext := 0, sampledCalls(t)
	w.fs.SetHook(func(op vfs.Op) error {
		if !op.Kind.Changes() || !checksNext() {
			return nil
		}
		hookMu.Lock()
		defer hookMu.Unlock()
		for range cutsAtEachCall() {
			if failed != nil {
				return nil
			}
			count++
			c := w.clone()
			if w.step == "damage" {
				continue // this write is the test's own
			}
			var err error
			if cuts.IntN(3) == 0 {
				err = c.checkKilled(w.fs.KillClone(), cuts)
			} else {
				clone := w.fs.CrashClone(cuts, vfs.AnyPolicy(cuts))
				if cuts.IntN(4) == 0 {
					clone = cutRecovery(clone, cuts)
				}
				err = c.check(clone)
			}
			if err != nil {
				failed = fmt.Errorf("power cut before %v, during %s: %w", op, c.step, err)
			}
		}
		return nil
	})
	w.run(seed)
	if failed != nil {
		t.Fatalf("seed %d: %v", seed, failed)
	}
	t.Logf("%d power cuts", count)
}
