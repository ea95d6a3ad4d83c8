package storage

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

// A lost replica stays lost through disk errors and Reopen (I10).
func TestDamage_LostStaysLost(t *testing.T) {
	fsys, _, l := newDiskLog(t)
	mustLead(t, l, 1, plainBatch(1, 50, 1))
	mustFlush(t, l)
	gate := vfs.NewGate(vfs.On(vfs.OpSyncData, "*.log"))
	fsys.SetHook(vfs.Chain(gate.Hook, vfs.Fail(vfs.On(vfs.OpSyncData, "*.log"), vfs.ErrLocked)))
	mustLead(t, l, 1, plainBatch(1, 50, 2))
	<-gate.Arrived()
	ok(t, l.Lose("restored from a copy"))
	gate.Open()
	ok(t, l.exclusive.begin(context.Background()))
	l.exclusive.end()
	fsys.SetHook(nil)
	wantErr(t, l.Err(), vtop.ErrReplicaLost)
	wantErr(t, l.Reopen(), vtop.ErrReplicaLost)
	wantErr(t, l.Err(), vtop.ErrReplicaLost)
}

// Creating or removing a replica can be retried after a disk error.
func TestStore_CreateAndRemoveAgain(t *testing.T) {
	fsys, s := newDiskStore(t, 1)
	refuse := func() {
		fsys.SetHook(vfs.FailOnce(vfs.On(vfs.OpSyncDir, layout.RangesDir), vfs.ErrLocked))
	}
	refuse()
	_, err := s.Create(testRange(0), 1, 0)
	wantErr(t, err, vtop.ErrStorage)
	l, err := s.Create(testRange(0), 1, 0)
	ok(t, err)
	mustLead(t, l, 1, plainBatch(1, 50, 1))
	mustFlush(t, l)
	refuse()
	wantErr(t, s.SetAside(testRange(0), "test"), vtop.ErrStorage)
	ok(t, s.SetAside(testRange(0), "test"))
	refuse()
	_, err = s.Create(testRange(0), 2, 0)
	wantErr(t, err, vtop.ErrStorage)
	_, err = s.Create(testRange(0), 2, 0)
	ok(t, err)
	refuse()
	wantErr(t, s.Delete(testRange(0)), vtop.ErrStorage)
	ok(t, s.Delete(testRange(0)))
	ok(t, s.Close())
	if infos := openStore(t, fsys).List(); len(infos) != 0 {
		t.Fatalf("%+v", infos)
	}
}

// Unknown directories are set aside, never deleted (E4). Only an explicit Delete removes data.
func TestStore_SetsAsideAndDeletes(t *testing.T) {
	fsys, s, l := newDiskLog(t)
	mustLead(t, l, 1, plainBatch(1, 10, 1))
	ok(t, s.Promise([]Promise{{testRange(0), 1, 3}})[0])
	ok(t, s.Close())
	ok(t, fsys.MkdirAll(filepath.Join(testDir, layout.RangesDir, "lost+found")))
	s = openStore(t, fsys)
	aside := func() string {
		names, _ := fsys.ReadDir(filepath.Join(testDir, layout.AsideDir))
		return fmt.Sprint(names)
	}
	if got := aside(); got != "[lost+found.1 lost+found.1.why]" {
		t.Fatalf("aside: %s", got)
	}
	if _, err := s.Create(testRange(0), 2, 0); err == nil {
		t.Fatal("Create replaced an existing replica")
	}
	ok(t, s.SetAside(testRange(0), "replaced"))
	if got := aside(); !strings.Contains(got, layout.DirName(testRange(0))+".1") {
		t.Fatalf("aside: %s", got)
	}
	l, err := s.Create(testRange(0), 2, 0)
	ok(t, err)
	if l.Promised() != 0 || len(s.List()) != 1 {
		t.Fatalf("promise %d, replicas %+v", l.Promised(), s.List())
	}
	ok(t, s.Delete(testRange(0)))
	ok(t, s.Delete(testRange(0)))
	_, _, err = l.AppendLead(1, plainBatch(1, 10, 1))
	wantErr(t, err, vtop.ErrClosed)
	if len(s.List()) != 0 || s.Get(testRange(0)) != nil {
		t.Fatalf("replicas %+v", s.List())
	}
}

// The storage id and cluster id are set once, the incarnation only increases (I5), and only one process can open the
// store.
func TestStore_Identity(t *testing.T) {
	fsys, s := newDiskStore(t, 1)
	id := s.Identity()
	if id.Storage.IsZero() || id.Incarnation != 1 {
		t.Fatalf("%+v", id)
	}
	_, err := tryOpen(fsys)
	wantErr(t, err, vfs.ErrLocked)
	ok(t, s.SetCluster(vtop.UUID{9}))
	ok(t, s.SetCluster(vtop.UUID{9}))
	if err := s.SetCluster(vtop.UUID{8}); err == nil {
		t.Fatal("a different cluster id was accepted")
	}
	ok(t, s.SetIncarnation(10))
	if err := s.SetIncarnation(9); err == nil {
		t.Fatal("the incarnation went down")
	}
	ok(t, s.Close())
	again := openStore(t, fsys).Identity()
	if again.Storage != id.Storage || again.Incarnation != 11 || again.Cluster != (vtop.UUID{9}) {
		t.Fatalf("%+v after %+v", again, id)
	}
}

// A wiped replica is reported as lost after the next start, and cannot be recreated with the same id.
func TestWipe_ReplicaIsLostAfterRestart(t *testing.T) {
	fsys, s, l := newDiskLog(t)
	mustLead(t, l, 1, plainBatch(1, 50, 1))
	mustFlush(t, l)
	r := l.Range()
	ok(t, s.Wipe(r))
	_ = s.Close() // errors don't matter: a real drill ends the process

	s = openStore(t, fsys)
	if got := s.Get(r); got != nil && got.Err() == nil {
		t.Fatalf("the wiped replica is still usable: %+v", got.Info())
	}
	_, err := s.Create(r, l.ReplicaID(), 0)
	wantErr(t, err, vtop.ErrReplicaLost)
	wantErr(t, s.Wipe(testRange(7)), vtop.ErrUnknownRange)
}

// Release 0.1 must never see the new identity without the file that keeps it out.
func TestSetLevel_SurvivesAFaultAtEveryStep(t *testing.T) {
	for step, done := 0, false; !done; step++ {
		fsys, _ := stoppedLog(t)
		s := openStore(t, fsys)
		calls := 0
		fsys.SetHook(func(vfs.Op) error {
			if calls++; calls > step {
				return syscall.EIO
			}
			return nil
		})
		done = s.SetLevel(feature.Max) == nil
		fsys.SetHook(nil)
		powerCut := fsys.CrashClone(newRand(uint64(step)), vfs.Policy{Names: 0.5})
		for _, disk := range []*vfs.CrashFS{fsys.KillClone(), powerCut, fsys} {
			next := s
			if disk != fsys {
				next = openStore(t, disk)
			}
			if next.Identity().Level > 0 && trashOf(disk, testDir) != layout.DeletedDir {
				t.Fatalf("step %d: the level is recorded, and trash is a directory", step)
			}
			ok(t, next.SetLevel(feature.Max))
			if end := next.Get(testRange(0)).End(); end != 120 || trashOf(disk, testDir) != layout.DeletedDir {
				t.Fatalf("step %d: the log ends at %d, and the trash is %s", step, end, trashOf(disk, testDir))
			}
			ok(t, next.Delete(testRange(0)))
		}
	}
}
