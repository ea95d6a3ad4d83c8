// Package simnet simulates the network between processes that run in one test, on virtual time (testing/synctest).
// Connections are net.Conns in memory. Every chunk of bytes has a random delay derived from the seed. Links between
// hosts can be cut in one or both directions, and hosts can be paused or lose power. The connections of a killed
// process are closed as a kernel would close them.
package simnet

import (
	"context"
	"hash/fnv"
	"math/rand/v2"
	"sync"
	"time"
)

// tcpTimeout is how long a cut may block data before the connection breaks.
const tcpTimeout = 12 * time.Second

// Way is one direction between two hosts. Anything with its own address is a host, including clients.
type Way struct{ From, To string }

// Process is the owner of a port or of one end of a connection.
type Process interface {
	// Host is the address at which the process listens and from which it dials.
	Host() string
	// Dead reports whether the process was killed. Data from a dead process is dropped.
	Dead() bool
}

// Network connects hosts. A cut delays the data in flight, as TCP does when a router drops packets: the data arrives
// after the cut ends, if the connection still exists.
type Network struct {
	seed uint64

	mu      sync.Mutex
	cut     map[Way]bool
	frozen  map[string]bool // hosts that are paused
	off     map[string]bool // hosts without power, which don't even refuse connections
	rngs    map[Way]*rand.Rand
	changed chan struct{} // closed and replaced when the cuts change
	ports   map[string]*listener
	conns   []*conn
}

// New returns a network without cuts.
func New(seed uint64) *Network {
	return &Network{
		seed: seed, cut: map[Way]bool{}, frozen: map[string]bool{}, off: map[string]bool{}, rngs: map[Way]*rand.Rand{},
		changed: make(chan struct{}), ports: map[string]*listener{},
	}
}

// Rand returns the random generator of one part of a run. Each part has its own, so that an additional draw in one part
// does not change the others.
func Rand(seed uint64, part string) *rand.Rand {
	h := fnv.New64a()
	_, _ = h.Write([]byte(part)) // never fails
	return rand.New(rand.NewPCG(seed, h.Sum64()))
}

func (n *Network) rngLocked(w Way) *rand.Rand {
	r := n.rngs[w]
	if r == nil {
		r = Rand(n.seed, "link "+w.From+" "+w.To)
		n.rngs[w] = r
	}
	return r
}

// Delay returns a random delay for one message.
func (n *Network) Delay(from, to string) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	r := n.rngLocked(Way{from, to})
	d := 100*time.Microsecond + time.Duration(r.IntN(900))*time.Microsecond
	switch r.IntN(100) {
	case 0:
		d += time.Duration(r.IntN(400)) * time.Millisecond
	case 1, 2, 3:
		d += time.Duration(r.IntN(30)) * time.Millisecond
	}
	return d
}

// Chance returns true with probability p.
func (n *Network) Chance(from, to string, p float64) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.rngLocked(Way{from, to}).Float64() < p
}

// Passes reports whether messages pass now. The channel is closed at the next change.
func (n *Network) Passes(from, to string) (bool, <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return !n.blockedLocked(Way{from, to}), n.changed
}

func (n *Network) blockedLocked(w Way) bool {
	return n.cut[w] || n.frozen[w.From] || n.frozen[w.To] || n.off[w.From] || n.off[w.To]
}

// Connected reports whether messages pass between two hosts in both directions.
func (n *Network) Connected(a, b string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return a == b && !n.frozen[a] && !n.off[a] || a != b && !n.blockedLocked(Way{a, b}) && !n.blockedLocked(Way{b, a})
}

func (n *Network) await(ctx context.Context, from, to string) error {
	for {
		ok, changed := n.Passes(from, to)
		if ok {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// Carry blocks for the delivery time of one message, or until ctx ends.
func (n *Network) Carry(ctx context.Context, from, to string) error {
	if err := n.await(ctx, from, to); err != nil {
		return err
	}
	if err := Sleep(ctx, n.Delay(from, to)); err != nil {
		return err
	}
	return n.await(ctx, from, to)
}

// update changes the cuts and wakes all readers.
func (n *Network) update(fn func()) {
	n.mu.Lock()
	fn()
	close(n.changed)
	n.changed = make(chan struct{})
	live := n.conns[:0]
	for _, c := range n.conns {
		if !c.closed.Load() {
			live = append(live, c)
		}
	}
	n.conns = live
	wake := append([]*conn(nil), live...)
	n.mu.Unlock()
	for _, c := range wake {
		c.in.poke()
	}
}

// SetCut cuts one way, or repairs it.
func (n *Network) SetCut(w Way, cut bool) { n.update(func() { n.cut[w] = cut }) }

// SetFrozen pauses a host, as far as others can see, or resumes it.
func (n *Network) SetFrozen(host string, on bool) { n.update(func() { n.frozen[host] = on }) }

// SetOff cuts or restores the power of a host.
func (n *Network) SetOff(host string, on bool) { n.update(func() { n.off[host] = on }) }

// Heal ends all cuts and pauses.
func (n *Network) Heal() { n.update(func() { clear(n.cut); clear(n.frozen) }) }

// Frozen reports whether a host is paused.
func (n *Network) Frozen(host string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.frozen[host]
}

// Sleep waits for d, or until ctx ends.
func Sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return nil
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
