package storage

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/storage/writejournal"
)

// eraseTime is the time that the manual states.
const eraseTime = 2 * time.Minute

var secret = []byte("a record that must not stay")

func ticking(o *Options) { o.TickInterval = time.Second }

// writeSecret writes a small record to the first log.
func (j *journaled) writeSecret() {
	j.t.Helper()
	b := batch.Build(batch.Spec{Records: []batch.Record{{Value: secret}}})
	_, _, err := j.logs[0].AppendLead(1, b)
	ok(j.t, errors.Join(err, j.logs[0].Flush(bg)))
	if j.acked[0] = append(j.acked[0], b...); !j.hasSecret(j.fs) {
		j.t.Fatal("the record did not use the journal")
	}
}

func (j *journaled) hasSecret(fsys vfs.FS) bool {
	for _, name := range []string{"0", "1"} {
		data, err := vfs.ReadFile(fsys, filepath.Join(j.s.writes.Dir(), name+writejournal.Suffix), 1<<30)
		if !errors.Is(err, fs.ErrNotExist) {
			ok(j.t, err)
		}
		if bytes.Contains(data, secret) {
			return true
		}
	}
	return false
}

func (j *journaled) wantNoSecret() {
	j.t.Helper()
	if j.hasSecret(j.fs) || j.hasSecret(j.powerCut()) {
		j.t.Fatal("the journal still has the record")
	}
}

// burst writes the secret far into a file, where a few later writes don't reach.
func (j *journaled) burst() {
	j.t.Helper()
	for range 5 {
		ok(j.t, j.write(0, 1, 2000))
	}
	j.writeSecret()
}

func TestErase_WithinTheStatedTime(t *testing.T) {
	for _, dir := range []string{"", "/fast"} {
		for name, pause := range map[string]time.Duration{"idle": eraseTime, "few writes": 3 * time.Second,
			"a write in every other turn": 41 * time.Second} {
			t.Run(name+dir, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					j := newJournaled(t, 2, ticking, func(o *Options) { o.JournalDir = dir })
					time.Sleep(eraseTime)
					ok(t, j.write(1, 1, 10)) // wakes the journal
					synctest.Wait()
					j.burst()
					for range eraseTime / pause {
						time.Sleep(pause)
						if pause < eraseTime {
							ok(t, j.write(1, 1, 10))
						}
					}
					j.wantNoSecret()
					time.Sleep(eraseTime)
					ops := j.fs.Ops()
					if time.Sleep(10 * time.Minute); j.fs.Ops() != ops {
						t.Errorf("an idle store changed its disk %d times", j.fs.Ops()-ops)
					}
					j.checkAfterPowerCut()
				})
			})
		}
	}
}

func TestErase_AtAnOrderlyStop(t *testing.T) {
	for _, dir := range []string{"", "/fast"} {
		j := newJournaled(t, 2, func(o *Options) { o.JournalDir = dir })
		j.burst()
		ok(t, j.s.recycle())
		j.burst()
		ok(t, j.s.Close())
		j.wantNoSecret()
		j.checkAfterPowerCut()
	}
}

// A crash has left a released file, and the journal then gets a disk of its own.
func TestErase_InTheDataDirectoryAfterAMove(t *testing.T) {
	j := newJournaled(t, 1)
	j.burst()
	ok(t, j.s.writes.Recycle(func() error { return j.s.syncTails(0) }))
	ok(t, j.s.writes.Recycle(func() error { return j.s.syncTails(0) }))
	cut := j.powerCut()
	if j.check(openStore(t, cut, secondDisk), 0); !j.hasSecret(j.fs) || j.hasSecret(cut) {
		t.Error("the record is not only in the files from before the move")
	}
}

// Under a steady load, the blocks overwrite each other.
func TestErase_CostsABusyJournalLittle(t *testing.T) {
	j := newJournaled(t, 5, growing)
	r := newRecycler(j.s)
	j.load(r)
	var blocks, zeros atomic.Int64
	for counter := range 10 {
		j.fs.SetHook(func(op vfs.Op) error {
			if op.Kind == vfs.OpWrite && strings.HasSuffix(op.Name, writejournal.Suffix) {
				blocks.Add(int64(op.Len))
			}
			return nil
		})
		ok(t, j.write(0, 1, 100+counter%4*5000)) // so that the uses differ
		j.fill()
		before := blocks.Load()
		ok(t, r.recycle(time.Now(), 0))
		zeros.Add(blocks.Load() - before)
	}
	if t.Logf("%d of %d bytes", zeros.Load(), blocks.Load()); zeros.Load() > blocks.Load()/20 {
		t.Errorf("recycling wrote %d of the journal's %d bytes, want at most 5 %%", zeros.Load(), blocks.Load())
	}
}

// eraseSteps erases the rest of a longer use next to an active file, and then both files.
func (j *journaled) eraseSteps(r *recycler, each func(recycle func() error)) {
	for turn := range 5 {
		if turn < 3 {
			ok(j.t, j.write(1, 1, 10))
		}
		each(func() error { return r.recycle(time.Now(), 0) })
	}
}

// No crash loses a record (I1), and the next start leaves no old one.
func TestErase_CrashAtEveryCall(t *testing.T) {
	for _, dir := range []string{"", "/fast"} {
		j := newJournaled(t, 2, func(o *Options) { o.JournalDir = dir })
		j.burst()
		rng := newRand(1)
		crashIn := func(step func() error) {
			var cuts []*vfs.CrashFS
			var mu sync.Mutex
			j.fs.SetHook(func(op vfs.Op) error {
				if op.Kind.Changes() {
					mu.Lock()
					defer mu.Unlock()
					cuts = append(cuts, j.fs.KillClone(), j.powerCut(), j.fs.CrashClone(rng, vfs.AnyPolicy(rng)))
				}
				return nil
			})
			ok(t, step())
			j.fs.SetHook(nil)
			for _, cut := range cuts {
				s := openStore(t, cut, j.opts...)
				j.check(s, 0)
				if j.check(s, 1); j.hasSecret(cut) {
					t.Fatal("the journal has the record after a start")
				}
				ok(t, s.Close())
			}
		}
		j.eraseSteps(newRecycler(j.s), crashIn)
		j.wantNoSecret()
		ok(t, j.s.recycle())
		j.burst()
		crashIn(j.s.Close)
	}
}

// A file that cannot be erased is removed, and no write fails (E10).
func TestErase_FailureAtEveryCall(t *testing.T) {
	for call, failed := int64(1), true; failed; call++ {
		t.Run(fmt.Sprint("call=", call), func(t *testing.T) {
			j := newJournaled(t, 2)
			j.burst()
			j.fs.SetSyncFailure(vfs.DropCache)
			r := newRecycler(j.s)
			var calls atomic.Int64
			j.eraseSteps(r, func(recycle func() error) {
				j.fs.SetHook(vfs.Fail(func(op vfs.Op) bool {
					return op.Kind.Changes() && strings.HasSuffix(op.Name, writejournal.Suffix) && calls.Add(1) == call
				}, syscall.EIO))
				_ = recycle()
				j.fs.SetHook(nil)
			})
			failed = calls.Load() >= call
			ok(t, r.recycle(time.Now(), 0))
			j.wantNoSecret()
			ok(t, j.write(1, 1, 10))
			j.checkAfterPowerCut()
		})
	}
}
