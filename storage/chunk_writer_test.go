package storage

import (
	"bytes"
	"fmt"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/vfs"
)

// inPieces makes rounds of a few hundred bytes large, so that pieces end inside of batches and disk blocks.
func inPieces(o *Options) { o.SmallRoundBytes = 250 }

// countOps counts the calls that match from now on.
func countOps(fsys *vfs.CrashFS, match vfs.Match) *atomic.Int64 {
	var count atomic.Int64
	fsys.SetHook(func(op vfs.Op) error {
		if match(op) {
			count.Add(1)
		}
		return nil
	})
	return &count
}

// The rounds follow journaled records, have several chunks, and cross the end of a segment. Before every call, the
// power is cut, or the process is killed first.
func TestCrashSweep_RoundsInPieces(t *testing.T) {
	for seed := range sweeps() {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { sweepPieces(t, seed) })
		})
	}
}

func sweepPieces(t *testing.T, seed uint64) {
	type crash struct {
		fs      *vfs.CrashFS
		op      vfs.Op
		durable vtop.Offset
	}
	j, cuts, sizes := newJournaled(t, 1, inPieces), newRand(seed), newRand(seed+1)
	l, written, syncs := j.logs[0], j.acked[0], 0
	var crashes []crash
	j.fs.SetHook(func(op vfs.Op) error {
		if segmentSync(op) {
			syncs++
		}
		if op.Kind.Changes() {
			crashes = append(crashes, crash{j.fs.CrashClone(cuts, vfs.AnyPolicy(cuts)), op, l.Durable()},
				crash{j.fs.KillClone(), op, l.Durable()})
		}
		return nil
	})
	const rounds, batches = 3, 3
	for range rounds {
		// A disk without delays would soon get a window without a limit.
		j.s.throttle.lane = newThrottle(j.s.opt).lane
		j.s.throttle.lane.NoteSmall()
		var round []byte
		for i := range vtop.Offset(batches) {
			round = append(round, stamped(plainBatch(1, 2000+sizes.IntN(5000), uint64(l.End()+i)), l.End()+i, 1)...)
		}
		_, err := l.AppendFollow(1, vtop.FenceFollow, l.End()/8*8, round) // the last round begins a segment
		ok(t, err)
		mustFlush(t, l)
		synctest.Wait()
		written = append(written, round...)
	}
	j.fs.SetHook(nil)
	if syncs < 3*rounds {
		t.Fatalf("%d rounds had only %d syncs", rounds, syncs)
	}
	for _, c := range append(crashes, crash{fs: j.powerCut(), durable: l.End()}) {
		for range 2 { // what the first start calls durable must survive another power cut
			after := openStore(t, c.fs, journaling).Get(testRange(0))
			if got := mustRead(t, after, 0, after.End()); after.End() < c.durable || !bytes.HasPrefix(written, got) {
				t.Fatalf("crash before %v: the log ends at %d, want the written records up to %d", c.op, after.End(), c.durable)
			}
			c.fs, c.durable = c.fs.CrashClone(cuts, vfs.KeepNone()), after.Durable()
		}
	}
}

// Like TestCrashSweep_WriteJournal, with journal files that are filled in pieces.
func TestCrashSweep_JournalInPieces(t *testing.T) {
	for seed := range (sweeps() + 3) / 4 {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { sweep(t, seed+200, journaling, inPieces) })
		})
	}
}

func TestPieces_AFailedSyncEndsTheRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j, syncs := newJournaled(t, 1, inPieces), 0
		j.fs.SetHook(func(op vfs.Op) error {
			if segmentSync(op) {
				if syncs++; syncs == 2 {
					return syscall.EIO
				}
			}
			return nil
		})
		wantErr(t, j.write(0, 1, 20_000), vtop.ErrStorage)
		if durable := j.logs[0].Durable(); syncs != 2 || durable != 2 {
			t.Errorf("%d syncs, and the durable end is %d; want 2 and 2", syncs, durable)
		}
		j.checkAfterPowerCut()
	})
}

func TestPieces_OnlyForSmallWritesThatWouldWait(t *testing.T) {
	for _, c := range []struct {
		name     string
		smallLog int
		journal  string
		want     bool
	}{
		{"of another range", 1, "", true},
		{"of the bulk producer itself", 0, "", false},
		{"on another disk", 1, "/fast", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j := newJournaled(t, 2, inPieces, func(o *Options) { o.JournalDir = c.journal })
				time.Sleep(time.Minute)
				ok(t, j.write(0, 1, 5000))
				ok(t, j.write(c.smallLog, 1, 100))
				syncs := countOps(j.fs, segmentSync)
				ok(t, j.write(0, 1, 5000))
				if got := syncs.Load() > 1; got != c.want {
					t.Errorf("the large round had %d syncs", syncs.Load())
				}
			})
		})
	}
}

func TestPieces_LargeRoundsLeaveASlotForSmallOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJournaled(t, 6, inPieces, func(o *Options) { o.FlushParallel = 4 })
		gate := vfs.NewGate(segmentSync)
		time.AfterFunc(time.Minute, gate.Open)
		j.fs.SetHook(gate.Hook)
		for _, l := range j.logs[1:] {
			mustLead(t, l, 1, plainBatch(1, 5000, 1))
		}
		synctest.Wait()
		began := time.Now()
		ok(t, j.write(0, 1, 100))
		if waited := time.Since(began); waited > 0 {
			t.Errorf("the small write waited for %s", waited)
		}
	})
}
