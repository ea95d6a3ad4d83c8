package storage

import (
	"errors"
	"fmt"
	"syscall"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/vfs"
)

// A sync fails, the process exits, and the next process finds the lost data in the page cache. Everything that it
// reports as durable, including its own appends, must survive a power cut (E10).
func TestRecover_FailedWriteBack(t *testing.T) {
	for name, mode := range map[string]vfs.SyncFailure{"cached": vfs.KeepCache, "dropped": vfs.DropCache,
		"new blocks": vfs.StuckCache} {
		for _, keepPages := range []bool{false, true} {
			for _, marked := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s, cache can be emptied %v, marked %v", name, !keepPages, marked), func(t *testing.T) {
					fsys := vfs.NewCrashFS(1)
					fsys.SetSyncFailure(mode)
					s, l := newLogOn(t, fsys, func(o *Options) { o.SegmentBytes = 1 << 20 })
					mustLead(t, l, 1, plainBatch(1, 6000, 1))
					mustFlush(t, l)
					if marked {
						ok(t, s.Tick())
					}
					fsys.SetHook(vfs.Fail(vfs.On(vfs.OpSyncData, "*.log"), syscall.EIO))
					mustLead(t, l, 1, plainBatch(1, 40_000, 2))
					if err := l.Flush(bg); !errors.Is(err, vtop.ErrStorage) {
						t.Fatalf("flush: %v", err)
					}
					next := fsys.KillClone()
					if keepPages {
						next.KeepPages()
					}
					l = openStore(t, next).Get(testRange(0))
					ok(t, l.Err())
					if l.Durable() < 1 {
						t.Fatal("a record that was synced is gone")
					}
					mustLead(t, l, 2, plainBatch(1, 40_000, 3))
					mustFlush(t, l)
					want := mustRead(t, l, 0, l.Durable())
					after := openStore(t, next.CrashClone(newRand(1), vfs.KeepNone())).Get(testRange(0))
					ok(t, after.Err())
					if after.End() != l.Durable() || string(mustRead(t, after, 0, after.End())) != string(want) {
						t.Errorf("the log ends at %d after a power cut, %d was reported as durable", after.End(), l.Durable())
					}
				})
			}
		}
	}
}
