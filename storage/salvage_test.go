package storage

import (
	"bytes"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/internal/salvage"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/storage/writejournal"
)

// salvaged returns the batches of the first log that are set aside.
func (j *journaled) salvaged(disk vfs.FS) (all []byte) {
	dir := filepath.Join(testDir, layout.AsideDir, salvage.Dir, layout.DirName(testRange(0)))
	names, _ := disk.ReadDir(dir)
	for _, name := range names {
		if filepath.Ext(name) == layout.Log {
			all = append(all, fileBytes(j.t, disk, filepath.Join(dir, name))...)
		}
	}
	return all
}

// startWithCuts opens and closes a store. It returns the disk after a power cut before each call, and at the end.
func startWithCuts(t *testing.T, disk *vfs.CrashFS) (cuts []*vfs.CrashFS) {
	cut := func() { cuts = append(cuts, disk.CrashClone(newRand(1), vfs.KeepNone())) }
	disk.SetHook(func(op vfs.Op) error {
		if op.Kind.Changes() {
			cut()
		}
		return nil
	})
	ok(t, openStore(t, disk, lazily).Close())
	cut()
	return cuts
}

// A killed node starts once without some of a replica's files. When they are back, the segment has all records (I1).
func TestSalvage_FilesReturn(t *testing.T) {
	j := newJournaled(t, 1)
	ok(t, j.s.Tick())
	l := j.logs[0]
	segment := l.path(0, layout.Log)
	move := func(disk vfs.FS, from, to string) { ok(t, (&storeDir{fs: disk}).move(from, to)) }
	for _, path := range []string{l.dir, segment, filepath.Join(l.dir, layout.ReplicaFile)} {
		killed := j.fs.KillClone()
		move(killed, path, "/away")
		for _, without := range startWithCuts(t, killed) {
			move(without, "/away", path)
			view := AsReplayed(without, func(err error) { t.Error(err) })
			if !bytes.Equal(fileBytes(t, view, segment), j.acked[0]) {
				t.Fatalf("%s has returned, but tools don't see its records", path)
			}
			survey, err := TakeSurvey(without, testDir, nil)
			ok(t, err)
			if ok(t, survey.Close()); path == l.dir && survey.Replicas[0].End != 2 {
				t.Fatalf("the survey has %+v, want both records", survey.Replicas[0])
			}
			for _, with := range startWithCuts(t, without) {
				if s := openStore(t, with); path == l.dir {
					j.check(s, 0)
				}
				if !bytes.Equal(fileBytes(t, with, segment), j.acked[0]) || len(j.salvaged(with)) > 0 {
					t.Fatalf("%s has returned, but its records have not", path)
				}
			}
		}
	}
}

func TestSalvage_OverwritesNothing(t *testing.T) {
	j := newJournaled(t, 1)
	ok(t, j.s.Tick())
	disk, segment, half := j.fs.KillClone(), j.logs[0].path(0, layout.Log), len(j.acked[0])/2
	ok(t, disk.Remove(segment))
	ok(t, openStore(t, disk).Close())
	other := append(bytes.Clone(j.acked[0][:half]), stamped(plainBatch(1, 10, 9), 1, 2)...)
	ok(t, vfs.WriteFileAtomic(disk, segment, other))
	ok(t, openStore(t, disk).Close())
	if !bytes.Equal(fileBytes(t, disk, segment), other) || !bytes.Equal(j.salvaged(disk), j.acked[0][half:]) {
		t.Error("the records were returned to a segment that has others in their place")
	}
}

func TestSalvage_BlocksBehindADamagedOne(t *testing.T) {
	j := newJournaled(t, 1)
	size := len(j.acked[0])
	ok(t, j.write(0, 1, 100))
	disk := j.fs.KillClone()
	data := fileBytes(t, disk, j.file())
	data[bytes.Index(data, j.acked[0][size/2:size])] ^= 1
	ok(t, vfs.WriteFileAtomic(disk, j.file(), data))
	var warning error
	fileBytes(t, AsReplayed(disk, func(err error) { warning = err }), j.logs[0].path(0, layout.Log))
	if warning == nil {
		t.Error("a tool gets no warning of the gap")
	}
	if openStore(t, disk, lazily); !bytes.Equal(j.salvaged(disk), j.acked[0][size:]) {
		t.Error("the intact block was not set aside")
	}
}

func TestSalvage_NothingOfADeletedReplica(t *testing.T) {
	for _, fault := range []vfs.Hook{nil, vfs.Fail(segmentWrite, syscall.EIO)} {
		j := newJournaled(t, 1)
		j.fs.SetHook(fault)
		ok(t, j.s.Delete(testRange(0)))
		disk := j.fs.KillClone()
		if openStore(t, disk); len(j.salvaged(disk)) > 0 {
			t.Error("deleted records were set aside")
		}
	}
}

func TestSalvage_FailedLogCompletesItsFileBeforeItIsSetAside(t *testing.T) {
	j := newJournaled(t, 1)
	j.fs.SetHook(vfs.FailOnce(segmentWrite, syscall.EIO))
	wantErr(t, j.s.recycle(), vtop.ErrStorage)
	ok(t, j.logs[0].shutDown())
	if !bytes.Equal(fileBytes(t, j.powerCut(), j.logs[0].path(0, layout.Log)), j.acked[0]) {
		t.Error("the file differs from the acknowledged records")
	}
}

func TestAsReplayed_AddsTheJournalOrWarns(t *testing.T) {
	j := newJournaled(t, 1, secondDisk)
	for _, missing := range []string{"/nothing", j.file(), filepath.Join(j.logs[0].dir, layout.ReplicaFile),
		filepath.Join(testDir, writejournal.StateFile), filepath.Join(testDir, layout.IdentityFile)} {
		disk := j.fs.KillClone()
		ok(t, disk.RemoveAll(missing))
		var warning error
		got := fileBytes(t, AsReplayed(disk, func(err error) { warning = err }), j.logs[0].path(0, layout.Log))
		if want := missing == "/nothing"; bytes.Equal(got, j.acked[0]) != want || (warning == nil) != want {
			t.Errorf("without %s: got %d of %d bytes, and the warning %v", missing, len(got), len(j.acked[0]), warning)
		}
	}
}

// Only the durable mark shows that the last block is damaged, and not torn. A closed segment ends below the mark.
func TestAsReplayed_ChecksTheEndOfTheTail(t *testing.T) {
	j := newJournaled(t, 1)
	l := j.logs[0]
	ok(t, l.CloseAt(2))
	ok(t, j.write(0, 1, 100))
	ok(t, j.write(0, 1, 100))
	ok(t, j.s.Tick())
	for _, missing := range []string{"nothing", layout.ReplicaFile} {
		disk := j.fs.KillClone()
		ok(t, disk.RemoveAll(filepath.Join(l.dir, missing)))
		view := AsReplayed(disk, func(error) {})
		for name, want := range map[string]vtop.Offset{l.path(0, layout.Log): 0, l.path(2, layout.Log): 4} {
			if fileBytes(t, view, name); view.Durable(name) != want {
				t.Errorf("without %s, %s must reach %d, want %d", missing, name, view.Durable(name), want)
			}
		}
	}
	mustSeal(t, l, 0)
	for missing, want := range map[string]bool{"/nothing": false, l.path(2, layout.Log): true} {
		disk, warned := j.fs.KillClone(), false
		ok(t, disk.RemoveAll(missing))
		view := AsReplayed(disk, func(error) { warned = true })
		if fileBytes(t, view, l.path(0, layout.Log)); warned != want {
			t.Errorf("without %s: warned %t", missing, warned)
		}
	}
}

func TestAsReplayed_ReadsAMovedReplicasRangeAndBase(t *testing.T) {
	j := newJournaled(t, 2)
	ok(t, j.logs[1].writeBase(2))
	j.move(j.logs[1].dir, "/away")
	view := AsReplayed(j.fs, nil)
	for base, want := range map[vtop.Offset]bool{0: true, 2: false} {
		name := filepath.Join("/away", layout.FileName(base, layout.Log))
		if r, _ := view.RangeOf(name); r != testRange(1) || view.IsDeleted(name) != want {
			t.Errorf("%s: range %s, deleted %t", name, r, view.IsDeleted(name))
		}
	}
}
