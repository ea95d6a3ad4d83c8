package kafka

import (
	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/quiet"
)

func (n *fakeNode) QuietRanges() quiet.Node { return n }

func (n *fakeNode) Listen(r vtop.Range, l quiet.Listener) {
	n.c.watched.Add(1)
	n.c.set(func(c *fakeCluster) {
		if c.listeners == nil {
			c.listeners = map[vtop.Range]map[quiet.Listener]bool{}
		}
		if c.listeners[r] == nil {
			c.listeners[r] = map[quiet.Listener]bool{}
		}
		c.listeners[r][l] = true
	})
}

func (n *fakeNode) StopListening(r vtop.Range, l quiet.Listener) {
	n.c.set(func(c *fakeCluster) {
		if delete(c.listeners[r], l); len(c.listeners[r]) == 0 {
			delete(c.listeners, r)
		}
	})
}

func (n *fakeNode) Leader(r vtop.Range) quiet.Leader {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	led, err := n.leadLocked(r, vtop.AnyEpoch)
	if err != nil {
		return nil
	}
	return fakeLeader{n, r, led.Lease.Epoch}
}

type fakeLeader struct {
	n     *fakeNode
	r     vtop.Range
	epoch vtop.Epoch
}

func (f fakeLeader) Accepts(spec vtop.FetchSpec) bool {
	result, err := f.n.Fetch(f.r, spec, nil)
	return err == nil && result.Diverging == nil
}

func (f fakeLeader) Marks() quiet.Marks {
	f.n.c.mu.Lock()
	defer f.n.c.mu.Unlock()
	if _, err := f.n.leadLocked(f.r, f.epoch); err != nil {
		return quiet.Unknown
	}
	l := f.n.c.log(f.r)
	return quiet.Marks{High: l.high, Stable: l.high, Start: l.start}
}
