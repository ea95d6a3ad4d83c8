package storage

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

// roundWatch checks at the file system level that no tail is written during a round, and that all earlier writes had
// a WriteOut.
type roundWatch struct {
	t       *testing.T
	mu      sync.Mutex
	running bool
	rounds  int
	pending map[string]bool
}

func (w *roundWatch) Hook(op vfs.Op) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch tail := strings.HasSuffix(op.Name, layout.Log); {
	case op.Kind == vfs.OpWrite && tail:
		if w.running {
			w.t.Errorf("%s while a round runs", op)
		}
		w.pending[op.Name] = true
	case op.Kind == vfs.OpWriteOut:
		delete(w.pending, op.Name)
	case op.Kind == vfs.OpSyncData:
		delete(w.pending, op.Name)
		w.mu.Unlock()
		time.Sleep(200 * time.Microsecond) // without disk latency, syncs would not overlap on a fast machine
		w.mu.Lock()
	case op.Kind == vfs.OpSyncFS:
		if len(w.pending) > 0 || w.running {
			w.t.Errorf("a round began during another (%v) or before WriteOut of %v", w.running, w.pending)
		}
		w.rounds++
		w.running = true
		w.mu.Unlock()
		time.Sleep(100 * time.Microsecond)
		w.mu.Lock()
		w.running = false
	}
	return nil
}

// More logs than there are flush slots concurrently append, sync, roll, fail and reopen. Every acknowledged record
// must be on disk.
func TestRace_GatheredLogs(t *testing.T) {
	const logs = 16
	for _, parallel := range []int{2, 6, 128} {
		t.Run(fmt.Sprintf("parallel=%d", parallel), func(t *testing.T) {
			fsys := vfs.NewCrashFS(1)
			watch := &roundWatch{t: t, pending: map[string]bool{}}
			s, all := newLogs(t, fsys, logs, func(o *Options) {
				o.GatherSyncs, o.FlushParallel, o.ZeroStepBytes, o.SegmentBytes = 5, parallel, -1, 16<<10
			})
			fsys.SetHook(watch.Hook)
			var wait sync.WaitGroup
			for i, l := range all {
				wait.Go(func() { gatheredLog(t, l, i) })
			}
			wait.Wait()
			if watch.rounds == 0 {
				t.Error("nothing was gathered")
			}
			ends := durableRecords(t, fsys, logs)
			for i, l := range all {
				checkLog(t, l)
				if ends[i] != l.End() {
					t.Errorf("log %d: %d on disk, end %d", i, ends[i], l.End())
				}
			}
			ok(t, s.Close())
		})
	}
}

// gatheredLog runs random leader operations on one log.
func gatheredLog(t *testing.T, l *Log, seed int) {
	rng := newRand(uint64(seed))
	epoch := vtop.Epoch(1)
	for i := range 40 {
		if _, _, err := l.AppendLead(epoch, plainBatch(1+rng.IntN(3), 10+rng.IntN(2000), uint64(i))); err != nil {
			t.Errorf("append: %v", err)
			return
		}
		switch rng.IntN(12) {
		case 0:
			if _, err := l.Roll(epoch, testTime(), 0); err != nil {
				t.Errorf("roll: %v", err)
			}
		case 1: // fail and reopen
			mustFlush(t, l)
			l.fail(errors.New("test"))
			if err := l.Reopen(); err != nil {
				t.Errorf("reopen: %v", err)
			}
			epoch++
		case 2, 3:
		default:
			if err := l.Flush(context.Background()); err != nil {
				t.Errorf("flush: %v", err)
			}
		}
	}
	mustFlush(t, l)
}

// Like TestRace_GatheredLogs, on a real disk with shared syncs if supported. All records must survive a restart.
func TestStore_GatheredOnARealDisk(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	fsys := vfs.NewFaultFS(vfs.OS())
	opt := testOptions()
	opt.Reserve, opt.SegmentBytes, opt.GatherSyncs = 1, 64<<10, 4
	s, err := Open(fsys, dir, opt)
	ok(t, err)
	s.openGatherNow()
	possible := s.gather.fs != nil
	var calls counter
	fsys.SetHook(calls.Hook)
	var ends []vtop.Offset
	var all []*Log
	for i := range 16 {
		l, err := s.Create(testRange(i), vtop.ReplicaID(i+1), 0)
		ok(t, err)
		all = append(all, l)
	}
	var wait sync.WaitGroup
	for i, l := range all {
		wait.Go(func() { gatheredLog(t, l, i) })
	}
	wait.Wait()
	if rounds := calls[vfs.OpSyncFS].Load(); possible != (rounds > 0) {
		t.Errorf("%d rounds, possible: %v", rounds, possible)
	}
	for _, l := range all {
		ends = append(ends, l.End())
	}
	ok(t, s.Close())
	s, err = Open(fsys, dir, opt)
	ok(t, err)
	for i := range all {
		l := s.Get(testRange(i))
		ok(t, l.Err())
		if l.End() != ends[i] {
			t.Errorf("log %d ends at %d, want %d", i, l.End(), ends[i])
		}
		mustRead(t, l, l.Start(), l.End())
	}
	ok(t, s.Close())
}
