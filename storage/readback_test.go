package storage

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/layout"
)

func TestCheckSealedFiles_FindsMissingAndShortFiles(t *testing.T) {
	ld := newLeader(t, 330)
	settle(t, ld.l)
	l := ld.l
	if checked, holes := l.CheckSealedFiles(); checked < 6 || len(holes) > 0 {
		t.Fatalf("checked %d intact segments, and found the holes %v", checked, holes)
	}
	reports := 0
	ld.s.opt.OnDamage = func(Damage) { reports++ }
	shorten := func(b []byte) []byte { return b[:len(b)-1] }
	ok(t, ld.fs.Remove(l.path(ld.all[0].Base, layout.Log)))
	edit(t, ld.fs, l.path(ld.all[1].Base, layout.Log), shorten)
	ok(t, ld.fs.Remove(l.path(ld.all[2].Base, layout.Manifest)))
	edit(t, ld.fs, l.path(ld.all[3].Base, layout.Manifest), shorten)
	_, holes := l.CheckSealedFiles()
	if want := []vtop.Offset{ld.all[0].Base, ld.all[1].Base, ld.all[2].Base, ld.all[3].Base}; !slices.Equal(holes, want) {
		t.Fatalf("the holes are %v, want %v", holes, want)
	}
	for i, reason := range []string{"file is missing", "bytes, want", "manifest is missing", "manifest cannot be read"} {
		if got := l.Holes()[i].Hole; !strings.Contains(got, reason) {
			t.Errorf("hole %d has the reason %q, want %q", i, got, reason)
		}
	}
	if _, again := l.CheckSealedFiles(); len(again) > 0 || reports != 4 {
		t.Errorf("a second check found %v, after %d reports", again, reports)
	}
	ok(t, readBackAll(ld, unlimited))
	if got := len(l.Holes()); got != 2 {
		t.Errorf("%d holes are left, want the two with damaged records", got)
	}
}

func unlimited(context.Context, int) error { return nil }

func readBackAll(ld *leader, take func(context.Context, int) error) (err error) {
	for at := ld.l.Base(); at < ld.l.End() && err == nil; {
		at, err = ld.l.ReadBack(bg, at, byBase(ld.want), take)
	}
	return err
}

func TestReadBack_FindsDamageInEveryKindOfSegment(t *testing.T) {
	ld := newLeader(t, 330)
	settle(t, ld.l)
	var read, size int64
	ok(t, readBackAll(ld, func(_ context.Context, bytes int) error { read += int64(bytes); return nil }))
	for _, s := range ld.l.segs {
		if size += s.synced; s.state == SegmentSealed {
			size += s.size - s.synced
		}
	}
	if read < size || ld.l.Info().State != StateHealthy {
		t.Fatalf("paced %d of %d bytes, and the log is %+v", read, size, ld.l.Info())
	}

	stop := errors.New("stop")
	wantErr(t, readBackAll(ld, func(context.Context, int) error { return stop }), stop)

	flipInPlace(t, ld.fs, ld.l.path(ld.all[1].Base, layout.Log), -1)
	ok(t, readBackAll(ld, unlimited))
	if holes := ld.l.Holes(); len(holes) != 1 || holes[0].Base != ld.all[1].Base {
		t.Fatalf("the holes are %+v", holes)
	}

	mustLead(t, ld.l, 30, producerBatch(1, 0, 330, 1))
	closed, err := ld.l.CloseTail(30)
	ok(t, err)
	settle(t, ld.l)
	flipInPlace(t, ld.fs, ld.l.path(closed.Base, layout.Log), -1)
	ok(t, readBackAll(ld, unlimited))
	wantErr(t, ld.l.Err(), vtop.ErrReplicaLost)
}

// Small writes are durable in the write journal at first. A check of the file alone would not cover them.
func TestReadBack_CoversJournaledRecords(t *testing.T) {
	l := newJournaled(t, 1).logs[0]
	tail := l.segs.tail()
	if tail.synced == tail.size {
		t.Fatal("no record is only in the write journal")
	}
	end, err := l.ReadBack(bg, 0, func(SegmentInfo) (_ [32]byte, _ bool) { return }, unlimited)
	if ok(t, err); end != l.End() || tail.synced != tail.size {
		t.Errorf("read up to offset %d of %d, and %d of %d bytes are in the file", end, l.End(), tail.synced, tail.size)
	}
}
