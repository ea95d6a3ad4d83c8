package storage

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

// Every segment gets a verdict. A segment that could not be checked is unknown (I12).
func TestScrub_Verdicts(t *testing.T) {
	ld := newLeader(t, 330)
	mustLead(t, ld.l, 30, producerBatch(1, 0, 330, 1))
	_, err := ld.l.CloseTail(30)
	ok(t, err)
	settle(t, ld.l)
	flipInPlace(t, ld.fs, ld.l.path(ld.all[1].Base, layout.Log), -1)
	edit(t, ld.fs, ld.l.path(ld.all[2].Base, layout.Manifest), flip(40))
	var reported []Damage
	ld.s.opt.OnDamage = func(d Damage) { reported = append(reported, d) }
	want := func(base vtop.Offset) ([32]byte, bool) {
		root, known := ld.want(base)
		if base == ld.all[3].Base {
			root[0]++
		}
		return root, known && base != ld.all[4].Base
	}
	verdicts, err := ld.s.scrubAll(bg, testRange(0), 0, want)
	ok(t, err)
	expect := []struct {
		health Health
		reason string
		read   bool
	}{
		{HealthOK, "", true}, {HealthBad, "chunk 0", false}, {HealthBad, "manifest", false},
		{HealthBad, "catalogue has", false},
		{HealthUnknown, "has no root", true}, {HealthOK, "", true}, {HealthOK, "", true},
		{HealthUnknown, "not sealed yet", false},
	}
	if len(verdicts) != len(expect) {
		t.Fatalf("%d verdicts, want %d: %+v", len(verdicts), len(expect), verdicts)
	}
	for i, v := range verdicts {
		if v.Health != expect[i].health || !strings.Contains(v.Reason, expect[i].reason) ||
			(v.Reason == "") != (v.Health == HealthOK) ||
			expect[i].read && v.Read != v.Segment.Bytes {
			t.Errorf("segment %d: %s, %q, read %d", v.Segment.Base, v.Health, v.Reason, v.Read)
		}
	}
	if len(reported) != 3 || len(ld.l.Holes()) != 3 {
		t.Fatalf("reported %+v, holes %+v", reported, ld.l.Holes())
	}
	expect[2].health = HealthOK // its data is intact, so the next scrub rebuilds its manifest
	again, err := ld.s.scrubAll(bg, testRange(0), 0, want)
	ok(t, err)
	for i, v := range again {
		if v.Health != expect[i].health {
			t.Errorf("again: segment %d: %s, %q", v.Segment.Base, v.Health, v.Reason)
		}
	}
	s := openStore(t, ld.fs.CrashClone(newRand(1), vfs.KeepNone()))
	if holes := s.Get(testRange(0)).Holes(); len(holes) != 2 {
		t.Fatalf("after a restart: %+v", holes)
	}
}

func TestScrub_RebuildsAManifestOnlyFromIntactData(t *testing.T) {
	ld := newLeader(t, 330)
	settle(t, ld.l)
	seg := ld.all[1]
	scrub := func(want Health) {
		t.Helper()
		verdicts, err := ld.s.scrubAll(bg, testRange(0), 0, ld.want)
		if ok(t, err); verdicts[1].Health != want {
			t.Fatalf("got %+v, want %v", verdicts[1], want)
		}
	}
	for _, restart := range []bool{false, true} {
		ok(t, ld.fs.Remove(ld.l.path(seg.Base, layout.Manifest)))
		scrub(HealthBad)
		if restart {
			ok(t, ld.s.Close())
			ld.s = openStore(t, ld.fs)
			ld.l = ld.s.Get(testRange(0))
		}
		flipInPlace(t, ld.fs, ld.l.path(seg.Base, layout.Log), -1)
		scrub(HealthBad)
		flipInPlace(t, ld.fs, ld.l.path(seg.Base, layout.Log), -1)
		scrub(HealthOK)
		scrub(HealthOK) // this one reads the new manifest
		mustRead(t, ld.l, seg.Base, seg.End)
	}
}

// A damaged segment is served again once it verifies, for example after a transient read error or a restore of the
// file.
func TestScrub_SegmentIsValidAgain(t *testing.T) {
	ld := newLeader(t, 330)
	settle(t, ld.l)
	path := ld.l.path(ld.all[1].Base, layout.Log)
	for _, restart := range []bool{false, true} {
		flipInPlace(t, ld.fs, path, -1)
		verdicts, err := ld.s.scrubAll(bg, testRange(0), 0, ld.want)
		ok(t, err)
		if verdicts[1].Health != HealthBad || len(ld.l.Holes()) != 1 {
			t.Fatalf("damaged: %+v, holes %+v", verdicts[1], ld.l.Holes())
		}
		flipInPlace(t, ld.fs, path, -1)
		if restart {
			ok(t, ld.s.Close())
			ld.s = openStore(t, ld.fs)
			ld.l = ld.s.Get(testRange(0))
		}
		verdicts, err = ld.s.scrubAll(bg, testRange(0), 0, ld.want)
		ok(t, err)
		if v := verdicts[1]; v.Health != HealthOK || v.Read != v.Segment.Bytes || len(ld.l.Holes()) != 0 ||
			ld.l.Info().State != StateHealthy {
			t.Fatalf("repaired: %+v, holes %+v", v, ld.l.Holes())
		}
		mustRead(t, ld.l, ld.all[1].Base, ld.all[1].End)
	}
}

// A cancelled scrub reports the remaining segments as unknown. A file that cannot be opened is unknown too, not
// damaged.
func TestScrub_UncheckedIsUnknown(t *testing.T) {
	ld := newLeader(t, 250)
	ctx, cancel := context.WithCancelCause(bg)
	cause := errors.New("the node stops")
	n := 0
	err := ld.s.Scrub(ctx, testRange(0), 0, byBase(ld.want), func(v Verdict) {
		want := HealthUnknown
		if n++; n == 1 {
			want = HealthOK
			cancel(cause)
		}
		if v.Health != want || n > 1 && !strings.Contains(v.Reason, "the node stops") {
			t.Errorf("%d: %s, %q", n, v.Health, v.Reason)
		}
	})
	wantErr(t, err, cause)
	ld.s.files.drop(ld.l.segs[1])
	ld.fs.SetHook(vfs.Fail(vfs.On(vfs.OpOpen, layout.FileName(ld.all[1].Base, layout.Log)),
		errors.New("too many open files")))
	verdicts, err := ld.s.scrubAll(bg, testRange(0), 0, ld.want)
	ok(t, err)
	if verdicts[1].Health != HealthUnknown || len(ld.l.Holes()) != 0 {
		t.Fatalf("%+v", verdicts[1])
	}
	_, err = ld.s.scrubAll(bg, testRange(4), 0, ld.want)
	wantErr(t, err, vtop.ErrUnknownRange)
	ok(t, ld.l.Lose("test"))
	_, err = ld.s.scrubAll(bg, testRange(0), 0, ld.want)
	wantErr(t, err, vtop.ErrReplicaLost)
}

func byBase(want func(vtop.Offset) ([32]byte, bool)) func(SegmentInfo) ([32]byte, bool) {
	return func(s SegmentInfo) ([32]byte, bool) { return want(s.Base) }
}

// scrubAll collects the verdicts of Scrub.
func (s *Store) scrubAll(ctx context.Context, r vtop.Range, bytesPerSecond int64,
	want func(base vtop.Offset) (root [32]byte, known bool)) ([]Verdict, error) {
	var out []Verdict
	err := s.Scrub(ctx, r, bytesPerSecond, byBase(want), func(v Verdict) { out = append(out, v) })
	return out, err
}
