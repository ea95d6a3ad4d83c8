package storage

import (
	"bytes"
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/storage/writejournal"
)

// journaling makes tryOpen activate the write journal.
func journaling(o *Options) { o.JournalBytes, o.SegmentBytes = 24<<10, 32<<10 }

func secondDisk(o *Options) { o.JournalDir = "/fast" }

// recycle switches to the next journal file, even if the store was idle.
func (s *Store) recycle() error {
	s.writes.Commit(nil)
	return s.writes.Recycle(func() error { return s.syncTails(0) })
}

var (
	journalSync = vfs.On(vfs.OpSyncData, "*"+writejournal.Suffix)
	segmentSync = vfs.On(vfs.OpSyncData, "*.log")
)

// segmentWrite matches writes of records, but no allocations.
func segmentWrite(op vfs.Op) bool { return vfs.On(vfs.OpWrite, "*.log")(op) && op.Len > 0 }

// journaled is a store whose logs each start with one synced record and one that is durable only in the write journal.
type journaled struct {
	t    *testing.T
	fs   *vfs.CrashFS
	s    *Store
	opts []func(*Options)
	logs []*Log
	// acked are the acknowledged batches of each log.
	acked [][]byte
}

func newJournaled(t *testing.T, logs int, opts ...func(*Options)) *journaled {
	t.Helper()
	j := &journaled{t: t, fs: vfs.NewCrashFS(1), opts: opts, acked: make([][]byte, logs)}
	j.s = openStore(t, j.fs, append([]func(*Options){journaling}, opts...)...)
	for i := range logs {
		l, err := j.s.Create(testRange(i), vtop.ReplicaID(i+1), 0)
		ok(t, err)
		j.logs = append(j.logs, l)
		ok(t, j.write(i, 1, 100))
		ok(t, j.write(i, 1, 100))
	}
	return j
}

func (j *journaled) write(i int, e vtop.Epoch, size int) error {
	b := plainBatch(1, size, uint64(1000*len(j.acked[i])+10*i)+uint64(e))
	_, _, err := j.logs[i].AppendLead(e, b)
	if err == nil {
		err = j.logs[i].Flush(bg)
	}
	if err == nil {
		j.acked[i] = append(j.acked[i], b...)
	}
	return err
}

func (j *journaled) powerCut() *vfs.CrashFS { return j.fs.CrashClone(newRand(1), vfs.KeepNone()) }

func (j *journaled) file() string { return filepath.Join(j.s.writes.Dir(), "0"+writejournal.Suffix) }

// check verifies that a log has exactly the acknowledged records (I1, I2).
func (j *journaled) check(s *Store, i int) {
	j.t.Helper()
	l := s.Get(testRange(i))
	ok(j.t, l.Err())
	if got := mustRead(j.t, l, 0, l.End()); !bytes.Equal(got, j.acked[i]) {
		j.t.Fatalf("the %d bytes of log %d differ from the %d acknowledged bytes", len(got), i, len(j.acked[i]))
	}
}

func (j *journaled) checkAfterPowerCut() {
	j.t.Helper()
	s := openStore(j.t, j.powerCut(), j.opts...)
	for i := range j.logs {
		j.check(s, i)
	}
}

func fileBytes(t *testing.T, fsys vfs.FS, name string) []byte {
	t.Helper()
	data, err := vfs.ReadFile(fsys, name, 1<<20)
	ok(t, err)
	return data
}

// All logs that arrive during one sync share the next one, and none is acknowledged before it (I1).
func TestWriteJournal_LogsShareASync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJournaled(t, 10)
		gate := vfs.NewGate(journalSync)
		var rec vfs.Recorder
		j.fs.SetHook(vfs.Chain(rec.Hook, gate.Hook))
		for i, l := range j.logs {
			go func() { _ = j.write(i, 1, 100) }()
			if synctest.Wait(); l.Durable() != 2 {
				t.Errorf("log %d is durable up to %d before the sync", i, l.Durable())
			}
		}
		gate.Open()
		synctest.Wait()
		var syncs []vfs.Op
		for _, op := range rec.Take() {
			if op.Kind.IsSync() {
				syncs = append(syncs, op)
			}
		}
		if len(syncs) != 2 {
			t.Errorf("got %v, want two syncs of the journal", syncs)
		}
		j.checkAfterPowerCut()
	})
}

// The journal starts with the first small write, and stops when the node is idle.
func TestWriteJournal_IdleStoreNeedsNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJournaled(t, 1, func(o *Options) { o.TickInterval = time.Second })
		synctest.Wait()
		j.fs.SetHook(vfs.Fail(segmentSync, syscall.EIO))
		ok(t, j.write(0, 1, 100))
		j.fs.SetHook(nil)
		time.Sleep(time.Minute)
		ops := j.fs.Ops()
		if time.Sleep(time.Minute); j.fs.Ops() != ops {
			t.Errorf("an idle store changed its disk %d times", j.fs.Ops()-ops)
		}
		if blocks, err := writejournal.Read(j.fs, testDir, j.s.Identity().Storage); err != nil || len(blocks) > 0 {
			t.Errorf("%d blocks are left: %v", len(blocks), err)
		}
		j.checkAfterPowerCut()
	})
}

// Recycling pauses between the syncs of many logs, unless the next journal file is filling up.
func TestWriteJournal_RecyclingIsSpread(t *testing.T) {
	for filling, want := range map[bool]int64{false: recycleParallel, true: 3 * recycleParallel} {
		synctest.Test(t, func(t *testing.T) {
			j := newJournaled(t, 3*recycleParallel)
			var syncs atomic.Int64
			j.fs.SetHook(vfs.Fail(func(op vfs.Op) bool { return segmentSync(op) && syncs.Add(1) < 0 }, syscall.EIO))
			done := make(chan error)
			go func() { done <- j.s.writes.Recycle(func() error { return j.s.syncTails(time.Second) }) }()
			if synctest.Wait(); filling {
				j.s.writes.Commit([]writejournal.Block{{Range: testRange(99), Data: make([]byte, 15<<10)}})
			}
			if synctest.Wait(); syncs.Load() != want {
				t.Errorf("filling %t: %d logs were synced without a pause, want %d", filling, syncs.Load(), want)
			}
			ok(t, <-done)
			j.checkAfterPowerCut()
		})
	}
}

// Blocks of records that were removed must not overwrite their successors (I2).
func TestWriteJournal_StaleBlocksAreIgnored(t *testing.T) {
	for name, empty := range map[string]func(*Store, *Log) (*Log, error){
		"truncated": func(_ *Store, l *Log) (*Log, error) {
			_, err := l.Reconcile(bg, 2, vtop.EpochTable{{Epoch: 2}}, 0)
			return l, err
		},
		"created again with the same id": func(s *Store, l *Log) (*Log, error) {
			_ = s.Delete(l.rng)
			return s.Create(l.rng, 1, 0)
		},
		"replaced by a repair": func(s *Store, l *Log) (*Log, error) {
			_ = s.SetCluster(vtop.UUID{2})
			return s.Adopt(l.rng, 2, Adoption{Replaces: 1})
		},
	} {
		t.Run(name, func(t *testing.T) {
			j := newJournaled(t, 1)
			l, err := empty(j.s, j.logs[0])
			ok(t, err)
			j.logs[0], j.acked[0] = l, nil
			ok(t, j.write(0, 2, 500))
			j.checkAfterPowerCut()
		})
	}
}

// I9.
func TestWriteJournal_ReplayLeavesSealedSegmentsAlone(t *testing.T) {
	j := newJournaled(t, 1)
	l := j.logs[0]
	ok(t, l.CloseAt(2))
	ok(t, j.write(0, 1, 100))
	mustSeal(t, l, 0)
	disk := j.powerCut()
	disk.SetHook(vfs.Fail(matchLog, syscall.EROFS))
	j.check(openStore(t, disk), 0)
}

// I10, E7.
func TestWriteJournal_BadBlockCostsOnlyItsRange(t *testing.T) {
	j := newJournaled(t, 3)
	ok(t, j.s.Tick())
	for bad, acked := range j.acked {
		disk := j.powerCut()
		data, last := fileBytes(t, disk, j.file()), acked[len(acked)/2:]
		at := bytes.Index(data, last)
		clear(data[at-68 : at+len(last)]) // including the header that names the range
		ok(t, vfs.WriteFileAtomic(disk, j.file(), data))
		s := openStore(t, disk)
		wantErr(t, s.Get(testRange(bad)).Err(), vtop.ErrReplicaLost)
		j.check(s, (bad+1)%3)
		j.check(s, (bad+2)%3)
	}
}

// No durable mark covers the bad block, but a block of a later round shows that it was synced (I10).
func TestWriteJournal_LaterBlockRevealsDamage(t *testing.T) {
	j := newJournaled(t, 2)
	bad := j.acked[0][len(j.acked[0])/2:]
	ok(t, j.write(0, 1, 100))
	damaged := j.powerCut()
	data := fileBytes(t, damaged, j.file())
	data[bytes.Index(data, bad)] ^= 1
	ok(t, vfs.WriteFileAtomic(damaged, j.file(), data))
	survey, err := TakeSurvey(damaged, testDir, nil)
	ok(t, err)
	if ok(t, survey.Close()); survey.Replicas[0].State != StateLost {
		t.Errorf("the survey has %+v, want a lost replica", survey.Replicas[0])
	}
	for name, fault := range map[string]vfs.Hook{
		"no fault":      nil,
		"failed replay": vfs.Fail(segmentSync, syscall.EIO),
		"failed mark":   vfs.Fail(vfs.On(vfs.OpSyncData, "journal"), syscall.EIO),
	} {
		t.Run(name, func(t *testing.T) {
			disk := damaged.KillClone()
			disk.SetHook(fault)
			first := openStore(t, disk, lazily)
			disk.SetHook(nil)
			for _, s := range []*Store{first, openStore(t, disk.CrashClone(newRand(1), vfs.KeepNone()))} {
				wantErr(t, s.Get(testRange(0)).Err(), vtop.ErrReplicaLost)
				j.check(s, 1)
			}
		})
	}
}

// A truncation removes segments before it makes their blocks stale. A power cut in between is not damage.
func TestWriteJournal_InterruptedTruncationIsNoDamage(t *testing.T) {
	j := newJournaled(t, 1)
	ok(t, j.logs[0].CloseAt(2))
	for range 3 {
		ok(t, j.write(0, 1, 100))
	}
	var cuts []*vfs.CrashFS
	j.fs.SetHook(func(vfs.Op) error { cuts = append(cuts, j.powerCut()); return nil })
	_, err := j.logs[0].Reconcile(bg, 2, vtop.EpochTable{{Epoch: 2}}, 0)
	j.fs.SetHook(nil)
	ok(t, err)
	for _, cut := range cuts {
		l := openStore(t, cut).Get(testRange(0))
		_, err := l.Reconcile(bg, 2, vtop.EpochTable{{Epoch: 2}}, 0) // below the mark that replay has raised
		ok(t, err)
		ok(t, l.Err())
	}
}

// An unreadable page costs only its blocks, like a damaged one (E7). If much is unreadable, the disk may work again
// later, so the journal is kept (I1).
func TestWriteJournal_UnreadablePages(t *testing.T) {
	j := newJournaled(t, 2, func(o *Options) { o.JournalBytes = 128 << 10 })
	for range 10 {
		ok(t, j.write(0, 1, 1000))
	}
	open := func(first, last int64) (*Store, error) {
		disk := j.powerCut()
		disk.SetHook(vfs.Fail(func(op vfs.Op) bool {
			return op.Kind == vfs.OpRead && op.Name == j.file() && op.Off < (last+1)*4096 && op.Off+int64(op.Len) > first*4096
		}, syscall.EIO))
		return tryOpen(disk)
	}
	for page, hasBlocks := range map[int64]bool{0: false, 1: false, 3: true, 31: false} {
		s, err := open(page, page)
		ok(t, err)
		if j.check(s, 1); hasBlocks {
			wantErr(t, s.Get(testRange(0)).Err(), vtop.ErrReplicaLost)
		} else {
			j.check(s, 0)
		}
		ok(t, s.Close())
	}
	for first, last := range map[int64]int64{0: 1, 2: 31} {
		_, err := open(first, last)
		wantErr(t, err, vtop.ErrStorage)
	}
}

// Without its journal, a node does not start. If the operator accepts the loss, its replicas never vote again, even
// though no durable mark shows that records are missing (I10).
func TestWriteJournal_Lost(t *testing.T) {
	j, other := newJournaled(t, 1, secondDisk), newJournaled(t, 1, secondDisk)
	old, foreign := fileBytes(t, j.fs, j.file()), fileBytes(t, other.fs, other.file())
	ok(t, j.s.recycle())
	ok(t, j.s.recycle())
	ok(t, j.write(0, 1, 100))
	for name, lose := range map[string]func(vfs.FS) error{
		"missing":       func(f vfs.FS) error { return f.RemoveAll("/fast") },
		"emptied":       func(f vfs.FS) error { return vfs.WriteFileAtomic(f, j.file(), nil) },
		"shortened":     func(f vfs.FS) error { return vfs.WriteFileAtomic(f, j.file(), fileBytes(t, f, j.file())[:8192]) },
		"swapped":       func(f vfs.FS) error { return vfs.WriteFileAtomic(f, j.file(), foreign) },
		"rolled back":   func(f vfs.FS) error { return vfs.WriteFileAtomic(f, j.file(), old) },
		"no state file": func(f vfs.FS) error { return f.Remove(filepath.Join(testDir, writejournal.StateFile)) },
	} {
		t.Run(name, func(t *testing.T) {
			disk, rng := j.powerCut(), newRand(1)
			ok(t, lose(disk))
			_, err := tryOpen(disk, secondDisk)
			wantErr(t, err, ErrBadDirectory)
			if _, err := TakeSurvey(disk, testDir, nil); err == nil || !strings.Contains(err.Error(), startOnce) {
				t.Errorf("the survey ignores the loss, or names no remedy: %v", err)
			}
			accept := filepath.Join(testDir, layout.AcceptLossFile)
			ok(t, vfs.WriteFileAtomic(disk, accept, nil))
			var cuts []*vfs.CrashFS
			var mu sync.Mutex
			disk.SetHook(func(op vfs.Op) error {
				if !op.Kind.Changes() {
					return nil
				}
				mu.Lock()
				defer mu.Unlock()
				cuts = append(cuts, disk.CrashClone(rng, vfs.AnyPolicy(rng)))
				return nil
			})
			ok(t, openStore(t, disk, secondDisk).Close())
			for _, cut := range cuts {
				wantErr(t, openStore(t, cut, secondDisk).Get(testRange(0)).Err(), vtop.ErrReplicaLost)
				if _, err := cut.Stat(accept); err == nil {
					t.Fatal("the next loss would be accepted too")
				}
			}
		})
	}
}

func TestWriteJournal_MovesOnlyAfterAnOrderlyStop(t *testing.T) {
	j := newJournaled(t, 1, secondDisk)
	disk := j.powerCut()
	if _, err := tryOpen(disk); err == nil || !strings.Contains(err.Error(), "/fast") {
		t.Fatalf("got %v, want an error that names the previous directory", err)
	}
	j.check(openStore(t, disk, secondDisk), 0)
	ok(t, j.s.Close())
	j.opts = nil
	j.checkAfterPowerCut()
}

// A journal that fails costs no epoch, because the log syncs its own file. The failed file is not used again (E9, E10).
func TestWriteJournal_FailureFallsBackToTheSegment(t *testing.T) {
	for name, fault := range map[string]vfs.Hook{
		"failed sync": vfs.Fail(journalSync, syscall.EIO),
		"full disk":   vfs.Fail(vfs.On(vfs.OpWrite, "*"+writejournal.Suffix), syscall.ENOSPC),
	} {
		t.Run(name, func(t *testing.T) {
			j := newJournaled(t, 2, secondDisk)
			j.fs.SetHook(fault)
			ok(t, j.write(0, 1, 100))
			if j.fs.SetHook(nil); commits(j.s) {
				t.Error("the failed file was synced again")
			}
			j.checkAfterPowerCut()
			if j.fs.SetHook(fault); j.s.recycle() == nil {
				t.Error("recycling did not report the fault")
			}
			if j.s.JournalFailure() == nil {
				t.Error("the store does not report the fault")
			}
			j.fs.SetHook(vfs.Fail(segmentSync, syscall.EIO))
			ok(t, j.s.recycle())
			ok(t, j.s.JournalFailure())
			ok(t, j.write(0, 1, 100))
			j.checkAfterPowerCut()
		})
	}
}

// A segment file loses acknowledged bytes. The journal keeps them until Reopen has restored them (I1, E10).
func TestWriteJournal_RestoresASegment(t *testing.T) {
	failedSync := func(mode vfs.SyncFailure) func(*journaled) {
		return func(j *journaled) {
			j.fs.SetSyncFailure(mode)
			j.fs.SetHook(vfs.FailOnce(segmentSync, syscall.EIO))
		}
	}
	for name, fault := range map[string]func(*journaled){
		"cached": failedSync(vfs.KeepCache), "dropped": failedSync(vfs.DropCache), "stuck": failedSync(vfs.StuckCache),
		"short write": func(j *journaled) {
			j.fs.SetHook(vfs.FailOnce(segmentWrite, &vfs.ShortWrite{N: 50, Err: syscall.EIO}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			j := newJournaled(t, 1)
			for range 10 {
				ok(t, j.write(0, 1, 1000))
			}
			fault(j)
			for range 3 {
				wantErr(t, j.s.recycle(), vtop.ErrStorage)
			}
			j.checkAfterPowerCut()
			if !bytes.Equal(mustRead(t, j.logs[0], 0, 12), j.acked[0]) {
				t.Error("the failed log does not serve its acknowledged records")
			}
			ok(t, j.logs[0].Reopen())
			ok(t, j.s.recycle())
			ok(t, j.write(0, 2, 100))
			j.checkAfterPowerCut()
		})
	}
}

// The kernel forgets a failed write-back of a closed file. So between two jobs, a file has no unsynced bytes (E10).
func TestWriteJournal_UnreportedWriteBackLosesNothing(t *testing.T) {
	j := newJournaled(t, 1)
	for range 10 {
		ok(t, j.write(0, 1, 1000))
	}
	j.s.files.drop(j.logs[0].segs[0])
	j.fs.SetSyncFailure(vfs.DropCache)
	j.fs.FailWriteBack(newRand(1), 1)
	ok(t, j.s.recycle())
	j.checkAfterPowerCut()
}

// Reopen takes the journaled bytes from memory. If the file lacks synced bytes too, the replica is lost (I10).
func TestWriteJournal_ReopenWithoutBothCopies(t *testing.T) {
	for missing, want := range []error{nil, vtop.ErrReplicaLost} {
		j := newJournaled(t, 1)
		j.fs.SetHook(vfs.FailOnce(segmentSync, syscall.EIO))
		wantErr(t, j.s.recycle(), vtop.ErrStorage)
		ok(t, vfs.WriteFileAtomic(j.fs, j.logs[0].path(0, layout.Log), j.acked[0][:len(j.acked[0])/2-missing]))
		ok(t, j.fs.Remove(j.file()))
		wantErr(t, j.logs[0].Reopen(), want)
		if ok(t, j.s.recycle()); want == nil {
			j.checkAfterPowerCut()
		}
	}
}

// A disk error during replay fails only that log, and the journal is kept for it (I1, E7).
func TestWriteJournal_FailedReplay(t *testing.T) {
	j := newJournaled(t, 2)
	bad := j.logs[0].path(0, layout.Log)
	j.fs = j.powerCut()
	j.fs.SetHook(vfs.Fail(func(op vfs.Op) bool { return matchLog(op) && op.Name == bad }, syscall.ENOSPC))
	s := openStore(t, j.fs)
	j.logs = []*Log{s.Get(testRange(0)), s.Get(testRange(1))}
	wantErr(t, j.logs[0].Err(), vtop.ErrStorage)
	ok(t, j.write(1, 2, 100))
	wantErr(t, s.recycle(), vtop.ErrStorage)
	j.checkAfterPowerCut()
	j.fs.SetHook(nil)
	ok(t, j.logs[0].Reopen())
	ok(t, s.recycle())
	j.checkAfterPowerCut()
}

// The watchdog must notice a journal disk that hangs.
func TestWriteJournal_ProbeWaitsForItsDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJournaled(t, 0, secondDisk)
		gate := vfs.NewGate(func(op vfs.Op) bool { return strings.HasPrefix(op.Name, "/fast") })
		j.fs.SetHook(gate.Hook)
		defer gate.Open()
		ctx, cancel := context.WithTimeout(bg, time.Minute)
		defer cancel()
		wantErr(t, j.s.Probe(ctx), context.DeadlineExceeded)
	})
}

// Logs write, roll, fail and reopen while the journal is recycled, and any call may fail. Every acknowledged record
// survives (I1).
func TestRace_WriteJournal(t *testing.T) {
	for _, mode := range []vfs.SyncFailure{vfs.KeepCache, vfs.DropCache, vfs.StuckCache} {
		t.Run(fmt.Sprint(mode), func(t *testing.T) {
			j := newJournaled(t, 12, func(o *Options) { o.FlushParallel, o.TickInterval = 6, 100*time.Microsecond })
			var calls atomic.Int64
			j.fs.SetSyncFailure(mode)
			j.fs.SetHook(vfs.Fail(func(op vfs.Op) bool { return op.Kind.Changes() && calls.Add(1)%101 == 0 }, syscall.EIO))
			var wait sync.WaitGroup
			for i, l := range j.logs {
				wait.Go(func() {
					for e := vtop.Epoch(1); e < 80; e++ {
						_ = j.write(i, e, 400)
						for l.Info().State == StateFailed {
							_ = l.Reopen()
						}
						time.Sleep(10 * time.Microsecond)
					}
				})
			}
			wait.Wait()
			s := openStore(t, j.powerCut())
			for i, acked := range j.acked {
				l := s.Get(testRange(i))
				ok(t, l.Err())
				rest := mustRead(t, l, 0, l.End()) // a write that reported an error may be there too
				for len(acked) > 0 {
					b, after, err := batch.Parse(rest, 0)
					ok(t, err)
					acked, rest = bytes.TrimPrefix(acked, b), after
				}
			}
		})
	}
}

// The process ends after Reopen has renamed a restored segment into place, but before the directory is synced. The next
// start empties the journal without opening the replica. A power cut must not bring back the old file (I1).
func TestWriteJournal_ReplaySyncsTheDirectory(t *testing.T) {
	j := newJournaled(t, 1)
	j.fs.SetHook(vfs.FailOnce(segmentSync, syscall.EIO))
	wantErr(t, j.s.recycle(), vtop.ErrStorage)
	renamed := false
	j.fs.SetHook(vfs.Fail(func(op vfs.Op) bool {
		renamed = renamed || op.Kind == vfs.OpRename
		return renamed && op.Kind == vfs.OpSyncDir
	}, syscall.EIO))
	wantErr(t, j.logs[0].Reopen(), vtop.ErrStorage)
	j.fs = j.fs.KillClone()
	openStore(t, j.fs, lazily)
	j.checkAfterPowerCut()
}

// A log that failed because the disk is full needs no space to reopen, so it can still vote and serve reads (E9).
func TestWriteJournal_ReopenOnAFullDisk(t *testing.T) {
	j := newJournaled(t, 1)
	j.fs.SetCapacity(0)
	j.fillAllocation(0)
	ok(t, j.logs[0].Reopen())
	j.check(j.s, 0)
	j.fs.SetCapacity(1 << 30)
	ok(t, j.write(0, 2, 500))
	j.checkAfterPowerCut()
}

// A block reaches the journal although both syncs of its round fail. Reopen discards its records, so replay must not
// write them over their successors (I2).
func TestWriteJournal_BlockOfAFailedRoundIsStale(t *testing.T) {
	j := newJournaled(t, 1)
	j.fs.SetSyncFailure(vfs.KeepCache)
	j.fs.SetHook(vfs.Fail(vfs.On(vfs.OpSyncData, "*"), syscall.EIO))
	wantErr(t, j.write(0, 1, 100), vtop.ErrStorage)
	j.fs.SetHook(nil)
	ok(t, j.logs[0].Reopen())
	ok(t, j.write(0, 2, 500))
	j.check(openStore(t, j.fs.KillClone()), 0)
}

// A full disk accepts no write that would replace the files, so the start must free their space (E9).
func TestWriteJournal_SmallerSizeFreesSpace(t *testing.T) {
	j := newJournaled(t, 1, roomy)
	killed := j.fs.KillClone()
	ok(t, j.s.Close())
	for _, disk := range []*vfs.CrashFS{killed, j.fs} {
		s, err := Open(disk, j.s.dir, Options{Fence: j.s.opt.Fence, JournalBytes: 1 << 20})
		ok(t, err)
		if info, _ := disk.Stat(j.file()); info.Size > 1<<20 {
			t.Errorf("the file still has %d bytes", info.Size)
		}
		j.check(openStore(t, disk.CrashClone(newRand(1), vfs.KeepNone())), 0)
		ok(t, s.Close())
	}
}

// commits reports whether the write journal has made the blocks durable.
func commits(s *Store, blocks ...writejournal.Block) bool {
	durable, _ := s.writes.Commit(blocks)
	return durable
}
