package replica

import (
	"errors"
	"testing"

	"github.com/vtop-log/vtop"
)

// A lease is granted to one node and, before the epoch starts, to another. The first node's promotion finishes when
// that node already follows. Its role must not go back to "promoting", or clients would keep waiting for it. The chaos
// test found this.
func TestPromotion_LateResultAfterTheLeaseMoved(t *testing.T) {
	c := newCluster(t, 3, 1)
	r := c.r(0)
	c.lead("a", r)
	c.nodes["a"].mustProduce(r, "x")
	c.awaitSame("a", r)
	b := c.nodes["b"]
	s := b.engine.slots.get(r, false)
	role := func() Role {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.role
	}
	b.cutOff("a", "c")
	c.grant("b", r)
	c.await("b to be in promotion", func() bool { return role() == RolePromoting })
	granted := c.rangeOf(r)
	s.mu.Lock()
	late := s.promotion
	s.mu.Unlock()
	b.rejoin()
	for name, speak := range map[string]func(){
		"its reason": func() {
			b.engine.promoter.mu.Lock()
			defer b.engine.promoter.mu.Unlock()
			b.engine.promoter.explainLocked(late)
		},
		"the grant itself": func() {
			mine, _ := granted.On("b")
			b.engine.promoter.add(s, granted, mine)
			b.engine.dirty.add(r) // make the engine check the newer applied state
		},
		"nothing": func() {},
	} {
		c.grant("c", r) // so that a's epoch is a new one each time
		c.lead("a", r)
		c.await("b to follow", func() bool { return role() == RoleFollowing })
		speak()
		c.nodes["a"].mustProduce(r, name)
		c.awaitSame("a", r)
		c.await("b to say that it follows, after "+name, func() bool { return role() == RoleFollowing })
	}
	// Case: no leader connects. The replica is idle, not promoting.
	b.cutOff("a", "c")
	c.grant("b", r)
	c.await("b to be in promotion", func() bool { return role() == RolePromoting })
	c.nodes["c"].cutOff("a", "b")
	c.grant("c", r)
	c.await("b to be idle", func() bool { return role() == RoleIdle })
}

// The engine ends a leadership shortly after the lease has moved. Until then, WaitLeading must not report it.
func TestWaitLeading_IgnoresTheLeadershipOfAnEarlierEpoch(t *testing.T) {
	c := newCluster(t, 3, 1)
	r, a := c.r(0), c.nodes["a"]
	c.lead("a", r)
	s := a.engine.slots.get(r, false)
	earlier := s.leading.Load()
	c.lead("b", r)
	c.await("a to follow", func() bool { return s.following.Load() != nil })
	s.leading.Store(earlier)
	defer s.leading.Store(nil)
	if err := a.engine.WaitLeading(t.Context(), r); !errors.Is(err, vtop.ErrNotLeader) {
		t.Fatalf("WaitLeading returned %v, want %v", err, vtop.ErrNotLeader)
	}
}
