package sim

import (
	"math/rand/v2"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/storage/writejournal"
)

// disk hooks into the file system calls of one process. It delays syncs, fails them, or kills the process in a call.
type disk struct {
	p *process

	mu     sync.Mutex
	rng    *rand.Rand
	live   bool          // the store is open: syncs take time
	slow   time.Duration // the most that is added to a sync, at random
	fail   bool          // the next sync of a log fails
	frozen chan struct{} // the process is paused until this is closed; nil: it runs
	dieIn  int           // modifying calls until the process dies; 0 means never
	died   func()
	// syncDelay is added in full to each sync, including those of the Raft log.
	syncDelay time.Duration
}

// hook is a vfs.Hook.
func (d *disk) hook(op vfs.Op) error {
	d.mu.Lock()
	frozen := d.frozen
	d.mu.Unlock()
	if frozen != nil {
		<-frozen
	}
	d.mu.Lock()
	if d.dieIn > 0 && op.Kind.Changes() {
		if d.dieIn--; d.dieIn == 0 {
			died := d.died
			d.mu.Unlock()
			d.p.dead.Store(true)
			died()
			return vfs.ErrPowerCut
		}
	}
	if d.fail && op.Kind == vfs.OpSyncData && strings.HasSuffix(op.Name, ".log") {
		d.fail = false
		d.mu.Unlock()
		d.p.host.world.trace.note("%s: sync fails: %s", d.p.name(), op.Name)
		return syscall.EIO
	}
	if d.fail && op.Kind == vfs.OpSyncData && strings.HasSuffix(op.Name, writejournal.Suffix) {
		d.fail = d.rng.IntN(4) > 0 // usually the sync of the log, which follows, fails too
		d.mu.Unlock()
		d.p.host.world.trace.note("%s: sync fails: %s", d.p.name(), op.Name)
		return syscall.EIO
	}
	wait := time.Duration(0)
	// Don't delay staged segments: they are under a shared read lock, and virtual time stops while a goroutine waits for
	// a lock.
	if d.live && op.Kind.IsSync() && !strings.Contains(op.Name, "/staging/") {
		wait = d.syncDelay + 50*time.Microsecond + time.Duration(d.rng.IntN(600))*time.Microsecond
		if d.slow > 0 {
			wait += time.Duration(d.rng.Int64N(int64(d.slow)))
		}
	}
	d.mu.Unlock()
	time.Sleep(wait)
	return nil
}

// syncTime replaces the measurement of a real node. It is the longest time that a sync can take at present.
func (d *disk) syncTime() (took time.Duration) {
	d.with(func() { took = 650*time.Microsecond + d.slow + d.syncDelay })
	return took
}

// logWrite returns how much longer than usual a write of the Raft log takes, which syncs twice.
func (d *disk) logWrite() (delay time.Duration) {
	d.with(func() { delay = 2 * d.syncDelay })
	return delay
}

func (d *disk) with(fn func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	fn()
}
