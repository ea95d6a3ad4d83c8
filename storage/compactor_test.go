package storage

import (
	"errors"
	"io"
	"slices"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/staging"
	"github.com/vtop-log/vtop/storage/vfs"
)

func TestCompactor_PreparedSegmentIsOnlyServedByRoot(t *testing.T) {
	ld, peer := keyedLeader(t), keyedLeader(t)
	before := ld.l.Segments()
	out, err := prepare(ld.l, ld.all[:3]...)
	ok(t, err)
	list, err := ld.l.Compactor().Prepared()
	if err != nil || len(list) != 1 || refOf(list[0]) != out || !slices.Equal(before, ld.l.Segments()) {
		t.Fatalf("prepared %+v, %v; the log has %+v", list, err, ld.l.Segments())
	}
	ok(t, ld.send(peer.l, out))
	ok(t, ld.l.Compactor().Discard(out.Root))
	wantErr(t, ld.l.Compactor().Switch(out.Base, out.Root), ErrNoSegment)
	ok(t, checkNoLeftovers(ld.l))
}

func TestCompactor_CompactedLogWorks(t *testing.T) {
	ld := keyedLeader(t)
	l, before := ld.l, ld.l.Info().Bytes
	out := mustCompact(t, l, ld.all[:3]...)
	if name := l.Segments()[0].FileName(); name != "00000000000000000000-g1.log" || l.Info().Bytes >= before {
		t.Fatalf("%s; the log has %d of %d bytes", name, l.Info().Bytes, before)
	}
	_, _, _, err := l.ReadPeer(3, 1000, l.End(), nil)
	wantErr(t, err, ErrCompacted)
	ok(t, l.Seal(0, ld.all[0].Root)) // from an outdated catalogue
	ld.all = append([]staging.Ref{out}, ld.all[3:]...)
	verdicts, err := ld.s.scrubAll(bg, testRange(0), 0, ld.want)
	if err != nil || slices.ContainsFunc(verdicts, func(v Verdict) bool { return v.Health != HealthOK }) {
		t.Fatalf("%+v, %v", verdicts, err)
	}
	for _, start := range []vtop.Offset{17, out.End} {
		ok(t, l.SetLogStart(start))
		ok(t, errors.Join(checkKeyed(l), checkNoLeftovers(l)))
		if at, _, _, err := l.OffsetForTime(6, l.End()); at != max(25, start) {
			t.Fatalf("found offset %d from %d, %v", at, start, err)
		}
	}
}

func TestCompactor_ReadersFinish(t *testing.T) {
	for name, read := range map[string]func(*Log) error{
		"fetch": checkLatest,
		"search by time": func(l *Log) error {
			if at, _, _, err := l.OffsetForTime(35, l.End()); at != 35 {
				return errors.Join(errors.New("offset 35 was not found"), err)
			}
			return nil
		},
	} {
		for _, kind := range []vfs.OpKind{vfs.OpOpen, vfs.OpRead} {
			ld := keyedLeader(t)
			out, err := prepare(ld.l, ld.all[:3]...)
			ok(t, err)
			transfer, err := ld.s.OpenSealed(testRange(0), 0, ld.all[0].Root)
			ok(t, err)
			ld.s.files.drop(ld.l.segs[1])
			gate := vfs.NewGate(vfs.On(kind, ld.l.Segments()[1].FileName()))
			ld.fs.SetHook(gate.Hook)
			done := make(chan error)
			go func() { done <- read(ld.l) }()
			<-gate.Arrived()
			ok(t, ld.l.Compactor().Switch(0, out.Root))
			gate.Open()
			_, err = transfer.ReadAt(make([]byte, transfer.Size()), 0)
			if err := errors.Join(err, transfer.Close(), <-done, checkKeyed(ld.l)); err != nil {
				t.Errorf("%s, stopped before %v: %v", name, kind, err)
			}
		}
	}
}

// Damage never gets a new root, and never replaces good data (I9).
func TestCompactor_Damage(t *testing.T) {
	ld := keyedLeader(t)
	c := ld.l.Compactor()
	out, err := prepare(ld.l, ld.all[:3]...)
	ok(t, err)
	encoded, err := ld.s.ReadManifest(testRange(0), 0, out.Root)
	ok(t, err)
	flipInPlace(t, ld.fs, c.path(out.Root, layout.Part), 70)
	wantErr(t, c.Switch(0, out.Root), ErrNoSegment)
	_, err = c.Receive(out.Root, encoded, func(w io.Writer) error {
		_, err := w.Write(make([]byte, out.Bytes))
		return err
	})
	wantErr(t, err, vtop.ErrDamaged)
	ok(t, errors.Join(checkKeyed(ld.l), checkNoLeftovers(ld.l)))

	flipInPlace(t, ld.fs, ld.l.segs[1].path, 15) // an epoch, which no CRC covers
	_, err = prepare(ld.l, ld.all[:3]...)
	if wantErr(t, err, vtop.ErrDamaged); len(ld.l.Holes()) != 1 {
		t.Fatalf("holes %+v", ld.l.Holes())
	}
}

// A lost manifest is rebuilt. Lost data is a hole that a repair can fill, never a lost replica (I10).
func TestCompactor_MissingFiles(t *testing.T) {
	source := keyedLeader(t)
	out := mustCompact(t, source.l, source.all[2:]...)
	for _, lost := range [][]string{{layout.Manifest}, {layout.Log}, {layout.Log, layout.Manifest}} {
		ld := keyedLeader(t)
		mustCompact(t, ld.l, ld.all[2:]...)
		ok(t, ld.s.Close())
		for _, suffix := range lost {
			ok(t, ld.fs.Remove(ld.l.file(ld.l.segs[2].name(), suffix)))
		}
		s := openStore(t, ld.fs)
		l := s.Get(testRange(0))
		if has, err := l.has(out.Base, out.Root); err != nil || has == slices.Contains(lost, layout.Log) {
			t.Fatalf("without %v: %+v, %v", lost, l.Segments(), err)
		}
		area := mustStage(t, s)
		ok(t, source.transfer(area, out))
		ok(t, s.ReplaceSegment(testRange(0), out.Base, out.Root, area))
		ok(t, checkKeyed(l))
	}
}

func TestCompactor_SwitchRefusals(t *testing.T) {
	plain, source := keyedLeader(t), keyedLeader(t)
	out := mustCompact(t, source.l, source.all[1:3]...)
	l := plain.follower(t, openStore(t, vfs.NewCrashFS(1)), 3, 0)
	ok(t, source.send(l, out))
	if err := l.Compactor().Switch(out.Base, out.Root); !asErr(err, new(*GapError)) {
		t.Fatalf("the log ends before the segment: %v", err)
	}
	plain.followTo(t, l, 30)
	mustLead(t, l, 1, keyedBatch(30))
	if err := l.Compactor().Switch(out.Base, out.Root); !asErr(err, new(*DivergedError)) {
		t.Fatalf("the log has diverged: %v", err)
	}
	old := plain.all[2]
	ok(t, plain.send(source.l, old))
	wantErr(t, source.l.Compactor().Switch(old.Base, old.Root), ErrWrongRoot)
}

// An output is synced piece by piece, and stops before it would use the disk's reserve.
func TestCompactor_SparesTheDisk(t *testing.T) {
	ld := bigLeader(t, 13)
	var calls vfs.Recorder
	ld.fs.SetHook(calls.Hook)
	out, err := prepare(ld.l, ld.all...)
	ok(t, err)
	syncs := slices.DeleteFunc(calls.Take(), func(op vfs.Op) bool { return op.Kind != vfs.OpSyncData })
	if int64(len(syncs)) < out.Bytes/(outputSyncBytes+outputPiece) {
		t.Errorf("%d syncs for %d bytes", len(syncs), out.Bytes)
	}
	ok(t, ld.l.Compactor().Discard(out.Root))
	free, total, err := ld.fs.Free(testDir)
	ok(t, err)
	ld.fs.SetCapacity(int64(total-free) + out.Bytes + int64(ld.s.opt.Reserve)/2)
	_, err = prepare(ld.l, ld.all...)
	wantErr(t, err, vtop.ErrNoSpace)
	ok(t, errors.Join(ld.s.Admits(), checkNoLeftovers(ld.l)))
}

func TestCompactor_FreesAFullDisk(t *testing.T) {
	ld := keyedLeader(t)
	free, total, err := ld.fs.Free(testDir)
	ok(t, err)
	leave := func(bytes uint64) {
		ld.fs.SetCapacity(int64(total - free + bytes))
		ok(t, ld.s.space.measure())
		wantErr(t, ld.s.Admits(), vtop.ErrNoSpace)
	}
	leave(ld.s.opt.Reserve / 2)
	_, err = prepare(ld.l, ld.all...)
	wantErr(t, err, vtop.ErrNoSpace)
	leave(ld.s.opt.Reserve - 1)
	mustCompact(t, ld.l, ld.all...)
	ok(t, errors.Join(ld.s.space.measure(), ld.s.Admits()))
}

// Offline tools ignore the old generation that a crash has left, and a repair reuses the new one.
func TestCompactor_OldGenerationIsIgnored(t *testing.T) {
	ld := keyedLeader(t)
	ld.fs.SetHook(vfs.Fail(vfs.On(vfs.OpRemove, "*.log"), syscall.EIO))
	out := mustCompact(t, ld.l, ld.all[:3]...)
	ld.fs.SetHook(nil)
	want := ld.l.Info()
	if taken, err := mustStage(t, ld.s).TakeLocal(bg, 0, []staging.Ref{out}); len(taken) != 1 {
		t.Fatalf("took %v, %v", taken, err)
	}
	ok(t, ld.s.Close())
	var size int64
	ok(t, manifest.VerifyPath(bg, ld.fs, ld.l.dir, func(r manifest.Report) {
		if size += r.Bytes - r.Slack; r.Status == manifest.StatusDamaged {
			t.Errorf("%+v", r)
		}
	}))
	survey, err := TakeSurvey(ld.fs, testDir, hclog.NewNullLogger())
	ok(t, err)
	defer survey.Close()
	if got := survey.Replicas[0].ReplicaInfo; got != want || size != want.Bytes {
		t.Fatalf("surveyed %+v and verified %d bytes, want %+v", got, size, want)
	}
}
