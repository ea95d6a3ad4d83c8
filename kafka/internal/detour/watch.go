package detour

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/traffic"
	"github.com/vtop-log/vtop/wait"
)

// Node is what a Watch needs of its node; cluster.Node documents it.
type Node interface {
	State() *fsm.State
	DeclaredSilent(vtop.NodeName) bool
	Producers(r vtop.Range, limit int) ([]cluster.Producer, error)
}

const (
	// tick is the interval of heartbeats, so that an idle node does not wake up more often.
	tick = 200 * time.Millisecond
	// lookBack is the least age of the state that shows what a node held before its verdict. The Raft leader may reach
	// that verdict first.
	lookBack = time.Second
	// settled is how long a detour waits for further leases to move. Some may have no other node to go to.
	settled = 2 * time.Second
	// lifetime ends a detour: by then, clients with default settings have refreshed their metadata.
	lifetime = 5 * time.Minute
	// grace is how long after its end clients may still use the ids and epochs of a detour. It covers one more such
	// refresh, and the five that franz-go then makes before it gives up an epoch.
	grace = lifetime + time.Minute
	// A detour knows the most recent writers of each range, up to these limits (I13).
	maxWritersOfRange, maxWriters = 1000, 100_000
)

// Watch begins and ends the detours of one node. The zero value is ready to use, and has none until it runs.
type Watch struct {
	// recent is the last detour until its grace has passed, and current the same until its end.
	current, recent atomic.Pointer[Detour]

	mu   sync.Mutex
	next chan struct{}

	// Owned by Run.
	older, newer *fsm.State
	newerAt      time.Time
	silences     map[vtop.NodeName]*silence
	ended        time.Time
}

// silence is a node from its verdict until it returns.
type silence struct {
	broker vtop.BrokerID
	ranges []vtop.Range // those that it led
	// held and left count its leases and coordinator slots, before the verdict and now. changed is when left last fell.
	held, left int
	changed    time.Time
	// moved is zero until its work has moved.
	moved time.Time
}

// Next returns a channel that is closed when the next detour begins.
func (w *Watch) Next() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.next == nil {
		w.next = make(chan struct{})
	}
	return w.next
}

// Run watches the other nodes until ctx ends.
func (w *Watch) Run(ctx context.Context, node Node, log hclog.Logger) {
	for wait.Sleep(ctx, wait.UntilTick(tick)) == nil {
		for _, name := range w.Observe(node, time.Now()) {
			log.Info("redirecting the clients that wait for a silent node", "silent", name)
		}
	}
}

// Observe is one round of Run. It returns the nodes for which a detour has begun.
func (w *Watch) Observe(node Node, now time.Time) (moved []vtop.NodeName) {
	state := node.State()
	if w.newer == nil {
		w.older, w.newer, w.newerAt, w.silences = state, state, now, map[vtop.NodeName]*silence{}
	} else if now.Sub(w.newerAt) >= lookBack {
		w.older, w.newer, w.newerAt = w.newer, state, now
	}
	for name := range w.silences {
		if _, known := state.Node(name); !known || !node.DeclaredSilent(name) {
			delete(w.silences, name)
		}
	}
	for n := range state.Nodes() {
		if w.silences[n.Name] == nil && node.DeclaredSilent(n.Name) {
			w.silences[n.Name] = newSilence(w.older, n, now)
		}
		if s := w.silences[n.Name]; s != nil && s.moved.IsZero() && s.follow(state, n.Name, now) {
			moved = append(moved, n.Name)
		}
	}
	if len(moved) > 0 {
		w.begin(node, now)
	} else {
		w.expire(now)
	}
	return moved
}

func newSilence(before *fsm.State, n *fsm.Node, now time.Time) *silence {
	s := &silence{broker: n.Broker, held: duties(before, n.Name), changed: now}
	for r := range before.LeasesOf(n.Name) {
		s.ranges = append(s.ranges, r.ID)
	}
	s.left = s.held
	return s
}

func duties(state *fsm.State, name vtop.NodeName) (count int) {
	for range state.LeasesOf(name) {
		count++
	}
	for range state.CoordinatorsOf(name) {
		count++
	}
	return count
}

// follow reports whether the work of the node has moved. Before that, clients would only be sent back to it.
func (s *silence) follow(state *fsm.State, name vtop.NodeName, now time.Time) bool {
	if left := duties(state, name); left != s.left {
		s.left, s.changed = left, now
	}
	if s.left < s.held && (s.left == 0 || now.Sub(s.changed) >= settled) {
		s.moved = now
	}
	return !s.moved.IsZero()
}

// begin replaces the current detour with one around all nodes whose work has moved.
func (w *Watch) begin(node Node, now time.Time) {
	d := &Detour{began: now, moved: map[vtop.BrokerID]time.Time{}, writers: map[int64]struct{}{},
		stalls: map[traffic.Identity]time.Time{}}
	for _, s := range w.silences {
		if !s.moved.IsZero() {
			d.moved[s.broker] = s.moved
			d.addWriters(node, s.ranges)
		}
	}
	w.recent.Store(d)
	w.current.Store(d)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.next != nil {
		close(w.next)
		w.next = nil
	}
}

func (d *Detour) addWriters(node Node, ranges []vtop.Range) {
	for _, r := range ranges {
		known, _ := node.Producers(r, min(maxWritersOfRange, maxWriters-len(d.writers))) // fails without a replica
		for _, p := range known {
			d.writers[p.ID] = struct{}{}
		}
	}
}

// expire ages the current detour, ends it when it is old or all its nodes are back, and later forgets it.
func (w *Watch) expire(now time.Time) {
	d, needed := w.current.Load(), false
	for _, s := range w.silences {
		needed = needed || !s.moved.IsZero()
	}
	switch {
	case d != nil && (!needed || now.Sub(d.began) >= lifetime):
		w.current.Store(nil)
		w.ended = now
	case d != nil:
		d.age.Store(int64(now.Sub(d.began)))
	case now.Sub(w.ended) >= grace:
		w.recent.Store(nil)
	}
}
