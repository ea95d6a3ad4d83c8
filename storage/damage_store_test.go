package storage

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

// A lost replica stays lost through disk errors and Reopen (I10).
func TestDamage_LostStaysLost(t *testing.T) {
	fsys := vfs.NewCrashFS(1)
	_, l := newLogOn(t, fsys)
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
	fsys := vfs.NewCrashFS(1)
	s := openStore(t, fsys)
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
	fsys := vfs.NewCrashFS(1)
	s, l := newLogOn(t, fsys)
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
	fsys := vfs.NewCrashFS(1)
	s := openStore(t, fsys)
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
