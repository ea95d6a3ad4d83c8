package vtoptest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/replica"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

var errNoReplicas = errors.New("most replicas of the range are on nodes that don't run")

// Leader returns the node that leads a range of a topic. After a Kill or a Pause, it waits for the new leader.
func (c *Cluster) Leader(t testing.TB, topic string, index int32) (leader *Node) {
	t.Helper()
	c.await(t, fmt.Sprintf("find the leader of %s/%d", topic, index), func() (err error) {
		leader, _, err = c.leader(topic, index)
		return err
	})
	return leader
}

// MoveLease moves the lease of a range to another running node, as vtopctl lease transfer does. It returns that node
// once it leads. The old leader keeps running, and sends its clients to the new one.
func (c *Cluster) MoveLease(t testing.TB, topic string, index int32) *Node {
	t.Helper()
	var next *Node
	c.await(t, fmt.Sprintf("move the lease of %s/%d", topic, index), func() (err error) {
		if next == nil || next.live() == nil { // a retry keeps the node, because the lease may have moved there
			if next, err = c.successor(topic, index); err != nil {
				return err
			}
		}
		return call(c, adminapi.TransferLease, adminapi.TransferRequest{To: next.Name(),
			RangeRequest: adminapi.RangeRequest{Topic: topic, Range: index}})
	})
	return c.Leader(t, topic, index)
}

// successor returns the next live node after the leader that has a replica of a range.
func (c *Cluster) successor(topic string, index int32) (*Node, error) {
	leader, r, err := c.leader(topic, index)
	if err != nil {
		return nil, err
	}
	at := slices.Index(c.nodes, leader)
	for _, n := range slices.Concat(c.nodes[at+1:], c.nodes[:at]) {
		if _, votes := r.VoterOn(n.settings.Name); votes && n.live() != nil {
			return n, nil
		}
	}
	return nil, permanent{errors.New("no other running node has a replica")}
}

// leader returns the node that serves a range, if all live nodes would send clients to it.
func (c *Cluster) leader(topic string, index int32) (leader *Node, r *fsm.Range, err error) {
	live, err := c.live()
	if err != nil {
		return nil, nil, err
	}
	for _, p := range live {
		seen, err := p.findRange(topic, index)
		if err != nil {
			return nil, nil, err
		}
		if err := c.whyTooFewReplicas(seen); err != nil {
			return nil, nil, err
		}
		if !seen.Started || r != nil && seen.Lease.Epoch != r.Lease.Epoch {
			return nil, nil, errors.New("the lease is moving")
		}
		r = seen
	}
	for _, n := range c.nodes {
		if p := n.live(); p != nil && n.settings.Name == r.Lease.Holder {
			if d, err := p.Cluster.Engine().Describe(r.ID); err == nil && d.Role == replica.RoleLeading {
				return n, r, nil
			}
		}
	}
	return nil, nil, fmt.Errorf("node %s has the lease, but does not lead", r.Lease.Holder)
}

func (c *Cluster) whyTooFewReplicas(r *fsm.Range) error {
	holders := slices.DeleteFunc(c.Nodes(), func(n *Node) bool {
		_, votes := r.VoterOn(n.settings.Name)
		return !votes
	})
	return whyNoMajority(holders, errNoReplicas)
}

// findRange looks a range up in the metadata of a node. A client may have created its topic just now through another
// node, so this one catches up before it calls the range unknown.
func (p *process) findRange(topic string, index int32) (*fsm.Range, error) {
	if r, err := rangeIn(p.Cluster.State(), topic, index); err == nil {
		return r, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if err := p.Cluster.Meta().CatchUp(ctx); err != nil && ctx.Err() == nil {
		return nil, err
	}
	return rangeIn(p.Cluster.State(), topic, index)
}

func rangeIn(state *fsm.State, topic string, index int32) (*fsm.Range, error) {
	found, ok := state.TopicByName(topic)
	if !ok {
		return nil, permanent{fmt.Errorf("topic %q not found: create it first", topic)}
	}
	r, ok := state.Range(vtop.Range{Topic: found.ID, Index: index})
	if !ok {
		return nil, permanent{fmt.Errorf("range %d not found: want 0 to %d", index, found.Ranges-1)}
	}
	return r, nil
}
