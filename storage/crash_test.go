package storage

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/sweeptest"
	"github.com/vtop-log/vtop/storage/vfs"
)

// checkAll opens the store after a power cut, compares it with the twins, and checks that it accepts new writes.
func checkAll(fsys *vfs.CrashFS, twins map[vtop.Range]*twin, incarnation vtop.Incarnation, storage vtop.StorageID,
	opts []func(*Options)) error {
	for again := range 2 {
		s, err := tryOpen(fsys, opts...)
		if err != nil {
			return fmt.Errorf("open: %w", err)
		}
		id := s.Identity()
		if id.Incarnation <= incarnation || incarnation > 0 && id.Storage != storage {
			return fmt.Errorf("I5: storage %s incarnation %d after %s incarnation %d", id.Storage, id.Incarnation, storage,
				incarnation)
		}
		incarnation, storage = id.Incarnation, id.Storage
		for r, tw := range twins {
			if err := errors.Join(tw.check(s, r), resume(s, r, tw)); err != nil {
				return fmt.Errorf("after %d restarts: %w", again+1, err)
			}
		}
		if err := s.Close(); err != nil {
			return fmt.Errorf("close: %w", err)
		}
	}
	return nil
}

// resume appends to a recovered replica under a new epoch.
func resume(s *Store, r vtop.Range, tw *twin) error {
	l := s.Get(r)
	if l == nil || l.Err() != nil {
		return nil
	}
	tw.epoch = max(tw.epoch, l.Promised()) + 1
	if base := l.ResetBase(); tw.resetting == base && base > 0 { // the reset took effect
		return nil
	}
	for len(tw.log) > 0 && tw.log[len(tw.log)-1].BaseOffset() >= l.End() {
		tw.log = tw.log[:len(tw.log)-1]
	}
	b := plainBatch(1, 40, uint64(tw.epoch))
	if _, _, err := l.AppendLead(tw.epoch, b); err != nil {
		return fmt.Errorf("append after recovery: %w", err)
	}
	tw.log = append(tw.log, b)
	if err := l.Flush(context.Background()); err != nil {
		return fmt.Errorf("flush after recovery: %w", err)
	}
	tw.durable, tw.resetting = l.End(), 0
	return nil
}

// ResetBase is the base of the first segment.
func (l *Log) ResetBase() vtop.Offset { return l.Segments()[0].Base }

var sweepSeeds = flag.Uint64("seeds", 4, "number of random histories in each crash sweep")

// sweeps returns the number of histories per sweep. One is enough with -short, which the race detector run uses:
// sweeps look for write ordering bugs rather than races, and the full run covers all histories.
func sweeps() uint64 {
	if testing.Short() {
		return min(*sweepSeeds, 1)
	}
	return *sweepSeeds
}

// cutsAtEachCall returns how many different power cut outcomes are tried before each call.
func cutsAtEachCall() int {
	if testing.Short() {
		return 1
	}
	return 2
}

// sampledCalls returns a function that reports whether a sweep checks its next call. A sample skips ten of eleven.
func sampledCalls(t testing.TB) func() bool {
	every, calls := sweeptest.Size[int64](t, 11, 1), new(atomic.Int64)
	return func() bool { return calls.Add(1)%every == 0 }
}

// This is the main durability test. It cuts the power before every modifying call of every kind of operation, and
// sometimes again during recovery. Writes tear at any byte, and directory changes are lost in any order. It checks
// that:
//   - data reported as durable survives unchanged (I1, I2);
//   - promises hold (I6);
//   - only truncated records disappear, and they don't come back (I8);
//   - reads return what was written (I9);
//   - no undamaged replica is lost (I10).
func TestCrashSweep(t *testing.T) {
	for seed := range sweeps() {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			sweep(t, seed)
		})
	}
}

// Like TestCrashSweep, but the process is killed first. The next process sees data in the page cache that may never
// have reached the disk. Everything that it reports as durable must survive the power cut that follows.
func TestCrashSweep_KilledFirst(t *testing.T) {
	for seed := range sweeps() {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			sweepWith(t, seed, checkKilled)
		})
	}
}

// Like the two sweeps above, with a write journal that fills up and is recycled. Unsynced data of different files is
// lost independently, as on two disks.
func TestCrashSweep_WriteJournal(t *testing.T) {
	for seed := range (sweeps() + 3) / 4 {
		t.Run(fmt.Sprintf("power cut, seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			sweep(t, seed, journaling, secondDisk)
		})
		t.Run(fmt.Sprintf("killed first, seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			sweepWith(t, seed+100, checkKilled, journaling)
		})
		t.Run(fmt.Sprintf("resized, seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			sweepWith(t, seed+200, checkKilled, journaling, resizing)
		})
	}
}

// checkKilled reopens the store after a kill, writes to it, cuts the power, and checks that everything reported as
// durable survived.
func checkKilled(w *world, twins map[vtop.Range]*twin, cuts *rand.Rand) error {
	fsys := w.fs.KillClone()
	failWriteBack(fsys, cuts)
	s, err := tryOpen(fsys, w.opts...)
	if err != nil {
		return fmt.Errorf("open after the kill: %w", err)
	}
	id := s.Identity()
	for r, tw := range twins {
		if err := tw.check(s, r); err != nil {
			return fmt.Errorf("after the kill: %w", err)
		}
		tw.reported(s.Get(r))
		if cuts.IntN(2) == 0 {
			if err := resume(s, r, tw); err != nil {
				return fmt.Errorf("after the kill: %w", err)
			}
		}
	}
	clone := fsys.CrashClone(cuts, vfs.AnyPolicy(cuts))
	_ = s.Close()
	if err := checkAll(clone, twins, id.Incarnation, id.Storage, w.opts); err != nil {
		return fmt.Errorf("killed, and then the power was cut: %w", err)
	}
	return nil
}

// failWriteBack makes a random part of the page cache, possibly none, fail to reach the disk.
func failWriteBack(fsys *vfs.CrashFS, rng *rand.Rand) {
	fsys.SetSyncFailure([]vfs.SyncFailure{vfs.KeepCache, vfs.DropCache, vfs.StuckCache}[rng.IntN(3)])
	if rng.IntN(8) == 0 {
		fsys.KeepPages()
	}
	fsys.FailWriteBack(rng, []float64{0, 0.5, 1}[rng.IntN(3)])
}

func sweep(t *testing.T, seed uint64, opts ...func(*Options)) { sweepWith(t, seed, checkCut, opts...) }

// checkCut cuts the power, sometimes once more during the recovery from it.
func checkCut(w *world, twins map[vtop.Range]*twin, cuts *rand.Rand) error {
	clone := w.fs.CrashClone(cuts, vfs.AnyPolicy(cuts))
	if cuts.IntN(4) == 0 {
		clone = cutRecovery(clone, cuts, w.opts...)
	}
	return checkAll(clone, twins, w.incarnation, w.storage, w.opts)
}

// sweepWith runs a random history and calls check before every call that changes the disk.
func sweepWith(t *testing.T, seed uint64, check func(*world, map[vtop.Range]*twin, *rand.Rand) error,
	opts ...func(*Options)) {
	newWorld(t, vfs.NewCrashFS(seed), seed, opts...).sweep(seed, check)
}

func (w *world) sweep(seed uint64, check func(*world, map[vtop.Range]*twin, *rand.Rand) error) {
	t, cuts := w.t, newRand(seed+1000)
	var failed error
	count, checksNext := 0, sampledCalls(t)
	w.fs.SetHook(func(op vfs.Op) error {
		if !op.Kind.Changes() || !checksNext() {
			return nil
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		for range cutsAtEachCall() {
			if failed != nil {
				return nil
			}
			count++
			twins := map[vtop.Range]*twin{}
			for r, tw := range w.twins {
				twins[r] = tw.clone()
			}
			if err := check(w, twins, cuts); err != nil {
				failed = fmt.Errorf("cut before %v, during %s: %w", op, w.step, err)
			}
		}
		return nil
	})
	w.open()
	for range 60 {
		w.do()
		w.mu.Lock()
		err := failed
		w.mu.Unlock()
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
	ok(t, w.s.Close())
	t.Logf("%d power cuts", count)
}

// cutRecovery cuts the power again while the store is opening.
func cutRecovery(fsys *vfs.CrashFS, rng *rand.Rand, opts ...func(*Options)) *vfs.CrashFS {
	at := fsys.Ops() + 1 + rng.Uint64N(48)
	fsys.SetHook(vfs.Fail(vfs.At(at), vfs.ErrPowerCut))
	if s, err := tryOpen(fsys, opts...); err == nil {
		_ = s.Close()
	}
	return fsys.CrashClone(rng, vfs.AnyPolicy(rng))
}
