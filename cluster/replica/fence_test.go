package replica

import (
	"bytes"
	"runtime"
	"sync"
	"testing"

	"github.com/vtop-log/vtop/cluster/protocol"
	"github.com/vtop-log/vtop/storage"
)

// I8: the epoch starts without b, and b receives a record of it, while the request for b's promise waits for its turn.
func TestFence_LateRequestDoesNotQuarantineAFollower(t *testing.T) {
	c := newCluster(t, 3, 1)
	r, a, b := c.r(0), c.nodes["a"], c.nodes["b"]
	s := b.engine.slots.get(r, true)
	c.await("the log to be open", func() bool { return s.opened() != nil })
	s.slow.Lock()
	unlock := sync.OnceFunc(s.slow.Unlock)
	defer unlock()
	resume := a.lag()
	defer resume()
	c.grant("a", r)
	if err := b.catchUp(waiting(t)); err != nil {
		t.Fatal(err)
	}
	granted, mine, _ := b.engine.mine(b.machine.State(), r)
	answered := make(chan error, 1)
	go func() {
		_, answer := b.engine.prepare(t.Context(),
			protocol.Ask{Lease: granted.Lease, Grant: granted.GrantIndex, Replica: mine.ID})
		answered <- answer.err
	}()
	stacks := make([]byte, 1<<22)
	c.await("the request to wait", func() bool {
		return bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte("(*Engine).prepare("))
	})

	resume()
	c.await("a to lead", func() bool { return a.engine.Metrics().Leading == 1 })
	a.mustProduce(r, "x")
	c.await("b to receive the record", func() bool { // the test acts as the slow step that got the lock first
		st := b.machine.State()
		rg, _ := st.Range(r)
		b.engine.Receiver.answerFollow(t.Context(), s, st, rg, mine, s.opened(), nil)
		return s.opened().End() == 1
	})
	unlock()
	if err := <-answered; s.local(mine).Lost != "" {
		t.Fatalf("a healthy replica was quarantined: %v", err)
	}
}

// I12: the status is built from this list, and the store takes such a replica for healthy.
func TestReplicas_ShowsAQuarantine(t *testing.T) {
	c := newCluster(t, 3, 1)
	e := c.nodes["a"].engine
	s := e.slots.get(c.r(0), true)
	c.await("the log to be open", func() bool { return s.opened() != nil })
	_ = s.quarantine("why")
	if got := e.Replicas()[0]; got.State != storage.StateQuarantined || got.Reason != "why" {
		t.Fatalf("got %+v, want a quarantined replica", got)
	}
}
