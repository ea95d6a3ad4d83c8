package storage

import (
	"bytes"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/storage/writejournal"
)

// fillAllocation writes to a log on a full disk until it fails.
func (j *journaled) fillAllocation(i int) {
	j.t.Helper()
	var err error
	for n := 0; err == nil && n < 20; n++ {
		err = j.write(i, 1, 500)
	}
	wantErr(j.t, err, vtop.ErrStorage)
}

// Another program fills the disk while acknowledged records are only in the journal, and the node is killed (E9).
func TestAllocate_ReplayNeedsNoSpace(t *testing.T) {
	j := newJournaled(t, 1)
	for range 10 {
		ok(t, j.write(0, 1, 1000))
	}
	dir := replicaDir{fs: j.fs.KillClone(), rng: j.logs[0].rng, dir: j.logs[0].dir}
	dir.fs.(*vfs.CrashFS).SetCapacity(0)
	blocks, err := writejournal.Read(dir.fs, testDir, j.s.Identity().Storage)
	ok(t, err)
	_, err = dir.replay(blocks)
	ok(t, err)
	if !bytes.Equal(fileBytes(t, dir.fs, dir.path(0, layout.Log)), j.acked[0]) {
		t.Error("the file differs from the acknowledged records")
	}
}

func TestAllocate_Errors(t *testing.T) {
	for fault, wantSyncs := range map[error]int64{syscall.EOPNOTSUPP: 0, syscall.ENOSPC: 1, syscall.EIO: 1} {
		j := newJournaled(t, 1)
		var syncs int64
		j.fs.SetHook(func(op vfs.Op) error {
			if segmentSync(op) {
				syncs++
			} else if op.Kind == vfs.OpWrite && op.Len == 0 {
				return fault
			}
			return nil
		})
		if ok(t, j.write(0, 1, 5000)); syncs != wantSyncs {
			t.Errorf("%v: the segment was synced %d times, want %d", fault, syncs, wantSyncs)
		}
		j.checkAfterPowerCut()
	}
}

func TestAllocate_ClosedSegmentKeepsNoSpace(t *testing.T) {
	j := newJournaled(t, 1)
	ok(t, j.write(0, 1, 5000))
	ok(t, j.logs[0].CloseAt(3))
	ok(t, j.s.Close())
	before, _, _ := j.fs.Free(testDir)
	ok(t, j.fs.Remove(j.logs[0].path(0, layout.Log)))
	if after, _, _ := j.fs.Free(testDir); int(after-before) != len(j.acked[0]) {
		t.Errorf("a segment of %d bytes occupied %d", len(j.acked[0]), after-before)
	}
}

// On a full disk, the journal cannot begin a new file. A round that it refuses leaves no block, so Reopen needs no
// space for a new tag (E9).
func TestAllocate_ReopenAfterARefusedRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJournaled(t, 1)
		for commits(j.s, writejournal.Block{Range: testRange(99)}) {
		}
		j.fs.SetCapacity(0)
		j.fs.SetHook(vfs.FailOnce(segmentWrite, syscall.ENOSPC))
		wantErr(t, j.write(0, 1, 100), vtop.ErrStorage)
		ok(t, j.logs[0].Reopen())
		j.check(j.s, 0)
	})
}
