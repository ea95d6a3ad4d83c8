package storage

import (
	"bytes"
	"context"
	"errors"
	"io"
	"syscall"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/journal"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

// A failed sync ends the epoch. Waiters get the error, the unsynced data is not acknowledged, and the file is never
// synced again. Reopen copies the durable part to a new file (E10). No offset is assigned twice in one epoch.
func TestLog_FailedSync(t *testing.T) {
	for _, mode := range []vfs.SyncFailure{vfs.KeepCache, vfs.DropCache} {
		fsys := vfs.NewCrashFS(1)
		fsys.SetSyncFailure(mode)
		_, l := newLogOn(t, fsys)
		mustLead(t, l, 1, plainBatch(2, 100, 1))
		mustFlush(t, l)
		durable := mustRead(t, l, 0, 2)
		reported := make(chan error, 4)
		l.OnDurable(func(end vtop.Offset, err error) {
			if end != 2 {
				t.Errorf("reported end %d, want 2", end)
			}
			reported <- err
		})
		eio := errors.New("input/output error")
		fsys.SetHook(vfs.FailOnce(vfs.On(vfs.OpSyncData, "*.log"), eio))
		mustLead(t, l, 1, plainBatch(2, 100, 2))
		wantErr(t, <-reported, vtop.ErrStorage)
		wantErr(t, l.Flush(context.Background()), vtop.ErrStorage)
		_, _, err := l.AppendLead(1, plainBatch(1, 10, 3))
		wantErr(t, err, vtop.ErrStorage)
		if got := mustRead(t, l, 0, 2); !bytes.Equal(got, durable) {
			t.Fatal("the failed log does not serve its durable records")
		}
		if got, _, _, err := l.Read(2, 100, 10, nil); err != nil || len(got) != 0 {
			t.Fatalf("%d bytes that are not durable are served: %v", len(got), err)
		}
		var rec vfs.Recorder
		fsys.SetHook(rec.Hook)
		ok(t, l.Reopen())
		for _, op := range rec.Take() {
			if op.Kind == vfs.OpRename && op.To == l.path(0, layout.Log) {
				break // from here on, the name refers to the new file
			}
			if op.Kind.IsSync() && op.Kind != vfs.OpSyncDir && op.Name == l.path(0, layout.Log) && op.N > 0 {
				t.Fatalf("the file whose sync failed is synced again: %s", op)
			}
		}
		checkLog(t, l)
		if l.End() != 2 || l.Durable() != 2 {
			t.Fatalf("end %d durable %d after reopening, want 2", l.End(), l.Durable())
		}
		_, _, err = l.AppendLead(1, plainBatch(1, 10, 3))
		wantErr(t, err, vtop.ErrStorage)
		b := plainBatch(1, 10, 4)
		l.OnDurable(nil) // the next flush may finish before the test waits for it
		mustLead(t, l, 2, b)
		mustFlush(t, l)
		clone := fsys.CrashClone(newRand(1), vfs.KeepNone())
		l = openStore(t, clone).Get(testRange(0))
		ok(t, l.Err())
		if got := mustRead(t, l, 0, 3); !bytes.Equal(got, append(bytes.Clone(durable), b...)) {
			t.Fatal("the log differs after a power cut")
		}
	}
}

// A full disk ends the epoch with a retriable error. Reads and retention keep working, and the log recovers without a
// restart (E9).
func TestLog_DiskFull(t *testing.T) {
	fsys, s, l := newDiskLog(t)
	leadSequence(t, l, 50)
	mustFlush(t, l)
	closedEnd := l.Closed()[0].End
	root, _, err := l.Root(0)
	ok(t, err)
	room := 100
	fsys.SetHook(func(op vfs.Op) error {
		if !matchLog(op) || op.Kind != vfs.OpWrite {
			return nil
		}
		defer func() { room = 0 }()
		return &vfs.ShortWrite{N: room, Err: syscall.ENOSPC}
	})
	mustLead(t, l, 1, plainBatch(1, 300, 1))
	wantErr(t, l.Flush(context.Background()), syscall.ENOSPC)
	wantErr(t, l.Flush(context.Background()), vtop.ErrStorage)
	mustRead(t, l, 0, 50)
	ok(t, l.Seal(0, root))
	ok(t, l.SetLogStart(closedEnd))
	if first := l.Segments()[0].Base; first == 0 {
		t.Fatal("retention does not work on a full disk")
	}
	ok(t, l.Reopen())
	fsys.SetHook(nil)
	mustLead(t, l, 2, producerBatch(1, 0, 50, 1))
	mustFlush(t, l)
	checkLog(t, l)
	// Case: below the reserve, appends are rejected but promises still work.
	fsys.SetCapacity(1 << 20)
	ok(t, s.Tick())
	_, _, err = l.AppendLead(2, plainBatch(1, 10, 2))
	wantErr(t, err, vtop.ErrNoSpace)
	_, err = l.AppendFollow(2, vtop.FenceFollow, l.tailBase(), stamped(plainBatch(1, 10, 2), l.End(), 2))
	wantErr(t, err, vtop.ErrNoSpace)
	// Case: FollowIntoReserve opens half of the reserve, and only to a follower.
	l.FollowIntoReserve(true)
	_, reserve := s.Space()
	for _, free := range []uint64{reserve / 4, reserve * 3 / 4} {
		s.space.free.Store(free)
		_, _, err = l.AppendLead(2, plainBatch(1, 10, 2))
		wantErr(t, err, vtop.ErrNoSpace)
		_, err = l.AppendFollow(2, vtop.FenceFollow, l.tailBase(), stamped(plainBatch(1, 10, 2), l.End(), 2))
		if (err == nil) != (free > reserve/2) {
			t.Fatalf("AppendFollow with %d bytes free and a reserve of %d: %v", free, reserve, err)
		}
	}
	ok(t, s.Promise([]Promise{{l.Range(), 1, 3}})[0])
	fsys.SetCapacity(1 << 30)
	ok(t, s.Probe(context.Background()))
	mustLead(t, l, 3, plainBatch(1, 10, 2))
}

func matchLog(op vfs.Op) bool { return vfs.On(vfs.OpWrite, "*.log")(op) }

func (l *Log) tailBase() vtop.Offset {
	segs := l.Segments()
	return segs[len(segs)-1].Base
}

// A hung file blocks neither other ranges nor lease changes of its own range (I4). Appends to it succeed until its
// buffer is full, and are then rejected immediately (I13).
func TestLog_HungFileBlocksNothingElse(t *testing.T) {
	fsys := vfs.NewCrashFS(1)
	fence := &testFence{}
	s := openStore(t, fsys, func(o *Options) { o.Fence, o.LogBufferBytes = fence, 10_000 })
	a, err := s.Create(testRange(0), 1, 0)
	ok(t, err)
	b, err := s.Create(testRange(1), 2, 0)
	ok(t, err)
	gate := vfs.NewGate(func(op vfs.Op) bool {
		return op.Kind == vfs.OpSyncData && op.Name == a.path(0, layout.Log)
	})
	fsys.SetHook(gate.Hook)
	defer gate.Open()
	mustLead(t, a, 1, plainBatch(1, 100, 0))
	<-gate.Arrived()
	refused := 0
	for i := range 100 {
		_, _, err := a.AppendLead(1, plainBatch(1, 200, uint64(i)))
		if errors.Is(err, vtop.ErrOverloaded) {
			refused++
			continue
		}
		ok(t, err)
		mustRead(t, a, 0, a.End())
	}
	if refused == 0 || refused == 100 {
		t.Fatalf("%d of 100 appends refused with a buffer of 10 000 bytes", refused)
	}
	for e := vtop.Epoch(1); e < 20; e++ { // both leases keep changing
		fence.set(a.Range(), e)
		fence.set(b.Range(), e)
		mustLead(t, b, e, plainBatch(1, 200, 1))
		mustFlush(t, b)
		ok(t, s.Promise([]Promise{{b.Range(), 2, e}, {a.Range(), 1, e}})[0])
		ok(t, s.Tick())
	}
	// Case: operations that wait for the hung log can be cancelled.
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	wantErr(t, a.Flush(ctx), context.Canceled)
	fence.set(a.Range(), 30)
	_, err = a.Reconcile(ctx, 30, vtop.EpochTable{{Epoch: 30, Start: 0}}, 0)
	wantErr(t, err, context.Canceled)
	gate.Open()
	mustFlush(t, a)
	checkLog(t, a)
}

// noLock simulates a killed process: all its writes are visible, synced or not, and its lock is released.
type noLock struct{ vfs.FS }

type nopCloser struct{}

func (nopCloser) Close() error { return nil }

func (noLock) Lock(string) (io.Closer, error) { return nopCloser{}, nil }

// After a process dies, its writes may exist only in the page cache. Recovery must sync them before reporting them as
// durable (I1).
func TestLog_RecoverySyncsWhatItReads(t *testing.T) {
	fsys := vfs.NewCrashFS(1)
	s := openStore(t, noLock{fsys})
	l, err := s.Create(testRange(0), 1, 0)
	ok(t, err)
	gate := vfs.NewGate(vfs.On(vfs.OpSyncData, "*.log"))
	fsys.SetHook(gate.Hook)
	defer gate.Open()
	mustLead(t, l, 1, plainBatch(3, 100, 0))
	<-gate.Arrived()
	fsys.SetHook(nil)
	second := openStore(t, noLock{fsys}).Get(testRange(0))
	if second.Durable() != 3 {
		t.Fatalf("durable %d, want 3", second.Durable())
	}
	third := openStore(t, fsys.CrashClone(newRand(1), vfs.KeepNone())).Get(testRange(0))
	ok(t, third.Err())
	if third.End() != 3 {
		t.Fatalf("end %d after a power cut, durable was reported up to 3", third.End())
	}
}

// After a failed sync, the journal is replaced by a new file that contains all promises (I6, E10).
func TestStore_FailedJournal(t *testing.T) {
	fsys := vfs.NewCrashFS(1)
	s, _ := newLogOn(t, fsys)
	promise := func(e vtop.Epoch) error { return s.Promise([]Promise{{testRange(0), 1, e}})[0] }
	ok(t, promise(3))
	fsys.SetHook(vfs.FailOnce(vfs.On(vfs.OpSyncData, journal.FileName), errors.New("input/output error")))
	wantErr(t, promise(4), vtop.ErrStorage)
	ok(t, promise(4))
	clone := fsys.CrashClone(newRand(1), vfs.KeepNone())
	if got := openStore(t, clone).Get(testRange(0)).Promised(); got != 4 {
		t.Fatalf("promise is %d after a power cut, want 4", got)
	}
	// Case: if the new file fails too, promises are rejected until the disk works again.
	fsys.SetHook(vfs.Fail(func(op vfs.Op) bool { return op.Kind.IsSync() }, errors.New("input/output error")))
	wantErr(t, promise(5), vtop.ErrStorage)
	wantErr(t, promise(6), vtop.ErrStorage)
	fsys.SetHook(nil)
	wantErr(t, promise(5), vtop.ErrFenced)
	ok(t, promise(6))
}

// Disk errors at startup put the replica in StateFailed, and Reopen recovers it.
func TestLog_UnreadableAtOpen(t *testing.T) {
	fsys, s, l := newDiskLog(t)
	mustLead(t, l, 1, plainBatch(3, 100, 0))
	mustFlush(t, l)
	ok(t, s.Close())
	fsys.SetHook(vfs.Fail(vfs.On(vfs.OpOpen, "*.log"), syscall.EIO))
	_, l = openLog(t, fsys)
	wantErr(t, l.Err(), vtop.ErrStorage)
	_, _, err := l.AppendLead(2, plainBatch(1, 10, 2))
	wantErr(t, err, vtop.ErrStorage)
	if err := l.Reopen(); err == nil {
		t.Fatal("reopened a log that cannot be read")
	}
	fsys.SetHook(nil)
	ok(t, l.Reopen())
	checkLog(t, l)
	if l.End() != 3 {
		t.Fatalf("end %d, want 3", l.End())
	}
}

// On a hung disk, Probe returns when its context ends and uses only one goroutine. It works again once the disk
// responds.
func TestStore_Probe(t *testing.T) {
	fsys, s := newDiskStore(t, 1)
	ok(t, s.Probe(context.Background()))
	gate := vfs.NewGate(vfs.On(vfs.OpSync, layout.ProbeFile))
	fsys.SetHook(gate.Hook)
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	for range 10 {
		wantErr(t, s.Probe(ctx), context.Canceled)
	}
	<-gate.Arrived()
	gate.Open()
	ok(t, s.Probe(context.Background()))
	fsys.SetHook(vfs.Fail(vfs.On(vfs.OpSync, layout.ProbeFile), syscall.EIO))
	wantErr(t, s.Probe(context.Background()), vtop.ErrStorage)
}

// A disk without room for the test write is full. Status must not call it failing.
func TestStore_ProbeOfAFullDisk(t *testing.T) {
	fsys, s := newDiskStore(t, 1)
	for _, op := range []vfs.OpKind{vfs.OpCreate, vfs.OpWrite, vfs.OpSync} {
		fsys.SetHook(vfs.Fail(vfs.On(op, layout.ProbeFile), syscall.ENOSPC))
		fsys.SetCapacity(1 << 20)
		wantErr(t, s.Probe(context.Background()), vtop.ErrNoSpace)
		fsys.SetCapacity(1 << 40)
		if err := s.Probe(context.Background()); err == nil || errors.Is(err, vtop.ErrNoSpace) {
			t.Errorf("got %v from a disk that reports free space and has none, want a failure", err)
		}
	}
}

// A temporary error while the replica id is read must not cost the replica.
func TestLog_ReplicaFileUnreadableAtOpen(t *testing.T) {
	fsys, s, l := newDiskLog(t)
	mustLead(t, l, 1, plainBatch(3, 100, 0))
	ok(t, s.Close())
	fsys.SetHook(vfs.Fail(vfs.On(vfs.OpOpen, "replica"), syscall.EMFILE))
	l = openStore(t, fsys).Get(testRange(0))
	wantErr(t, l.Err(), vtop.ErrStorage)
	fsys.SetHook(nil)
	ok(t, l.Reopen())
	if l.ReplicaID() != 1 || l.End() != 3 {
		t.Fatalf("replica %d ends at %d, want replica 1 and offset 3", l.ReplicaID(), l.End())
	}
}
