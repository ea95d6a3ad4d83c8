package replica

import (
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/parallel"
)

// I12: metrics and descriptions report the role, so a replica that has one must be able to act in it.
func TestRole_ChangesWithTheLeadershipAndTheLink(t *testing.T) {
	c := newCluster(t, 3, 1)
	r := c.r(0)
	c.lead("a", r)
	s := c.nodes["a"].engine.slots.get(r, false)
	defer parallel.Background(t.Context(), func(ctx context.Context) {
		for ctx.Err() == nil {
			s.mu.Lock()
			role, leads, follows := s.role, s.leading.Load() != nil, s.following.Load() != nil
			s.mu.Unlock()
			if (role == RoleLeading) != leads || role == RoleFollowing && !follows {
				t.Errorf("the role is %s; has a leadership: %t; has a link: %t", role, leads, follows)
				return
			}
		}
	})()
	for range 20 {
		c.lead("b", r)
		c.await("a to follow", func() bool { return s.following.Load() != nil })
		c.lead("a", r)
	}
}

// stallLoop keeps the engine's loop at one range, which the node must not lead, until resume is called.
func stallLoop(c *cluster, e *Engine, at vtop.Range) (resume func()) {
	s := e.slots.get(at, false)
	s.mu.Lock()
	resume = sync.OnceFunc(s.mu.Unlock)
	c.t.Cleanup(resume)
	e.dirty.add(at)
	c.await("the loop to take the range", func() bool {
		e.dirty.mu.Lock()
		defer e.dirty.mu.Unlock()
		return len(e.dirty.queue) == 0
	})
	return resume
}

// The next leader connects before the loop has seen that the lease moved.
func TestRole_ALinkEndsTheOldLeadership(t *testing.T) {
	c := newCluster(t, 3, 2)
	r, e := c.r(0), c.nodes["a"].engine
	c.lead("a", r)
	c.lead("c", c.r(1))
	s := e.slots.get(r, false)
	c.await("a to follow c", func() bool { return e.slots.get(c.r(1), true).following.Load() != nil })
	c.nodes["a"].cutOff("b", "c") // their refusals would end the leadership too
	resume := stallLoop(c, e, c.r(1))
	c.lead("b", r)
	c.await("a to follow b", func() bool {
		e.slow.add(r)
		return s.following.Load() != nil
	})
	if s.leading.Load() != nil {
		t.Error("a follows b, but still has its leadership")
	}
	resume()
	c.await("the leadership to end", func() bool { return s.leading.Load() == nil })
	if d, err := e.Describe(r); err != nil || d.Role != RoleFollowing {
		t.Errorf("the role is %s (error: %v), want %s", d.Role, err, RoleFollowing)
	}
}

// A request finds no leadership, and the promotion ends before it has its error. It must not be sent to another node.
func TestNotLeading_AfterThePromotionHasEnded(t *testing.T) {
	c := newCluster(t, 3, 1)
	r, e := c.r(0), c.nodes["a"].engine
	c.lead("a", r)
	if err := e.notLeading(e.slots.get(r, false)); !errors.Is(err, vtop.ErrNotReady) {
		t.Fatalf("got %v, want %v", err, vtop.ErrNotReady)
	}
}
