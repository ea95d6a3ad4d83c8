package storage

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/staging"
	"github.com/vtop-log/vtop/storage/vfs"
)

// switchCase describes a replica that must get a segment of the catalogue. By default that is a copy of generation 2,
// merged from the segments 1 to 3.
type switchCase struct {
	name string
	// The replica has this many sealed segments, followed by this many unsealed records.
	sealed int
	more   vtop.Offset
	change func(t *testing.T, w *switchWorld, l *Log)
	// computes makes the replica compact its own segments. plain makes it copy segment 1 of generation 0.
	computes, plain bool
}

var switchCases = []switchCase{
	{name: "it computes the segment", sealed: 5, more: 3, computes: true, change: firstGeneration},
	{name: "its log ends inside", sealed: 2, more: 30},
	{name: "it missed a generation", sealed: 5, more: 3},
	{name: "its tail is empty", sealed: 4},
	{name: "it never sealed the inputs", sealed: 1, more: 80},
	{name: "its log ends at the base", sealed: 1},
	{name: "its tail ends at the base", change: func(t *testing.T, w *switchWorld, l *Log) {
		w.plain.followTo(t, l, w.want.Base)
	}},
	{name: "its tail ends at the end", sealed: 3, change: func(t *testing.T, w *switchWorld, l *Log) {
		w.plain.followTo(t, l, w.want.End)
	}},
	{name: "retention deleted the first input", sealed: 5, change: func(t *testing.T, w *switchWorld, l *Log) {
		ok(t, l.SetLogStart(w.plain.all[2].Base+2))
	}},
	{name: "an input is missing", sealed: 5, change: func(t *testing.T, w *switchWorld, l *Log) {
		ok(t, l.fs.Remove(l.path(w.plain.all[2].Base, layout.Log)))
		ok(t, l.fs.Remove(l.path(w.plain.all[2].Base, layout.Manifest)))
	}},
	{name: "its own copy is damaged", sealed: 5, change: func(t *testing.T, w *switchWorld, l *Log) {
		ok(t, w.converge(l))
		flipInPlace(t, w.fs, l.segs[1].path, 70)
		wantErr(t, l.VerifySegment(bg, w.want.Base), vtop.ErrDamaged)
	}},
	{name: "generation 0 extends the log", sealed: 1, plain: true},
	{name: "generation 0 replaces the tail", sealed: 1, more: 9, plain: true},
	{name: "generation 0 replaces a closed segment", sealed: 1, more: 30, plain: true},
	{name: "generation 0 replaces a segment that was closed early", sealed: 1, more: 9, plain: true,
		change: func(t *testing.T, _ *switchWorld, l *Log) {
			ok(t, l.CloseAt(l.End()))
			settle(t, l)
			ok(t, vfs.WriteFileAtomic(l.fs, l.path(l.End(), layout.Log), nil))
		}},
}

// sweptCases returns all cases, or the two main ones in a short run.
func sweptCases() []switchCase {
	if testing.Short() {
		return switchCases[:2]
	}
	return switchCases
}

func firstGeneration(t *testing.T, w *switchWorld, l *Log) {
	w.inputs = []staging.Ref{w.plain.all[1], mustCompact(t, l, w.plain.all[2:4]...)}
}

// switchWorld is the stopped replica of a switchCase, with its peers.
type switchWorld struct {
	switchCase
	fs *vfs.CrashFS
	// plain never compacts. source has the segment want, which it made from inputs.
	plain, source *leader
	want          staging.Ref
	inputs        []staging.Ref
	before        ReplicaInfo
	// prepared and switched are true once these steps have reported success.
	prepared, switched bool
}

func newSwitchWorld(t *testing.T, c switchCase) *switchWorld {
	w := &switchWorld{switchCase: c, fs: vfs.NewCrashFS(1), plain: keyedLeader(t), source: keyedLeader(t)}
	if w.want = w.plain.all[1]; !c.plain {
		firstGeneration(t, w, w.source.l)
		w.want = mustCompact(t, w.source.l, w.inputs...)
	}
	s := openStore(t, w.fs)
	l := w.plain.follower(t, s, 3, c.sealed)
	w.plain.followTo(t, l, l.End()+c.more)
	if c.change != nil {
		c.change(t, w, l)
	}
	ok(t, s.Close())
	s = openStore(t, w.fs)
	w.before, w.prepared, w.switched = s.Get(testRange(0)).Info(), false, false
	ok(t, s.Close())
	return w
}

// converge gives the log the target segment. It relies on a prepared segment that was reported as durable.
func (w *switchWorld) converge(l *Log) error {
	err := l.Compactor().Switch(w.want.Base, w.want.Root)
	if errors.Is(err, ErrNoSegment) && (!w.prepared || w.switchCase.plain || w.before.State == StateHoles) {
		if w.computes {
			_, err = prepare(l, w.inputs...)
		} else {
			err = w.source.send(l, w.want)
		}
		if err == nil {
			w.prepared = true
			err = l.Compactor().Switch(w.want.Base, w.want.Root)
		}
	}
	w.switched = w.switched || err == nil
	return err
}

// finish checks the state after an interruption, completes the switch, and appends the remaining records.
func (w *switchWorld) finish(l *Log) error {
	has, err := l.has(w.want.Base, w.want.Root)
	if err != nil {
		return err
	}
	if end := l.End(); w.switched && !has || end != w.before.End && end != max(w.before.End, w.want.End) {
		return fmt.Errorf("switched is %t, but the log has %+v", w.switched, l.Segments())
	}
	if has || w.before.State == StateHealthy {
		if err := checkKeyed(l); err != nil {
			return err
		}
	}
	if err := w.converge(l); err != nil {
		return fmt.Errorf("resume: %w", err)
	}
	if err := w.plain.catchUp(l); err != nil {
		return err
	}
	w.before = l.Info()
	return checkKeyed(l)
}

// restart opens a copy of the disk and finishes the switch there. It then cuts the power and checks again.
func (w *switchWorld) restart(fsys *vfs.CrashFS, rng *rand.Rand) error {
	again := *w
	for i := range 2 {
		s, err := tryOpen(fsys)
		if err != nil {
			return err
		}
		l := s.Get(testRange(0))
		if err = again.finish(l); err == nil {
			err = checkNoLeftovers(l)
		}
		fsys = fsys.CrashClone(rng, vfs.AnyPolicy(rng))
		if err := errors.Join(err, s.Close()); err != nil {
			return fmt.Errorf("after %d restarts: %w", i+1, err)
		}
	}
	return nil
}

// cutEverywhere calls check with the disk as a power cut or a kill would leave it, before each change that run makes
// and after the last one.
func cutEverywhere(fsys *vfs.CrashFS, rng *rand.Rand, run func() error, check func(*vfs.CrashFS) error) (failed error) {
	cut := func(when any) {
		killed := fsys.KillClone()
		failWriteBack(killed, rng)
		for _, clone := range []*vfs.CrashFS{fsys.CrashClone(rng, vfs.AnyPolicy(rng)), killed} {
			if err := check(clone); err != nil {
				failed = fmt.Errorf("crash before %v: %w", when, err)
			}
		}
	}
	fsys.SetHook(func(op vfs.Op) error {
		if failed == nil && op.Kind.Changes() {
			cut(op)
		}
		return nil
	})
	err := run()
	if fsys.SetHook(nil); failed == nil {
		cut("the next step")
	}
	return errors.Join(err, failed)
}

// A crash before any write, sync, rename or removal leaves either the old segments or the new one, with every key's
// latest record (I1), the same epochs (I2) and the same producer state (D5). No file is left over.
func TestCrashSweep_Compaction(t *testing.T) {
	for _, c := range sweptCases() {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			for seed := range (sweeps() + 3) / 4 {
				w, rng := newSwitchWorld(t, c), newRand(seed)
				l := openStore(t, w.fs).Get(testRange(0))
				ok(t, cutEverywhere(w.fs, rng, func() error { return w.converge(l) },
					func(clone *vfs.CrashFS) error { return w.restart(clone, rng) }))
				ok(t, checkNoLeftovers(l))
				ok(t, w.finish(l))
			}
		})
	}
}

// The process dies right after the commit point, and again at every step of the recovery.
func TestCrashSweep_CompactionRecovery(t *testing.T) {
	for _, c := range switchCases[:2] {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			w, rng := newSwitchWorld(t, c), newRand(1)
			l := openStore(t, w.fs).Get(testRange(0))
			var killed *vfs.CrashFS
			w.fs.SetHook(func(op vfs.Op) error {
				if vfs.On(vfs.OpRename, "*-g2.want")(op) {
					killed = w.fs.KillClone()
				}
				return nil
			})
			ok(t, w.converge(l))
			ok(t, cutEverywhere(killed, rng, func() error { openStore(t, killed); return nil },
				func(clone *vfs.CrashFS) error { return w.restart(clone, rng) }))
		})
	}
}

// Each call to the disk fails once. A retry succeeds, with or without a restart.
func TestCompactor_EveryCallFails(t *testing.T) {
	for _, c := range sweptCases() {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			stopped, rng := newSwitchWorld(t, c), newRand(1)
			for n, calls := 1, 1; n <= calls; n++ {
				w, fsys := *stopped, stopped.fs.KillClone()
				l := openStore(t, fsys).Get(testRange(0))
				var failed vfs.Op
				calls = 0
				fsys.SetHook(func(op vfs.Op) error {
					if op.Kind == vfs.OpRead { // unreadable data is damage; see TestCompactor_Damage
						return nil
					}
					if calls++; calls != n {
						return nil
					}
					failed = op
					return []error{syscall.EIO, syscall.ENOSPC}[n%2]
				})
				_ = w.converge(l)
				fsys.SetHook(nil)
				if calls >= n {
					calls++
				}
				if w.computes {
					ok(t, l.Err()) // clients are not affected
				}
				err := w.restart(fsys.CrashClone(rng, vfs.AnyPolicy(rng)), rng)
				err = errors.Join(err, l.Reopen(), w.finish(l), w.restart(fsys.CrashClone(rng, vfs.AnyPolicy(rng)), rng))
				if err := errors.Join(err, l.store.Close()); err != nil {
					t.Fatalf("after %v failed: %v", failed, err)
				}
			}
		})
	}
}

// A wiped replica of a compacted range is repaired, whenever the repair is interrupted.
func TestCrashSweep_AdoptCompacted(t *testing.T) {
	ld := keyedLeader(t)
	ld.all = []staging.Ref{mustCompact(t, ld.l, ld.all[:2]...), ld.all[2], mustCompact(t, ld.l, ld.all[3:]...)}
	repair := func(fsys *vfs.CrashFS) error {
		s, err := tryOpen(fsys)
		if err != nil {
			return err
		}
		defer s.Close()
		l, err := ld.repair(s, adopted, ld.adoption(t))
		if err != nil {
			return err
		}
		got, _, _, _ := l.Sealed()
		if want, _, _, _ := ld.l.Sealed(); !slices.Equal(got, want) {
			return fmt.Errorf("segments %+v, want %+v", got, want)
		}
		return checkKeyed(l)
	}
	fsys := vfs.NewCrashFS(1)
	ok(t, cutEverywhere(fsys, newRand(1), func() error { return repair(fsys) }, repair))
}
