package storage

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

// I10: removing, replacing or truncating files of an open replica makes it lost. The next check reports that once, and
// the state survives a restart.
func TestNames_RemovedUnderALiveLog(t *testing.T) {
	tail := func(l *Log) string { return l.path(l.tailBase(), layout.Log) }
	cases := map[string]struct {
		remove func(t *testing.T, fsys vfs.FS, l *Log)
		reason string
	}{
		"directory": {func(t *testing.T, fsys vfs.FS, l *Log) { ok(t, fsys.RemoveAll(l.dir)) }, "its directory"},
		"identity": {func(t *testing.T, fsys vfs.FS, l *Log) { ok(t, fsys.Remove(filepath.Join(l.dir, layout.ReplicaFile))) },
			"replica is gone"},
		"tail": {func(t *testing.T, fsys vfs.FS, l *Log) { ok(t, fsys.Remove(tail(l))) }, "its file is missing"},
		"closed": {func(t *testing.T, fsys vfs.FS, l *Log) { ok(t, fsys.Remove(l.path(l.Closed()[0].Base, layout.Log))) },
			"its file is missing"},
		"short tail": {func(t *testing.T, fsys vfs.FS, l *Log) { cutInPlace(t, fsys, tail(l)) }, "was truncated"},
		"short tail, written again": {func(t *testing.T, fsys vfs.FS, l *Log) {
			cutInPlace(t, fsys, tail(l))
			mustLead(t, l, 1, plainBatch(1, 10, 1))
			mustFlush(t, l)
			ok(t, (&scrubber{ctx: bg, log: l}).awaitJournaled(l.End()))
		}, "was truncated"},
		"short closed": {func(t *testing.T, fsys vfs.FS, l *Log) {
			cutInPlace(t, fsys, l.path(l.Closed()[0].Base, layout.Log))
		}, "was truncated"},
		"other tail":  {replaceFile(tail), "another file"},
		"other owner": {otherOwner, "now belongs to replica 99"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			fsys := vfs.NewCrashFS(1)
			var reported []Damage
			s, l := newLogOn(t, fsys, func(o *Options) { o.OnDamage = func(d Damage) { reported = append(reported, d) } })
			leadSequence(t, l, 50)
			mustFlush(t, l)
			ok(t, l.CheckNames())
			c.remove(t, fsys, l)
			wantErr(t, l.CheckNames(), vtop.ErrReplicaLost)
			ok(t, l.CheckNames()) // reported only once
			wantErr(t, l.Err(), vtop.ErrReplicaLost)
			if _, _, err := l.AppendLead(1, plainBatch(1, 10, 1)); err == nil {
				t.Fatal("a lost replica accepted a batch")
			}
			if len(reported) != 1 || reported[0].Hole || !strings.Contains(l.Info().Reason, c.reason) {
				t.Fatalf("reported %+v, %s", reported, l.Info().Reason)
			}
			again := openStore(t, fsys.CrashClone(newRand(1), vfs.KeepAll()))
			if infos := again.List(); len(infos) != 1 || infos[0].State != StateLost && infos[0].ReplicaID == l.ReplicaID() {
				t.Fatalf("after a restart: %+v", infos)
			}
			ok(t, s.SetAside(l.Range(), "its successor comes"))
			_, err := s.Create(l.Range(), 100, 0)
			ok(t, err)
		})
	}
}

func replaceFile(name func(*Log) string) func(*testing.T, vfs.FS, *Log) {
	return func(t *testing.T, fsys vfs.FS, l *Log) {
		ok(t, fsys.Remove(name(l)))
		f, err := fsys.CreateNew(name(l))
		ok(t, err)
		ok(t, f.Close())
	}
}

// cutInPlace truncates a file that the log has open.
func cutInPlace(t *testing.T, fsys vfs.FS, name string) {
	f, err := fsys.OpenRW(name)
	ok(t, err)
	ok(t, errors.Join(f.Truncate(10), f.Sync(), f.Close()))
}

func otherOwner(t *testing.T, fsys vfs.FS, l *Log) {
	meta, err := l.readMeta()
	ok(t, err)
	meta.replicaID = 99
	ok(t, vfs.WriteFileAtomic(fsys, filepath.Join(l.dir, layout.ReplicaFile), meta.encode()))
}

// CheckNames must not mark a healthy log as lost because of a closed tail, sealing, retention or a disk error.
func TestNames_HealthyLogs(t *testing.T) {
	ld := newLeader(t, 100)
	ok(t, ld.l.CheckNames())
	_, err := ld.l.CloseTail(ld.l.LastEpoch())
	ok(t, err)
	ok(t, ld.l.CheckNames())
	settle(t, ld.l)
	ok(t, ld.l.SetLogStart(ld.all[1].End))
	ok(t, ld.l.CheckNames())
	ok(t, ld.l.Err())
	fsys, _, l := newDiskLog(t)
	fsys.SetHook(vfs.Fail(vfs.On(vfs.OpWrite, "*.log"), syscall.EIO))
	mustLead(t, l, 1, plainBatch(1, 10, 1))
	wantErr(t, l.Flush(context.Background()), syscall.EIO)
	ok(t, l.CheckNames())
	fsys.SetHook(nil)
	ok(t, l.Reopen())
}

// Reopen marks a replica as lost immediately if its directory is missing. After other disk errors it can be retried.
func TestReopen_DirectoryGoneIsLost(t *testing.T) {
	fsys, _, l := newDiskLog(t)
	mustLead(t, l, 1, plainBatch(1, 10, 1))
	mustFlush(t, l)
	fsys.SetHook(vfs.Fail(vfs.On(vfs.OpWrite, "*.log"), syscall.EIO))
	mustLead(t, l, 1, plainBatch(1, 10, 1))
	wantErr(t, l.Flush(context.Background()), syscall.EIO)
	fsys.SetHook(vfs.Fail(vfs.On(vfs.OpOpen, "*.log"), syscall.EIO))
	wantErr(t, l.Reopen(), vtop.ErrStorage)
	if s := l.Info().State; s != StateFailed {
		t.Fatalf("a disk that fails: %s", s)
	}
	fsys.SetHook(nil)
	ok(t, fsys.RemoveAll(l.dir))
	wantErr(t, l.Reopen(), vtop.ErrReplicaLost)
	wantErr(t, l.Err(), vtop.ErrReplicaLost)
}

// I12: a scrub reports a removed or replaced file as bad, even though its open handle is still readable.
func TestScrub_RemovedOrReplacedFile(t *testing.T) {
	ld := newLeader(t, 330)
	_, err := ld.s.scrubAll(bg, testRange(0), 0, ld.want) // opens the files
	ok(t, err)
	ok(t, ld.fs.Remove(ld.l.path(ld.all[1].Base, layout.Log)))
	replaceFile(func(l *Log) string { return l.path(ld.all[2].Base, layout.Log) })(t, ld.fs, ld.l)
	verdicts, err := ld.s.scrubAll(bg, testRange(0), 0, ld.want)
	ok(t, err)
	for i, v := range verdicts {
		bad := i == 1 || i == 2
		if (v.Health == HealthBad) != bad {
			t.Errorf("segment %d: %s, %s", v.Segment.Base, v.Health, v.Reason)
		}
	}
	if holes := ld.l.Holes(); len(holes) != 2 || !strings.Contains(holes[0].Hole, "missing") {
		t.Errorf("holes %+v", holes)
	}
	ok(t, ld.fs.RemoveAll(ld.l.dir))
	_, err = ld.s.scrubAll(bg, testRange(0), 0, ld.want)
	wantErr(t, err, vtop.ErrReplicaLost)
}
