package storage

import (
	"errors"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

const (
	// gatherWarm is how long flushers keep sharing syncs after a burst of concurrent flushes.
	gatherWarm = 20 * time.Millisecond
	// A round that takes longer than gatherSlow probably had to write unrelated dirty pages. Gathering then pauses
	// for gatherMinPause. The pause doubles with each consecutive slow round, up to gatherMaxPause.
	gatherSlow     = 250 * time.Millisecond
	gatherMinPause = time.Second
	gatherMaxPause = time.Minute
)

// gather makes the files of many logs durable with one file system sync. This is cheaper than one sync per file only
// if many flushers are syncing at the same time. With fewer than Options.GatherSyncs of them, each flusher syncs its
// own file.
//
// A flusher calls enter, writes, and then calls sync, or leave if the write failed. Between those calls it is
// "inside". A shared sync is called a round:
//
//   - The first flusher to share a sync opens a round. From then on, enter blocks. Each flusher that is already inside
//     joins the round, syncs on its own, or leaves. The last one runs the round's sync. When that ends, all blocked
//     flushers enter together.
//   - A round therefore covers exactly the flushers whose data was written out before its sync began. While it runs,
//     no log has written data that still lacks disk blocks, which could be lost silently (see vfs.Syncer).
//   - If the round's sync fails, every log in the round fails as if its own sync had failed. The store then stops
//     gathering permanently, also for the flushers that were blocked.
//
// Flushers that are inside wait only for the disk, so every round reaches its sync. Each flusher holds one of
// Store.ioSlots throughout, which limits the size of a round.
type gather struct {
	// Set once.
	threshold int
	clock     func() time.Duration
	log       hclog.Logger
	onSync    func(time.Duration) // Options.OnSync
	// open starts setting up fs in the background. It is nil if gathering is disabled.
	open func()

	// mu is never held across I/O or a wait.
	mu sync.Mutex
	// fs is nil until it is set up, and again after a failed round. requested becomes true when the threshold is
	// first reached. Only then is the Syncer opened.
	fs        vfs.Syncer
	requested bool
	// opened keeps the Syncer for close, even after fs was cleared.
	opened vfs.Syncer
	// inside counts the flushers that have entered and not yet joined, synced or left. demand also counts those that
	// are blocked in enter or waiting for a round.
	inside, demand int
	// round is the round that is forming or running, or nil.
	round *gatherRound
	// warm and paused are deadlines on clock. Before warm, flushes share syncs even if demand is below the threshold.
	// Before paused, they sync separately even if demand is above it. pause is the length of the last pause; a fast
	// round resets it to 0.
	warm, paused, pause time.Duration
}

type gatherRound struct {
	members, blocked int
	// done is closed when the sync has ended and err is set.
	done chan struct{}
	err  error
}

// enter must be called before a flush writes. It blocks while a round is forming or running.
func (g *gather) enter() {
	g.mu.Lock()
	g.demand++
	r := g.round
	if r == nil {
		g.inside++
		g.mu.Unlock()
		return
	}
	r.blocked++ // run will count this flusher as inside
	g.mu.Unlock()
	<-r.done
}

// leave ends a flush without a round.
func (g *gather) leave() {
	g.mu.Lock()
	g.demand--
	r := g.exitLocked()
	g.mu.Unlock()
	if r != nil {
		g.run(r)
	}
}

// exitLocked decrements inside. If the caller was the last flusher inside, it returns the pending round, if any.
func (g *gather) exitLocked() *gatherRound {
	if g.inside--; g.inside == 0 {
		return g.round
	}
	return nil
}

// sync ends a flush. It returns once the data written since enter is durable. After an error, the file must not be
// synced again.
func (g *gather) sync(h *handle) error {
	if g.onSync != nil {
		began := g.clock()
		defer func() { g.onSync(g.clock() - began) }()
	}
	if !g.gathers(h) {
		err := h.file.SyncData()
		g.leave()
		return err
	}
	if err := h.file.WriteOut(); err != nil {
		g.leave()
		return err
	}
	g.mu.Lock()
	if g.round == nil {
		g.round = &gatherRound{done: make(chan struct{})}
	}
	r := g.round
	r.members++
	last := g.exitLocked() != nil
	g.mu.Unlock()
	if last {
		g.run(r)
	} else {
		<-r.done
	}
	return r.err
}

// gathers reports whether the calling flusher should join a round.
func (g *gather) gathers(h *handle) bool {
	g.mu.Lock()
	fs, many := g.fs, g.demand >= g.threshold
	if g.warm > 0 || g.paused > 0 {
		now := g.clock()
		many = many && now >= g.paused || now < g.warm
		if now >= g.warm {
			g.warm = 0
		}
		if now >= g.paused {
			g.paused = 0
		}
	}
	open := many && !g.requested && g.open != nil
	g.requested = g.requested || many
	g.mu.Unlock()
	if open {
		g.open()
	}
	if fs == nil || !many {
		return false
	}
	if h.covered == notAsked {
		h.covered = notCovered
		if fs.Covers(h.file) {
			h.covered = isCovered
		}
	}
	return h.covered == isCovered
}

// run performs a round's sync. No flusher is inside at this point.
func (g *gather) run(r *gatherRound) {
	g.mu.Lock()
	fs := g.fs
	g.mu.Unlock()
	began := g.clock()
	r.err = fs.Sync()
	now := g.clock()
	took := now - began
	slow := took > gatherSlow
	g.mu.Lock()
	switch {
	case r.err != nil:
		g.fs = nil
	case slow:
		g.pause = min(max(2*g.pause, gatherMinPause), gatherMaxPause)
		g.warm, g.paused = 0, now+g.pause
	default:
		g.pause = 0
		if g.demand >= g.threshold {
			g.warm = now + gatherWarm
		}
	}
	g.round = nil
	g.demand -= r.members
	g.inside = r.blocked
	g.mu.Unlock()
	close(r.done)
	switch {
	case r.err != nil:
		g.log.Error("a shared file system sync failed; syncing each log separately from now on", "logs", r.members, "error",
			r.err)
	case slow:
		g.log.Debug("a shared file system sync was slow", "logs", r.members, "took", took)
	}
}

// openGather enables rounds if the file system supports them. It works in the background, because its caller is a
// flusher and must not be delayed.
func (s *Store) openGather() {
	s.flushers.Add(1)
	go s.findSyncer()
}

// findSyncer opens the Syncer, which can take as long as a sync.
func (s *Store) findSyncer() {
	defer s.flushers.Done()
	all, err := s.fs.SyncFS(filepath.Join(s.dir, layout.RangesDir))
	switch {
	case errors.Is(err, errors.ErrUnsupported):
		s.log.Debug("shared file system syncs are not available; syncing each log separately", "reason", err)
	case err != nil:
		s.log.Warn("shared file system syncs are not available; syncing each log separately", "error", err)
	default:
		s.gather.mu.Lock()
		s.gather.fs, s.gather.opened = all, all
		s.gather.mu.Unlock()
	}
}

// close releases the Syncer when the store closes. No flusher may be running.
func (g *gather) close() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	all := g.opened
	if g.fs, g.opened = nil, nil; all == nil {
		return nil
	}
	return all.Close()
}
