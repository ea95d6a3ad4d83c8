package storage

import (
	"fmt"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/vfs"
)

// A batch's CRC does not cover its epoch. If recovery believed a changed epoch, the replica would truncate
// acknowledged records as divergent, and then vote (I10).
func TestMarks_ChangedEpochIsDamage(t *testing.T) {
	epochs := []vtop.Epoch{2, 2, 4, 4, 6}
	for _, stop := range []string{"checkpoint", "orderly", "killed", "truncated"} {
		fsys := vfs.NewCrashFS(1)
		s, l := newLogOn(t, fsys)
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
			ok(t, s.writes.Recycle(s.syncTails)) // or replay would undo the damage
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
