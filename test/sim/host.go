package sim

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/test/simnet"
)

// host is a machine: it has a disk, and at most one process.
type host struct {
	world *world
	name  vtop.NodeName

	mu    sync.Mutex
	rng   *rand.Rand
	fs    *vfs.CrashFS
	disks int // how many disks it has had
	proc  *process
	// starting is set while a process is being started.
	starting bool
	frozen   chan struct{} // closed when the pause ends; nil: no pause
	lag      time.Duration
	// snapshot is the index of the metadata with which the next process begins.
	snapshot uint64
}

func newHost(w *world, name vtop.NodeName) *host {
	return &host{world: w, name: name, rng: simnet.Rand(w.seed, "host "+string(name)), fs: vfs.NewCrashFS(w.seed),
		disks: 1}
}

// running returns the live process, or nil.
func (h *host) running() *process {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.proc == nil || h.proc.dead.Load() {
		return nil
	}
	return h.proc
}

// present returns the current process, dead or alive.
func (h *host) present() *process {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.proc
}

func (h *host) lagging() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.lag
}

func (h *host) setLag(d time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lag = d
}

// thaw waits until the host is not paused.
func (h *host) thaw(ctx context.Context) error {
	h.mu.Lock()
	frozen := h.frozen
	h.mu.Unlock()
	if frozen == nil {
		return nil
	}
	select {
	case <-frozen:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// freeze pauses the host: all its network and disk I/O blocks until unfreeze.
func (h *host) freeze() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.frozen != nil || h.proc == nil {
		return
	}
	h.frozen = make(chan struct{})
	frozen := h.frozen
	h.proc.disk.with(func() { h.proc.disk.frozen = frozen })
	h.world.net.SetFrozen(string(h.name), true)
}

func (h *host) unfreeze() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.frozen == nil {
		return
	}
	close(h.frozen)
	h.frozen = nil
	if h.proc != nil {
		h.proc.disk.with(func() { h.proc.disk.frozen = nil })
	}
	h.world.net.SetFrozen(string(h.name), false)
}

// kill kills the process. In a power cut, some unsynced data is lost, and peers are not notified.
func (h *host) kill(power bool) {
	h.unfreeze()
	p := h.present()
	if p == nil {
		return
	}
	p.dead.Store(true)
	h.mu.Lock()
	old := h.fs
	h.mu.Unlock()
	old.PowerCut()
	h.world.oracle.dies(p) // calls host methods, so mu must not be held
	h.mu.Lock()
	if h.proc != p { // another goroutine killed it first
		h.mu.Unlock()
		return
	}
	h.proc = nil
	if power {
		h.fs = old.CrashClone(h.rng, vfs.AnyPolicy(h.rng))
	} else { // The next process sees all written data, although the writeback of some of it may have failed.
		h.fs = old.KillClone()
		h.fs.SetSyncFailure([]vfs.SyncFailure{vfs.KeepCache, vfs.StuckCache}[h.rng.IntN(2)])
		h.fs.FailWriteBack(h.rng, []float64{0, 0, 0.5}[h.rng.IntN(3)])
	}
	if applied := p.machine.Applied(); applied > h.snapshot && h.rng.IntN(2) == 0 {
		h.snapshot += h.rng.Uint64N(applied - h.snapshot + 1)
	}
	h.mu.Unlock()
	if power {
		h.world.net.SetOff(string(h.name), true)
	}
	h.world.net.Sever(p, power)
	h.world.ledger.leave(p)
	h.world.reaping.Go(p.reap)
}

// wipe gives the host a new disk. No process may be running.
func (h *host) wipe() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.disks++
	h.fs, h.snapshot = vfs.NewCrashFS(h.world.seed+uint64(h.disks)), 0
}
