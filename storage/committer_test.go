package storage

import (
	"bytes"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

func roomy(o *Options) { o.JournalBytes, o.SegmentBytes = 2<<20, 2<<20 }

// recycleInBackground returns once recycling waits for the disk.
func (j *journaled) recycleInBackground() <-chan error {
	done := make(chan error, 1)
	go func() { done <- j.s.recycle() }()
	synctest.Wait()
	return done
}

// A read returns the same whether its batches are in the file, in memory or in both.
func TestCommitter_ReadsSpanFileAndMemory(t *testing.T) {
	j, rng := newJournaled(t, 1, roomy), newRand(1)
	l := j.logs[0]
	var writes *atomic.Int64
	for range 2 {
		ok(t, j.s.recycle())
		writes = countOps(j.fs, segmentWrite)
		for range 30 {
			ok(t, j.write(0, 1, rng.IntN(900)))
		}
	}
	if writes.Load() > 0 {
		t.Fatalf("small writes caused %d writes of their segment", writes.Load())
	}
	onDisk := openStore(t, j.powerCut()).Get(l.rng)
	for range 2000 {
		spec := readSpec{from: vtop.Offset(rng.IntN(63)), limit: vtop.Offset(rng.IntN(90)),
			maxBytes: rng.IntN(1 << rng.IntN(17)), atMost: rng.IntN(2) == 0}
		want, wantNext, _, err := onDisk.read(spec, nil)
		ok(t, err)
		got, next, _, err := l.read(spec, make([]byte, rng.IntN(4000)))
		if err != nil || next != wantNext || !bytes.Equal(got, want) {
			t.Fatalf("%+v: got %d bytes up to %d, want %d up to %d: %v", spec, len(got), next, len(want), wantNext, err)
		}
	}
}

// Writes don't wait for the sync of their segment. If it fails, those that were acknowledged meanwhile survive (I1).
func TestCommitter_ContinuesDuringASegmentSync(t *testing.T) {
	for _, fault := range []error{nil, syscall.EIO} {
		synctest.Test(t, func(t *testing.T) {
			j := newJournaled(t, 1)
			segment, round := vfs.NewGate(segmentSync), vfs.NewGate(journalSync)
			j.fs.SetSyncFailure(vfs.StuckCache)
			j.fs.SetHook(vfs.Chain(segment.Hook, vfs.FailOnce(segmentSync, fault)))
			recycled := j.recycleInBackground()
			ok(t, j.write(0, 1, 10))
			j.fs.SetHook(round.Hook)
			last := plainBatch(1, 100, 7)
			mustLead(t, j.logs[0], 1, last)
			synctest.Wait()
			segment.Open()
			synctest.Wait()
			round.Open()
			synctest.Wait()
			wantErr(t, <-recycled, fault)
			j.acked[0] = append(j.acked[0], last...)
			j.checkAfterPowerCut()
			ok(t, j.logs[0].Reopen())
			ok(t, j.s.recycle())
			j.check(j.s, 0)
			j.checkAfterPowerCut()
		})
	}
}

// While a round hangs, the acknowledged records reach their segments, whatever else their logs wait for.
func TestCommitter_HungJournalDoesNotKeepRecords(t *testing.T) {
	for _, closing := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			j := newJournaled(t, 4, secondDisk)
			round := vfs.NewGate(journalSync)
			j.fs.SetHook(round.Hook)
			later := make([][]byte, len(j.logs))
			for i, sizes := range [][]int{{100, 100 << 10}, {100}, {100, 40 << 10, 100}, nil} { // some roll the segment
				for _, size := range sizes {
					b := plainBatch(1, size, 7)
					mustLead(t, j.logs[i], 1, b)
					later[i] = append(later[i], b...)
					synctest.Wait()
				}
			}
			if closing {
				go j.s.Close()
			} else {
				j.s.RescueJournaled()
			}
			synctest.Wait()
			for i, l := range j.logs {
				if got := fileBytes(t, j.powerCut(), l.path(0, layout.Log)); !bytes.Equal(got, j.acked[i]) {
					t.Errorf("closing %t: segment %d has %d bytes, want %d", closing, i, len(got), len(j.acked[i]))
				}
				j.acked[i] = append(j.acked[i], later[i]...)
			}
			round.Open()
			synctest.Wait()
			j.checkAfterPowerCut()
		})
	}
}

// I13.
func TestCommitter_MemoryIsLimitedByTheJournal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJournaled(t, 20)
		held := func() (bytes int64) {
			synctest.Wait()
			for _, l := range j.logs {
				for _, c := range l.buffer.chunks {
					bytes += int64(cap(c.data))
				}
			}
			return bytes
		}
		for i := range 1000 {
			if ok(t, j.write(i%20, 1, 100)); held() > 2*j.s.opt.JournalBytes {
				t.Fatalf("%d bytes are in memory after %d writes", held(), i+1)
			}
			if i%300 == 0 {
				ok(t, j.s.recycle())
			}
		}
		if ok(t, j.s.recycle()); held() > 0 {
			t.Errorf("%d bytes are in memory after recycling", held())
		}
	})
}

func TestCommitter_SlowCallbackDelaysOnlyItsLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j, ends := newJournaled(t, 2), make(chan vtop.Offset)
		j.logs[0].OnDurable(func(end vtop.Offset, _ error) { ends <- end })
		ok(t, j.write(0, 1, 100))
		mustLead(t, j.logs[0], 1, plainBatch(1, 100, 1))
		ok(t, j.write(1, 1, 100))
		if first, second := <-ends, <-ends; first != 3 || second != 4 {
			t.Errorf("the callback got %d and %d, want 3 and 4", first, second)
		}
	})
}

// An operator may have to recover a range from the files of a lost replica.
func TestCommitter_LostReplicaCompletesItsFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJournaled(t, 1)
		ok(t, j.logs[0].Lose("a test"))
		if synctest.Wait(); !bytes.Equal(fileBytes(t, j.powerCut(), j.logs[0].path(0, layout.Log)), j.acked[0]) {
			t.Error("the file differs from the acknowledged records")
		}
	})
}

// The clock is virtual. 10,000 writes a second arrive for 0.5 s, of which the first 0.2 s don't count.
func TestCommitter_BusyJournalKeepsItsInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJournaled(t, 50, roomy, func(o *Options) { o.JournalInterval = 5 * time.Millisecond })
		syncs := countOps(j.fs, journalSync)
		for i := range 5000 {
			if i == 2000 {
				syncs.Store(0)
			}
			mustLead(t, j.logs[i%50], 1, plainBatch(1, 10, 1))
			time.Sleep(100 * time.Microsecond)
		}
		if n := syncs.Load(); n < 59 || n > 61 {
			t.Errorf("the journal was synced %d times in 0.3 s, want about 60", n)
		}
	})
}

// Many logs share rounds, while their segments are written and the journal is recycled. The power fails before every
// call. Each log then has all that its callback had reported, and only what was appended (I1, I2).
func TestCrashSweep_SharedRounds(t *testing.T) {
	for seed := range sweeps() {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { sweepSharedRounds(t, seed) })
		})
	}
}

func sweepSharedRounds(t *testing.T, seed uint64) {
	type cut struct {
		disk     *vfs.CrashFS
		reported []vtop.Offset
	}
	j := newJournaled(t, 4, func(o *Options) { o.SmallRoundBytes, o.SegmentBytes = 2000, 12<<10 })
	var mu sync.Mutex
	var cuts []cut
	reported, diskRand, rng := make([]vtop.Offset, len(j.logs)), newRand(seed), newRand(seed+100)
	for i, l := range j.logs {
		l.OnDurableInline(func(end vtop.Offset, _ error) {
			mu.Lock()
			defer mu.Unlock()
			reported[i] = max(reported[i], end)
		})
	}
	j.fs.SetHook(func(op vfs.Op) error {
		if op.Kind.Changes() {
			time.Sleep(time.Duration(op.N*7%11) * 100 * time.Microsecond)
			mu.Lock()
			defer mu.Unlock()
			cuts = append(cuts, cut{j.fs.CrashClone(diskRand, vfs.AnyPolicy(diskRand)), slices.Clone(reported)})
		}
		return nil
	})
	var recycling sync.WaitGroup
	recycling.Go(func() {
		for range 6 {
			if time.Sleep(5 * time.Millisecond); j.s.recycle() != nil {
				t.Error("recycling failed")
			}
		}
	})
	appended := j.acked
	for n := range uint64(200) {
		i, b := rng.IntN(len(j.logs)), plainBatch(1, rng.IntN(1<<rng.IntN(13)), n)
		mustLead(t, j.logs[i], 1, b)
		appended[i] = append(appended[i], b...)
		time.Sleep(400 * time.Microsecond)
	}
	recycling.Wait()
	ok(t, j.s.Close())
	for n, c := range cuts {
		s := openStore(t, c.disk)
		for i, want := range c.reported {
			l := s.Get(testRange(i))
			if ok(t, l.Err()); l.End() < want || !bytes.HasPrefix(appended[i], mustRead(t, l, 0, l.End())) {
				t.Fatalf("cut %d: log %d ends at %d, want its appended records up to %d", n, i, l.End(), want)
			}
		}
	}
}

// Close waits for a probe of the hung disk, so it must complete the segments first.
func TestClose_HungProbeDoesNotKeepRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJournaled(t, 1, secondDisk)
		probe := vfs.NewGate(vfs.On(vfs.OpSync, layout.ProbeFile))
		j.fs.SetHook(probe.Hook)
		go func() { _ = j.s.Probe(bg) }()
		synctest.Wait()
		go j.s.Close()
		synctest.Wait()
		if got := fileBytes(t, j.powerCut(), j.logs[0].path(0, layout.Log)); !bytes.Equal(got, j.acked[0]) {
			t.Errorf("the segment has %d bytes, want %d", len(got), len(j.acked[0]))
		}
		probe.Open()
		synctest.Wait()
	})
}
