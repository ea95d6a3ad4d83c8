package storage

import (
	"fmt"
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/journal"
	"github.com/vtop-log/vtop/storage/vfs"
)

// A batch's CRC does not cover its epoch. If recovery believed a changed epoch, the replica would truncate
// acknowledged records as divergent, and then vote (I10).
func TestMarks_ChangedEpochIsDamage(t *testing.T) {
	epochs := []vtop.Epoch{2, 2, 4, 4, 6}
	for _, stop := range []string{"checkpoint", "orderly", "killed", "truncated"} {
		fsys, s, l := newDiskLog(t)
		for _, e := range epochs {
			mustLead(t, l, e, plainBatch(1, 10, 1))
		}
		mustFlush(t, l)
		size := int(l.bytes) / len(epochs)
		switch stop {
		case "checkpoint":
			checkpointing(&s.opt)
			ok(t, s.Close())
		case "orderly":
			ok(t, s.Close())
		case "killed":
			ok(t, s.writes.Recycle(func() error { return s.syncTails(0) })) // or replay would undo the damage
			ok(t, s.Tick())
		case "truncated":
			mustLead(t, l, 6, plainBatch(1, 10, 1))
			mustFlush(t, l)
			ok(t, s.Tick())
			_, err := l.Reconcile(bg, 7, vtop.EpochTable{{Epoch: 6, Start: 4}, {Epoch: 7, Start: 5}}, 0)
			ok(t, err)
		}
		for i, was := range epochs {
			for e := vtop.Epoch(1); e <= 7; e++ {
				t.Run(fmt.Sprintf("%s/batch %d/epoch %d", stop, i, e), func(t *testing.T) {
					disk := fsys.KillClone()
					edit(t, disk, l.segs[0].path, func(b []byte) []byte { b[i*size+15] = byte(e); return b })
					again := openStore(t, disk)
					again.verifySkipped()
					if err := again.Get(l.rng).Err(); e == was {
						ok(t, err)
					} else {
						wantErr(t, err, vtop.ErrReplicaLost)
					}
				})
			}
		}
	}
}

func TestMarks_ReasonForAFileThatEndsBetweenBatches(t *testing.T) {
	for segment := range 3 {
		fsys, l := stoppedLog(t)
		s := l.segs[segment]
		edit(t, fsys, s.path, func(b []byte) []byte { return b[:s.index.last] })
		if got := openStore(t, fsys).Get(l.rng).Info().Reason; !strings.Contains(got, "the file ends there") {
			t.Errorf("segment %d: the reason is %q, want the end of the file", segment, got)
		}
	}
}

// If Tick visits the idle log, it waits for the lock until the test times out.
func TestTick_VisitsOnlyLogsThatChanged(t *testing.T) {
	s, l := newLogOn(t, vfs.NewCrashFS(1))
	idle := func() journal.State {
		for range checkpointTicks {
			ok(t, s.Tick())
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		ok(t, s.Tick())
		return s.journal.Get(l.key())
	}
	idle()
	leadSequence(t, l, 120)
	mustFlush(t, l)
	if got := idle(); got.Mark != 120 {
		t.Fatalf("after a flush: got %+v, want the mark 120", got)
	}
	m, _, err := l.sealer.compute(0)
	ok(t, err)
	ok(t, l.Seal(0, m.Root))
	if got := idle(); got.Sealed != m.End || got.Epochs.Records != uint32(120-m.End) {
		t.Fatalf("after a seal: got %+v, want the unsealed records to begin at %d", got, m.End)
	}
}
