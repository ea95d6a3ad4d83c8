package replica

import (
	"context"
	"errors"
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

// A request finds no leadership, and the promotion ends before it has its error. It must not be sent to another node.
func TestNotLeading_AfterThePromotionHasEnded(t *testing.T) {
	c := newCluster(t, 3, 1)
	r, e := c.r(0), c.nodes["a"].engine
	c.lead("a", r)
	if err := e.notLeading(e.slots.get(r, false)); !errors.Is(err, vtop.ErrNotReady) {
		t.Fatalf("got %v, want %v", err, vtop.ErrNotReady)
	}
}
