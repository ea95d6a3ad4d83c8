package storage

import (
	"bytes"
	"errors"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/internal/salvage"
	"github.com/vtop-log/vtop/storage/journal"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/storage/writejournal"
)

var noRoomAside = vfs.Fail(func(op vfs.Op) bool {
	return op.Kind == vfs.OpWrite && strings.Contains(op.Name, salvage.Dir)
}, syscall.ENOSPC)

func (j *journaled) move(from, to string) { ok(j.t, (&storeDir{fs: j.fs}).move(from, to)) }

func (j *journaled) restart() {
	j.s = openStore(j.t, j.fs, lazily)
	for i := range j.logs {
		j.logs[i] = j.s.Get(testRange(i))
	}
}

// wantSalvaged checks that the first log's journaled record is set aside.
func (j *journaled) wantSalvaged(disk vfs.FS) {
	j.t.Helper()
	if got, want := j.salvaged(disk), j.acked[0][len(j.acked[0])/2:]; !bytes.Equal(got, want) {
		j.t.Fatalf("%d bytes are set aside, want the %d that were only in the journal", len(got), len(want))
	}
}

// The journal is kept until its records are set aside (I1). The other replicas work meanwhile (E7).
func TestSalvage_FullDiskKeepsTheJournal(t *testing.T) {
	j := newJournaled(t, 2)
	ok(t, j.s.Tick())
	dir := j.logs[0].dir
	j.fs = j.fs.KillClone()
	j.move(dir, "/away")
	j.fs.SetHook(noRoomAside)
	j.restart()
	ok(t, j.write(1, 2, 100))
	wantErr(t, j.s.recycle(), syscall.ENOSPC)
	full := j.powerCut()
	j.fs.SetHook(nil)
	ok(t, j.s.recycle())
	j.wantSalvaged(j.powerCut())
	for _, j.fs = range []*vfs.CrashFS{full, j.powerCut()} {
		j.move("/away", dir)
		j.checkAfterPowerCut()
	}
}

// A kept journal is replayed again. It must not overwrite the successors of truncated or torn records (I2).
func TestReplay_KeptJournalOverwritesNothing(t *testing.T) {
	for name, keep := range map[string]func(*journaled){
		"failed salvage": func(j *journaled) {
			j.move(j.logs[0].dir, "/away")
			j.fs.SetHook(noRoomAside)
		},
		"failed replay": func(j *journaled) {
			bad := j.logs[0].path(0, layout.Log)
			j.fs.SetHook(vfs.Fail(func(op vfs.Op) bool { return matchLog(op) && op.Name == bad }, syscall.EIO))
		},
	} {
		t.Run(name, func(t *testing.T) {
			j := newJournaled(t, 3)
			ok(t, j.s.Tick())
			j.s.writes.Commit([]writejournal.Block{{Range: testRange(2), Tag: j.logs[2].flusher.tag,
				Pos: int64(len(j.acked[2]) + 100), Durable: 2, Data: []byte("the end of a torn round")}})
			j.fs = j.fs.KillClone()
			keep(j)
			j.restart()
			_, err := j.logs[1].Reconcile(bg, 2, vtop.EpochTable{{Epoch: 2}}, 0)
			ok(t, err)
			j.acked[1] = nil
			for _, i := range []int{1, 2} {
				ok(t, j.write(i, 2, 500))
				j.check(openStore(t, j.powerCut()), i)
			}
		})
	}
}

// An operator moves a replica to another disk while its node runs. The copy lacks the journaled records, so they must
// be set aside, whichever part of the store finds out first (I1).
func TestSalvage_FilesVanishUnderARunningNode(t *testing.T) {
	for name, next := range map[string]func(*journaled){
		"check":        func(j *journaled) { _ = j.logs[0].CheckNames() },
		"recycling":    func(j *journaled) { _, _ = j.s.recycle(), j.logs[0].Reopen() },
		"end of tail":  func(j *journaled) { _ = j.logs[0].CloseAt(2) },
		"stop":         func(j *journaled) { _ = j.s.Close() },
		"check, stop":  func(j *journaled) { _, _ = j.logs[0].CheckNames(), j.s.Close() },
		"new replica":  func(j *journaled) { _ = j.s.SetAside(testRange(0), "it is replaced") },
		"no room left": func(j *journaled) { j.fs.SetHook(noRoomAside); _ = j.logs[0].CheckNames() },
	} {
		for file, closed := range map[string]bool{"open file": false, "closed file": true} {
			t.Run(name+", "+file, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					j := newJournaled(t, 1)
					if ok(t, j.s.Tick()); closed {
						j.s.files.drop(j.logs[0].segs[0])
					}
					ok(t, j.fs.RemoveAll(j.logs[0].dir))
					ok(t, j.fs.SyncDir(filepath.Dir(j.logs[0].dir)))
					var cuts []*vfs.CrashFS
					var mu sync.Mutex
					j.fs.SetHook(func(vfs.Op) error {
						mu.Lock()
						defer mu.Unlock()
						cuts = append(cuts, j.powerCut())
						return nil
					})
					next(j)
					if synctest.Wait(); !j.s.table.isClosed() {
						_ = j.s.recycle()
					}
					for _, cut := range append(cuts, j.powerCut()) {
						ok(t, openStore(t, cut).Close())
						j.wantSalvaged(cut)
					}
				})
			})
		}
	}
}

// An emptied data directory must stay empty, so that the node can start with it.
func TestSalvage_RecreatesNoDataDirectory(t *testing.T) {
	j := newJournaled(t, 1)
	ok(t, j.fs.RemoveAll(testDir))
	_ = j.s.Close()
	if names, _ := j.fs.ReadDir(testDir); len(names) > 0 {
		t.Errorf("it has %v", names)
	}
}

func TestSalvage_UnreplayedReplicaIsSetAside(t *testing.T) {
	j := newJournaled(t, 1)
	j.fs = j.fs.KillClone()
	j.fs.SetHook(vfs.Fail(matchLog, syscall.EACCES))
	j.restart()
	j.fs.SetHook(nil)
	ok(t, j.s.SetAside(testRange(0), "it is replaced"))
	ok(t, j.s.recycle())
	j.wantSalvaged(j.powerCut())
}

// If only the state file is lost, the journal's own files still have the records. A power cut can leave zeros in their
// place in the segment.
func TestSalvage_AcceptedLossKeepsIntactBlocks(t *testing.T) {
	j := newJournaled(t, 1)
	disk := j.fs.KillClone()
	ok(t, disk.Remove(filepath.Join(testDir, writejournal.StateFile)))
	ok(t, vfs.WriteFileAtomic(disk, filepath.Join(testDir, layout.AcceptLossFile), nil))
	torn := bytes.Clone(j.acked[0])
	clear(torn[len(torn)/2:])
	ok(t, vfs.WriteFileAtomic(disk, j.logs[0].path(0, layout.Log), torn))
	disk.SetHook(noRoomAside)
	_, err := tryOpen(disk)
	wantErr(t, err, syscall.ENOSPC)
	for _, cut := range startWithCuts(t, disk) {
		wantErr(t, openStore(t, cut).Get(testRange(0)).Err(), vtop.ErrReplicaLost)
		if !bytes.Equal(fileBytes(t, cut, j.logs[0].path(0, layout.Log)), j.acked[0]) {
			t.Fatal("the segment lacks records")
		}
	}
}

// Without the state file, nothing would show that the blocks of an earlier process are stale.
func TestSalvage_AcceptedLossRevivesNoTruncatedRecords(t *testing.T) {
	j := newJournaled(t, 1)
	ok(t, j.s.Close())
	j.restart()
	_, err := j.logs[0].Reconcile(bg, 2, vtop.EpochTable{{Epoch: 1}, {Epoch: 2, Start: 1}}, 0)
	ok(t, err)
	disk := j.fs.KillClone()
	ok(t, disk.Remove(filepath.Join(testDir, writejournal.StateFile)))
	ok(t, vfs.WriteFileAtomic(disk, filepath.Join(testDir, layout.AcceptLossFile), nil))
	openStore(t, disk)
	if got := fileBytes(t, disk, j.logs[0].path(0, layout.Log)); !bytes.Equal(got, j.acked[0][:len(j.acked[0])/2]) {
		t.Errorf("the segment has %d bytes, want only its first record", len(got))
	}
}

// A deleted or emptied file still takes writes and syncs. After a probe, no record may depend on it (I1).
func TestWriteJournal_DeletedUnderARunningNode(t *testing.T) {
	for _, spoil := range []func(*journaled){
		func(j *journaled) { ok(j.t, j.fs.Remove(j.file())) },
		func(j *journaled) {
			f, err := j.fs.OpenRW(j.file())
			ok(j.t, err)
			ok(j.t, errors.Join(f.Truncate(0), f.Close()))
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			j := newJournaled(t, 2)
			spoil(j)
			ok(t, j.s.Probe(bg))
			if len(j.s.writes.Due()) == 0 {
				t.Error("the journal does not ask for another file")
			}
			synctest.Wait()
			ok(t, j.write(1, 1, 100))
			for i, l := range j.logs {
				if !bytes.Equal(fileBytes(t, j.powerCut(), l.path(0, layout.Log)), j.acked[i]) {
					t.Errorf("segment %d lacks records", i)
				}
			}
			ok(t, j.s.recycle())
			j.checkAfterPowerCut()
		})
	}
}

// A replica may turn out to be lost only after its start has failed, or the store may not know it at all (I1).
func TestSalvage_LossIsFoundLate(t *testing.T) {
	for name, start := range map[string]func(j *journaled, segment string) (moved string){
		"failed replay": func(j *journaled, segment string) string {
			j.fs.SetHook(vfs.Fail(matchLog, syscall.EPERM))
			j.restart()
			j.fs.SetHook(nil)
			j.move(segment, "/away")
			return segment
		},
		"failed recovery": func(j *journaled, segment string) string {
			j.move(segment, "/away")
			j.fs.SetHook(vfs.Fail(vfs.On(vfs.OpSyncDir, layout.DirName(testRange(0))), syscall.EIO))
			j.restart()
			wantErr(j.t, j.logs[0].Err(), vtop.ErrStorage)
			return segment
		},
		"no promise journal": func(j *journaled, segment string) string {
			j.move(filepath.Dir(segment), "/away")
			ok(j.t, j.fs.Remove(filepath.Join(testDir, journal.FileName)))
			j.restart()
			return filepath.Dir(segment)
		},
	} {
		t.Run(name, func(t *testing.T) {
			j := newJournaled(t, 1)
			ok(t, j.s.Tick())
			segment := j.logs[0].path(0, layout.Log)
			j.fs = j.fs.KillClone()
			moved := start(j, segment)
			if j.fs.SetHook(nil); j.logs[0] != nil {
				_ = j.logs[0].Reopen()
			}
			ok(t, j.s.Close())
			j.move("/away", moved)
			if j.restart(); !bytes.Equal(fileBytes(t, j.fs, segment), j.acked[0]) {
				t.Error("the segment lacks records")
			}
		})
	}
}
