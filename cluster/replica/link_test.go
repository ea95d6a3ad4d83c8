package replica

import (
	"errors"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/wait"
)

// idleSession returns a session without a connection. Its responses stay in answers.
func (n *node) idleSession(from *node) *session {
	return &session{
		receiver: n.engine.Receiver, from: transport.Caller{Self: from.self},
		wake: wait.NewSignal(), links: map[uint32]*link{},
	}
}

func (s *session) refused(f *link) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return f.over && len(s.answers) > 0
}

// A leader that does not know that it was deposed keeps sending Follow. The follower refuses and keeps its link to the
// current leader, which would not ask again.
func TestLink_DeposedLeaderCannotReplaceTheLink(t *testing.T) {
	c := newCluster(t, 3, 1)
	r := c.r(0)
	c.lead("a", r)
	c.nodes["a"].mustProduce(r, "x")
	epoch := c.lead("b", r)
	c.nodes["b"].mustProduce(r, "y")
	c.awaitSame("b", r)
	node := c.nodes["c"]
	sl := node.engine.slots.get(r, false)
	present := sl.following.Load()
	if present == nil || !present.active.Load() || present.epoch != epoch {
		t.Fatalf("c follows %+v, want epoch %d", present, epoch)
	}
	stale := &link{session: node.idleSession(c.nodes["a"]), handle: 9, r: r, replica: present.replica, epoch: epoch - 1}
	sl.park(stale)
	node.engine.slow.add(r)
	c.await("the stale request to be refused", func() bool { return stale.session.refused(stale) })
	if sl.following.Load() != present || !present.active.Load() {
		t.Fatalf("A9: the link of epoch %d was replaced by a request of epoch %d", epoch, epoch-1)
	}
	c.nodes["b"].mustProduce(r, "z")
	c.awaitSame("b", r)
}

// Of two pending requests, the one with the higher epoch is kept, in either order of arrival. The other is refused.
func TestSlot_ParkKeepsTheHigherEpoch(t *testing.T) {
	c := newCluster(t, 2, 1)
	s := newSlot(c.nodes["a"].engine, vtop.Range{Index: 77})
	request := func(epoch vtop.Epoch) *link {
		return &link{session: c.nodes["a"].idleSession(c.nodes["b"]), handle: 1, r: s.r, epoch: epoch}
	}
	second, first, third := request(2), request(1), request(3)
	s.park(second)
	s.park(first)
	if !first.session.refused(first) || second.session.refused(second) {
		t.Fatal("only the older epoch must be refused")
	}
	s.park(third)
	if !second.session.refused(second) || third.session.refused(third) {
		t.Fatal("the displaced request must be refused")
	}
	third.session.forget(third, errors.New("its connection broke"))
	again := request(2)
	s.park(again)
	if s.takeParked() != again || again.session.refused(again) {
		t.Fatal("an ended request blocks another one")
	}
}
