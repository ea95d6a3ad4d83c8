package storage

import (
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/journal"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

func lazily(o *Options) { o.OpenLazily = true }

// A replica that is not open yet is never taken for missing, empty or lost (I10, I12).
func TestOpenLazily_UnopenedReplica(t *testing.T) {
	r := testRange(0)
	for name, holds := range map[string]func(s *Store) bool{
		"Has finds it":             func(s *Store) bool { return s.Has(r) && !s.Has(testRange(1)) },
		"Get recovers it":          func(s *Store) bool { return s.Get(r).End() == 120 },
		"it can promise":           func(s *Store) bool { return s.Promise([]Promise{{r, 1, 5}})[0] == nil },
		"Create returns it":        func(s *Store) bool { l, err := s.Create(r, 1, 0); return err == nil && l.End() == 120 },
		"Create cannot replace it": func(s *Store) bool { _, err := s.Create(r, 2, 0); return err != nil },
		"Adopt cannot replace it":  func(s *Store) bool { _, err := s.Adopt(r, 2, Adoption{}); return err != nil },
		"Delete removes it":        func(s *Store) bool { return s.Delete(r) == nil && len(s.List()) == 0 },
		"Close closes it":          func(s *Store) bool { return s.Close() == nil && s.Get(r).Err() != nil },
		"it keeps its mark": func(s *Store) bool {
			return s.Tick() == nil && s.journal.Get(journal.Key{Range: r, ReplicaID: 1}).Mark == 120
		},
	} {
		t.Run(name, func(t *testing.T) {
			fsys, _ := stoppedLog(t)
			s := openStore(t, fsys, lazily)
			if list := s.List(); len(list) != 1 || list[0].State != StateOpening || list[0].End != -1 {
				t.Fatalf("got %+v, want one replica that is opening", list)
			}
			if !holds(s) {
				t.Fatalf("replicas: %+v", s.List())
			}
		})
	}
}

func TestOpenLazily_DamagedJournalLosesUnopenedReplicas(t *testing.T) {
	fsys, _ := stoppedLog(t)
	edit(t, fsys, filepath.Join(testDir, journal.FileName), flip(20))
	openStore(t, fsys, lazily)
	wantErr(t, openStore(t, fsys.KillClone(), lazily).Get(testRange(0)).Err(), vtop.ErrReplicaLost)
}

// The last replica serves while the disk hangs for all others, and concurrent callers get the same log.
func TestOpenLazily_GetDoesNotWaitForOtherReplicas(t *testing.T) {
	const last = 2 * openParallel
	fsys, s := newDiskStore(t, 1)
	ok(t, s.CreateAll(newReplicas(last+1)))
	ok(t, s.Close())
	resume := make(chan struct{})
	fsys.SetHook(func(op vfs.Op) error {
		if strings.HasSuffix(op.Name, layout.ReplicaFile) && !strings.Contains(op.Name, layout.DirName(testRange(last))) {
			<-resume
		}
		return nil
	})
	s = openStore(t, fsys, lazily, func(o *Options) { o.TickInterval = time.Millisecond })
	var callers sync.WaitGroup
	var first [2]*Log
	for i := range first {
		callers.Go(func() { first[i] = s.Get(testRange(0)) })
	}
	mustLead(t, s.Get(testRange(last)), 1, plainBatch(1, 10, 1))
	mustFlush(t, s.Get(testRange(last)))
	close(resume)
	if callers.Wait(); first[0] != first[1] || first[0] != s.Get(testRange(0)) {
		t.Fatal("one replica was opened twice")
	}
}

func TestOpenLazily_FindsDamageInTheBackground(t *testing.T) {
	fsys, l := stoppedLog(t)
	edit(t, fsys, l.segs[2].path, flip(70))
	found := make(chan Damage, 1)
	openStore(t, fsys, lazily, func(o *Options) { o.TickInterval, o.OnDamage = time.Hour, func(d Damage) { found <- d } })
	select {
	case <-found:
	case <-time.After(time.Minute):
		t.Fatal("I10: the damage was not found")
	}
}

// A start may skip its syncs only if the previous process knew that every replica was synced.
func TestStopMark_NotAfterAnUnsyncedChange(t *testing.T) {
	failing := func(kind vfs.OpKind) vfs.Hook {
		return vfs.Fail(func(op vfs.Op) bool { return op.Kind == kind }, syscall.EIO)
	}
	for name, run := range map[string]func(*testing.T, *vfs.CrashFS, *Log) *vfs.CrashFS{
		"killed": func(_ *testing.T, fsys *vfs.CrashFS, _ *Log) *vfs.CrashFS { return fsys.KillClone() },
		"killed, then stopped before the replica was opened": func(t *testing.T, fsys *vfs.CrashFS, _ *Log) *vfs.CrashFS {
			fsys = fsys.KillClone()
			ok(t, openStore(t, fsys, lazily).Close())
			return fsys
		},
		"a truncation was not synced": func(t *testing.T, fsys *vfs.CrashFS, l *Log) *vfs.CrashFS {
			fsys.SetHook(failing(vfs.OpSync))
			_, err := l.Reconcile(bg, 3, vtop.EpochTable{{Epoch: 1}, {Epoch: 3, Start: 10}}, 0)
			wantErr(t, err, vtop.ErrStorage)
			return fsys
		},
		"a directory was not synced": func(t *testing.T, fsys *vfs.CrashFS, l *Log) *vfs.CrashFS {
			fsys.SetHook(failing(vfs.OpSyncDir))
			wantErr(t, l.SetLogStart(60), vtop.ErrStorage)
			return fsys
		},
	} {
		t.Run(name, func(t *testing.T) {
			fsys, _ := stoppedLog(t)
			s := openStore(t, fsys)
			fsys = run(t, fsys, s.Get(testRange(0)))
			fsys.SetHook(nil)
			ok(t, s.Close())
			cost := countReplicaIO(fsys)
			if openStore(t, fsys); cost.syncs.Load() < 2 {
				t.Fatalf("got %d syncs, want those of the directory and the tail", cost.syncs.Load())
			}
		})
	}
}

func newReplicas(n int) (out []NewReplica) {
	for i := range n {
		out = append(out, NewReplica{testRange(i), vtop.ReplicaID(i + 1)})
	}
	return out
}
