package migrate

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"

	"github.com/vtop-log/vtop/storage/vfs"
)

// sweep has a directory before and after a migration without faults, and the operations of that migration.
type sweep struct {
	t          *testing.T
	start      Dir
	old, fresh tree
	ops        []vfs.Op
	// outcomes counts the states that faults have left.
	outcomes map[string]int
}

func newSweep(t *testing.T) *sweep {
	s := &sweep{t: t, old: smallTree(t), outcomes: map[string]int{}}
	s.old["store/trash/deleted/"], s.old["store/trash/deleted/0.log"] = "", "records of a deleted topic"
	s.start = s.old.in(t, vfs.NewCrashFS(1), "/data")
	d, disk := s.on(s.start.FS.(*vfs.CrashFS).KillClone())
	var recorder vfs.Recorder
	disk.SetHook(recorder.Hook)
	must(t, d.run())
	for _, op := range recorder.Take() {
		if op.Kind.Changes() {
			s.ops = append(s.ops, op)
		}
	}
	d, _ = s.on(disk.CrashClone(rand.New(rand.NewPCG(0, 0)), vfs.KeepNone()))
	s.fresh = treeOf(t, d)
	t.Cleanup(func() {
		t.Logf("%d operations, outcomes: %v", len(s.ops), s.outcomes)
		if s.outcomes["old"] == 0 || s.outcomes["committed"] == 0 || s.outcomes["new"] == 0 {
			t.Error("the sweep has missed an outcome")
		}
	})
	return s
}

func (s *sweep) on(disk *vfs.CrashFS) (Dir, *vfs.CrashFS) {
	d := s.start
	d.FS = disk
	return d, disk
}

// interrupted migrates a copy of a disk, and returns it after the hook has disturbed that.
func (s *sweep) interrupted(from vfs.FS, hook vfs.Hook) (*vfs.CrashFS, error) {
	d, disk := s.on(from.(*vfs.CrashFS).KillClone())
	disk.SetHook(hook)
	err := d.run()
	disk.SetHook(nil)
	return disk, err
}

// requireSafe checks that the old release finds all its files unchanged, or can't start, or that the migration is
// complete. Temporary files and the trash don't count, because a start ignores or deletes them.
func (s *sweep) requireSafe(what string, disk *vfs.CrashFS) {
	s.t.Helper()
	d, _ := s.on(disk)
	files := treeOf(s.t, d)
	_, keptOut := files["store/trash"]
	files = files.without(vfs.TempSuffix, "store/trash")
	switch {
	case keptOut:
		s.outcomes["committed"]++
	case len(files.difference(s.old.without("store/trash"))) == 0:
		s.outcomes["old"]++
	case len(files.difference(s.fresh)) == 0:
		s.outcomes["new"]++
	default:
		s.t.Fatalf("%s: the directory has neither format: these files are not migrated: %v", what, files.difference(s.fresh))
	}
}

// requireCompleted checks that the next start completes the migration, and that a power cut after it undoes nothing.
func (s *sweep) requireCompleted(what string, disk *vfs.CrashFS) {
	s.t.Helper()
	d, _ := s.on(disk)
	if err := d.run(); err != nil {
		s.t.Fatalf("%s: the next start: %v", what, err)
	}
	must(s.t, disk.SyncDir("/data/store")) // as the store does when it opens
	d, _ = s.on(disk.CrashClone(rand.New(rand.NewPCG(0, 0)), vfs.KeepNone()))
	if names := treeOf(s.t, d).difference(s.fresh); len(names) > 0 {
		s.t.Fatalf("%s: after the next start, these files differ from those of a migration without faults: %v", what, names)
	}
}

func TestMigrate_PowerCutAtEveryOperation(t *testing.T) {
	s := newSweep(t)
	for _, op := range s.ops {
		disk, err := s.interrupted(s.start.FS, vfs.Fail(vfs.At(op.N), vfs.ErrPowerCut))
		if err == nil {
			t.Fatalf("the migration has survived a power cut at %s", op)
		}
		rng := rand.New(rand.NewPCG(op.N, 1))
		for _, policy := range []vfs.Policy{vfs.KeepNone(), vfs.KeepAll(), vfs.Torn(), vfs.AnyPolicy(rng)} {
			what, after := fmt.Sprintf("power cut at %s with %+v", op, policy), disk.CrashClone(rng, policy)
			s.requireSafe(what, after)
			s.requireCompleted(what, after)
		}
	}
}

// A killed process leaves changes that the next one sees, but that are not durable. After each kill, a power cut hits
// the next start at each of its operations. If that starts from scratch, one random operation is enough.
func TestMigrate_KillAndThenPowerCutAtEveryOperation(t *testing.T) {
	s := newSweep(t)
	for _, op := range s.ops {
		d, disk := s.on(s.start.FS.(*vfs.CrashFS).KillClone())
		var killed *vfs.CrashFS
		disk.SetHook(func(now vfs.Op) error {
			if now.N == op.N {
				killed = disk.KillClone()
			}
			return nil
		})
		must(t, d.run())
		d, _ = s.on(killed)
		rng := rand.New(rand.NewPCG(op.N, 2))
		first, last := uint64(1), uint64(len(s.ops))
		if !d.committed() {
			first = 1 + rng.Uint64N(last)
			last = first
		}
		for second := first; second <= last; second++ {
			disk, err := s.interrupted(killed, vfs.Fail(vfs.At(second), vfs.ErrPowerCut))
			what := fmt.Sprintf("kill before %s, then a power cut at operation %d", op, second)
			after := disk.CrashClone(rng, vfs.Torn())
			s.requireSafe(what, after)
			s.requireCompleted(what, after)
			if err == nil {
				break
			}
		}
	}
}

func TestMigrate_FullDiskAtEveryOperation(t *testing.T) {
	s := newSweep(t)
	for _, op := range s.ops {
		for name, hook := range map[string]vfs.Hook{
			"only at": vfs.FailOnce(vfs.At(op.N), syscall.ENOSPC),
			"from":    vfs.Fail(func(now vfs.Op) bool { return now.N >= op.N }, syscall.ENOSPC),
		} {
			what := fmt.Sprintf("no space %s %s", name, op)
			disk, err := s.interrupted(s.start.FS, hook)
			if !errors.Is(err, syscall.ENOSPC) {
				t.Fatalf("%s: got %v", what, err)
			}
			d, _ := s.on(disk)
			if strings.Contains(err.Error(), "can still open it") && d.committed() {
				t.Fatalf("%s: the migration is committed, but the error is %v", what, err)
			}
			s.requireSafe(what, disk)
			s.requireSafe(what+", then a power cut", disk.CrashClone(rand.New(rand.NewPCG(op.N, 3)), vfs.Torn()))
			s.requireCompleted(what, disk)
		}
	}
}

// The old release runs after an attempt that was not committed. The files of that attempt are out of date then, even
// if the next attempt writes no new version of them.
func TestMigrate_IgnoresTheFilesOfAnEarlierAttempt(t *testing.T) {
	files := smallTree(t)
	disk := vfs.NewCrashFS(1)
	d := files.in(t, disk, "/data")
	disk.SetHook(vfs.Fail(vfs.On(vfs.OpCreate, "trash.tmp"), syscall.EIO))
	if err := d.run(); !errors.Is(err, syscall.EIO) {
		t.Fatalf("got %v, expected the injected error", err)
	}
	disk.SetHook(nil)
	must(t, disk.Remove("/data/raft/raft.db"))
	must(t, d.run())
	for name := range treeOf(t, d) {
		if strings.Contains(name, "raft.db") {
			t.Errorf("%s exists", name)
		}
	}
}
