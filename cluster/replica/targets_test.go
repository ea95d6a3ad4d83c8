package replica

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/repair"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/transport"
)

// startRunner starts the node's runner of repair jobs.
func (n *node) startRunner() {
	var err error
	n.runner, err = repair.New(repair.Config{
		Self: n.name, Incarnation: n.self.Incarnation, Machine: n.machine, Store: n.store, Propose: n.propose,
		Peers:    transport.Nodes{Client: n.client, Target: n.target},
		CaughtUp: func() bool { return n.machine.Applied() >= n.goal },
		Follows: func(r vtop.Range) repair.Following {
			d, err := n.engine.Describe(r)
			if err != nil {
				return repair.Following{HighWatermark: -1, Why: err.Error()}
			}
			return repair.Following{HighWatermark: d.HighWatermark, Why: d.Why}
		},
		Alive: func(vtop.NodeName) bool { return true },
		Wake:  n.engine.WakeRange, Pressure: n.engine.Pressure.Level, Log: n.c.log.Named(string(n.name)),
	})
	if err != nil {
		n.c.t.Fatal(err)
	}
}

// setTarget sets the nodes that should hold a range.
func (c *cluster) setTarget(r vtop.Range, nodes ...vtop.NodeName) {
	c.t.Helper()
	c.mustPropose(&fsm.SetTargets{Items: []fsm.RangeTarget{{
		Range: r, Nodes: nodes, Transfer: fsm.Transfer{SealTail: true, Origin: fsm.OriginOperator, Reason: "test"},
	}}})
}

// move sets the target and waits until exactly those nodes have a voter.
func (c *cluster) move(r vtop.Range, nodes ...vtop.NodeName) {
	c.t.Helper()
	c.setTarget(r, nodes...)
	c.awaitTarget(r)
}

func (c *cluster) awaitTarget(r vtop.Range) {
	c.t.Helper()
	c.await("the replicas to be on the target", func() bool {
		c.nudge()
		return onTarget(c.rangeOf(r))
	})
}

// nudge makes every node run its duties and take one step towards the targets of the ranges that it leads.
func (c *cluster) nudge() {
	for _, n := range c.alive() {
		_ = n.engine.Duties(context.Background())
		n.engine.FollowTargets(context.Background())
	}
}

// awaitRepaired waits until a repair has ended, and checks that it left no gap.
func (c *cluster) awaitRepaired(id fsm.RepairID) {
	c.t.Helper()
	var job *fsm.RepairJob
	c.await(fmt.Sprintf("repair %d to end", id), func() bool {
		c.nudge()
		job, _ = c.state().Repair(id)
		return !job.Active()
	})
	if job.Outcome != fsm.OutcomeHealthy {
		c.t.Fatalf("repair ended %s %s: %s; %+v", job.Step, job.Outcome, job.Cause, job.RepairProgress)
	}
}

// changes lists the accepted changes of a range's replicas, in order.
func (c *cluster) changes(r vtop.Range) (out []fsm.ReplicaChange) {
	c.ledger.mu.Lock()
	defer c.ledger.mu.Unlock()
	state := fsm.NewState()
	for i, cmd := range c.ledger.cmds {
		next, outs := state.Apply(uint64(i)+1, cmd)
		state = next
		if change, ok := cmd.(*fsm.ChangeReplicas); ok && change.Range == r && outs[0].Refusal == nil {
			out = append(out, change.Change)
		}
	}
	return out
}

// written makes a topic on some nodes with two sealed segments and a tail.
func (c *cluster) written(leader vtop.NodeName, on ...vtop.NodeName) vtop.Range {
	c.t.Helper()
	c.topic = c.createTopic("written", 1, nil, on...)
	r := c.r(0)
	c.lead(leader, r)
	for range 2 {
		c.nodes[leader].fill(r, 3<<10)
		if _, err := c.sealAt(waiting(c.t), leader, leader, c.sealRequest(r)); err != nil {
			c.t.Fatal(err)
		}
	}
	c.nodes[leader].mustProduce(r, "tail")
	c.duties(leader)
	return r
}

// wantSegments checks that two nodes have the same sealed segments (K5).
func (c *cluster) wantSegments(r vtop.Range, a, b vtop.NodeName) {
	c.t.Helper()
	sealed := func(n vtop.NodeName) (out []string) {
		for _, seg := range c.nodes[n].store.Get(r).Segments() {
			if seg.State == storage.SegmentSealed {
				out = append(out, fmt.Sprintf("%d-%d %d %x", seg.Base, seg.End, seg.Bytes, seg.Root))
			}
		}
		return out
	}
	if got, want := sealed(b), sealed(a); len(want) == 0 || !slices.Equal(got, want) {
		c.t.Fatalf("I9: %s has %v, %s has %v", b, got, a, want)
	}
}

// A range moves to other nodes. It keeps its records and segments, and the new node can lead.
func TestFollowTargets_Replace(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name   string
		on, to []vtop.NodeName
		fault  func(c *cluster, r vtop.Range)
	}{
		{"a live voter", []vtop.NodeName{"a", "b", "c"}, []vtop.NodeName{"a", "b", "d"}, nil},
		{"a dead voter", []vtop.NodeName{"a", "b", "c"}, []vtop.NodeName{"a", "b", "d"},
			func(c *cluster, _ vtop.Range) { c.kill("c") }},
		{"a lost voter", []vtop.NodeName{"a", "b", "c"}, []vtop.NodeName{"a", "b", "d"},
			func(c *cluster, r vtop.Range) { c.markLost(r, "c") }},
		{"the leader", []vtop.NodeName{"a", "b", "c"}, []vtop.NodeName{"d", "b", "c"}, nil},
		{"the only voter", []vtop.NodeName{"a"}, []vtop.NodeName{"d"}, nil},
		{"add a voter without replacing one", []vtop.NodeName{"a", "b"}, []vtop.NodeName{"a", "b", "d"}, nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newCluster(t, 4, 1, withRepairs())
			r := c.written("a", tc.on...)
			if tc.fault != nil {
				tc.fault(c, r)
			}
			c.setTarget(r, tc.to...)
			c.await("d to vote", func() bool {
				c.nudge()
				_, votes := c.rangeOf(r).VoterOn("d")
				return votes
			})
			c.wantSegments(r, "a", "d")
			for range 3 {
				c.nudge()
			}
			if _, votes := c.rangeOf(r).VoterOn("a"); !votes {
				t.Fatal("a leader removed itself")
			}
			c.lead("d", r)
			c.awaitTarget(r)
			c.nodes["d"].mustProduce(r, "led by d")
			c.names = tc.to
			if got := c.awaitSame("d", r); len(got) != 8 {
				t.Fatalf("I1: %v", got)
			}
		})
	}
}

// The target may change while replicas move. The last target wins, and copies to other nodes are abandoned.
func TestFollowTargets_ChangeMidway(t *testing.T) {
	c := newCluster(t, 5, 1, withRepairs())
	r := c.written("a", "a", "b", "c")
	resume := c.nodes["d"].lag() // its replica is never ready
	c.setTarget(r, "a", "b", "d")
	if _, err := c.nodes["a"].engine.ChangeReplicas(waiting(t), r, fsm.AddLearner, "d", 0); err != nil {
		t.Fatal(err)
	}
	c.setTarget(r, "a", "e")
	if got := c.rangeOf(r).Learners(); len(got) > 0 {
		t.Fatalf("learner %+v remains, but is not in the target", got)
	}
	resume()
	c.awaitTarget(r)
	c.await("all repairs to end", func() bool { return c.state().ActiveRepairCount() == 0 })
}

// Two of three voters are down, which the acknowledgements of an idle range do not show. No voter is removed, although
// a learner is ready.
func TestFollowTargets_NoMajority(t *testing.T) {
	c := newCluster(t, 4, 1, withRepairs())
	r := c.written("a", "a", "b", "c")
	c.names = []vtop.NodeName{"a", "b", "c"}
	c.awaitSame("a", r)
	c.duties("a")
	a := c.nodes["a"].engine
	if _, err := a.ChangeReplicas(waiting(t), r, fsm.AddLearner, "d", 0); err != nil {
		t.Fatal(err)
	}
	c.await("d to follow", func() bool {
		_ = a.Duties(context.Background())
		return following(t, a, r) == 3
	})
	c.kill("b")
	c.kill("c")
	ld := a.slots.get(r, false).leading.Load()
	c.await("a to notice", func() bool {
		live := ld.live(false)
		maps.DeleteFunc(live, func(_ vtop.ReplicaID, live bool) bool { return !live })
		return len(live) == 2
	})
	c.setTarget(r, "a", "d")
	for range 5 {
		c.nudge()
	}
	if got := c.changes(r); len(got) != 1 {
		t.Fatalf("changes %v", got)
	}
}

// I11: while a job copies a replica, the engine creates no directory for it, does not serve it, and reports it as
// receiving.
func TestRepair_ReplicaIsNotServedWhileReceived(t *testing.T) {
	c := newCluster(t, 4, 1)
	r := c.written("a", "a", "b", "c")
	c.setTarget(r, "a", "b", "c", "d")
	d := c.nodes["d"]
	learner, err := c.nodes["a"].engine.ChangeReplicas(waiting(t), r, fsm.AddLearner, "d", 0)
	if err != nil {
		t.Fatal(err)
	}
	c.await("d to know that it receives", func() bool {
		desc, err := d.engine.Describe(r)
		return err == nil && desc.Role == RoleReceiving
	})
	if d.store.Get(r) != nil {
		t.Fatal("I11: an empty directory was made")
	}
	seg, _ := c.state().LastSegment(r)
	buf := make([]byte, 1)
	_, err = c.nodes["b"].client.FetchRange(waiting(t), c.targetOf("d"),
		transport.SegmentRef{Range: r, Base: seg.Base, Root: seg.Root}, 0, buf)
	if !errors.Is(err, vtop.ErrNotReady) {
		t.Fatalf("a source that is being received: %v", err)
	}
	// Case: it is adopted, and follows.
	base, producers, err := c.nodes["a"].store.Get(r).ResetPoint()
	if err != nil {
		t.Fatal(err)
	}
	empty := storage.Adoption{Base: base, LogStart: base, Producers: producers}
	if _, err := d.store.Adopt(r, learner, empty); err != nil {
		t.Fatal(err)
	}
	d.engine.WakeRange(r)
	c.awaitSame("a", r)
}

// markLost marks a node's voter as lost, as if its disk had been replaced.
func (c *cluster) markLost(r vtop.Range, node vtop.NodeName) {
	c.t.Helper()
	rep, _ := c.rangeOf(r).VoterOn(node)
	self := c.nodes[node].self
	c.mustPropose(&fsm.MarkReplicasLost{
		Node: node, Storage: self.Storage, Incarnation: self.Incarnation, Reason: "its disk was replaced",
		Items: []fsm.LostReplica{{Range: r, ReplicaID: rep.ID}},
	})
}
