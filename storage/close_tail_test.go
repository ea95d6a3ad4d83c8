package storage

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/vfs"
)

// CloseTail reports the closed segment's records, and the next append starts a new segment. On an empty tail it
// succeeds and reports no records, also after sealed segments (G6).
func TestCloseTail_ClosesAndRepeats(t *testing.T) {
	fsys, _, l := newDiskLog(t)
	mustLead(t, l, 3, plainBatch(2, 50, 1))
	mustLead(t, l, 3, plainBatch(3, 50, 2))
	got, err := l.CloseTail(3)
	ok(t, err)
	if want := (ClosedTail{Base: 0, End: 5, Records: 5}); got != want {
		t.Fatalf("%+v, want %+v", got, want)
	}
	for range 2 {
		got, err := l.CloseTail(3)
		ok(t, err)
		if want := (ClosedTail{Base: 5, End: 5}); got != want {
			t.Fatalf("again: %+v, want %+v", got, want)
		}
	}
	if base := mustLead(t, l, 3, plainBatch(1, 50, 3)); base != 5 {
		t.Fatalf("offset %d after the close", base)
	}
	settle(t, l)
	checkLog(t, l)
	segs := l.Segments()
	if len(segs) != 2 || segs[0].End != 5 || segs[0].State != SegmentClosed || segs[1].Base != 5 {
		t.Fatalf("%+v", segs)
	}
	mustSeal(t, l, 0)
	got, err = l.CloseTail(3)
	ok(t, err)
	if want := (ClosedTail{Base: 5, End: 6, Records: 1}); got != want {
		t.Fatalf("%+v, want %+v", got, want)
	}
	clone := fsys.CrashClone(newRand(1), vfs.KeepNone())
	ok(t, openStore(t, clone).Get(testRange(0)).Err())
}

// A fenced CloseTail changes nothing in memory, and no file name, size or timestamp on disk (I3).
func TestCloseTail_RefusedChangesNothing(t *testing.T) {
	fsys := vfs.NewCrashFS(1)
	fence := &testFence{}
	s, l := newLogOn(t, fsys, func(o *Options) { o.Fence = fence })
	mustLead(t, l, 3, plainBatch(2, 50, 1))
	mustFlush(t, l)
	before := listing(t, fsys, testDir)
	refuse := func(e vtop.Epoch) {
		t.Helper()
		_, err := l.CloseTail(e)
		wantErr(t, err, vtop.ErrFenced)
		if !errors.Is(l.Flush(context.Background()), nil) || listing(t, fsys, testDir) != before {
			t.Fatalf("I3: a refused close changed the disk:\n%s", listing(t, fsys, testDir))
		}
		if segs := l.Segments(); len(segs) != 1 || segs[0].State != SegmentTail {
			t.Fatalf("I3: a refused close changed the log: %+v", segs)
		}
	}
	fence.set(testRange(0), 4) // another lease is applied
	refuse(3)
	fence.set(testRange(0), 2) // older than the log's records
	refuse(2)
	fence.set(testRange(0), 5)
	ok(t, s.Promise([]Promise{{testRange(0), 1, 6}})[0])
	before = listing(t, fsys, testDir)
	refuse(5) // I6
	fence.set(testRange(0), 6)
	_, err := l.CloseTail(6)
	ok(t, err)
}

// On a range that never had a record, CloseTail fails and says what to do. A range counts as written if retention
// deleted all its records, or if it begins above offset 0.
func TestCloseTail_NeverWritten(t *testing.T) {
	s, l := newLogOn(t, vfs.NewCrashFS(1))
	_, err := l.CloseTail(1)
	wantErr(t, err, ErrNeverWritten)
	if !strings.Contains(err.Error(), "produce to the range") {
		t.Fatalf("%v", err)
	}
	mustLead(t, l, 1, plainBatch(2, 50, 1))
	_, err = l.CloseTail(1)
	ok(t, err)
	settle(t, l)
	mustSeal(t, l, 0)
	ok(t, l.SetLogStart(2))
	got, err := l.CloseTail(1)
	ok(t, err)
	if got != (ClosedTail{Base: 2, End: 2}) {
		t.Fatalf("%+v", got)
	}
	later, err := s.Create(testRange(1), 2, 10)
	ok(t, err)
	_, err = later.CloseTail(1)
	ok(t, err)
}

// A closed segment that is not in the catalogue can still be truncated by the next epoch (I8).
func TestCloseTail_ClosedMayBeCut(t *testing.T) {
	_, l := newLogOn(t, vfs.NewCrashFS(1))
	mustLead(t, l, 1, plainBatch(2, 50, 1))
	mustLead(t, l, 1, plainBatch(2, 50, 2))
	_, err := l.CloseTail(1)
	ok(t, err)
	settle(t, l)
	cut, err := l.Reconcile(context.Background(), 2, vtop.EpochTable{{Epoch: 1, Start: 0}, {Epoch: 2, Start: 2}}, 2)
	ok(t, err)
	if !cut.Done || cut.From != 2 || l.End() != 2 {
		t.Fatalf("%+v, end %d", cut, l.End())
	}
	mustLead(t, l, 2, plainBatch(1, 50, 3))
	mustFlush(t, l)
	checkLog(t, l)
}

// CloseTail is rejected in an epoch that ended with a disk error.
func TestCloseTail_NotUnderAFailedEpoch(t *testing.T) {
	fsys, _, l := newDiskLog(t)
	mustLead(t, l, 1, plainBatch(2, 50, 1))
	mustFlush(t, l)
	fsys.SetHook(vfs.FailOnce(vfs.On(vfs.OpSyncData, "*.log"), errors.New("input/output error")))
	mustLead(t, l, 1, plainBatch(2, 50, 2))
	wantErr(t, l.Flush(context.Background()), vtop.ErrStorage)
	_, err := l.CloseTail(1)
	wantErr(t, err, vtop.ErrStorage)
	ok(t, l.Reopen())
	_, err = l.CloseTail(1)
	wantErr(t, err, vtop.ErrStorage)
	_, err = l.CloseTail(2)
	ok(t, err)
}
