package vtoptest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/replica"
	"github.com/vtop-log/vtop/credential"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// CreateTopic creates a topic, and returns once all its ranges have leaders. Each range has three replicas, or one on a
// single node. A setting has the form "cleanup.policy=compact".
func (c *Cluster) CreateTopic(t testing.TB, name string, ranges int, settings ...string) {
	t.Helper()
	goal := fmt.Sprintf("create topic %q", name)
	if ranges < 1 {
		t.Fatalf("vtoptest: %s: %d ranges: want 1 or more", goal, ranges)
	}
	req := adminapi.CreateTopicRequest{Name: name, Ranges: ranges, Config: map[string]string{}}
	for _, setting := range settings {
		key, value, ok := strings.Cut(setting, "=")
		if !ok {
			t.Fatalf("vtoptest: %s: setting %q: want NAME=VALUE", goal, setting)
		}
		req.Config[key] = value
	}
	call(t, c, goal, adminapi.CreateTopic, req)
	for index := range ranges {
		c.await(t, goal, func() error {
			_, _, err := c.leader(name, index)
			return err
		})
	}
}

// CreateUser creates a user who can log in with SCRAM-SHA-256, SCRAM-SHA-512 or PLAIN, without TLS. ACLs are off, so
// the user may do everything.
func (c *Cluster) CreateUser(t testing.TB, name, password string) {
	t.Helper()
	goal, req := fmt.Sprintf("create user %q", name), adminapi.PasswordRequest{Name: name}
	for _, mechanism := range credential.Mechanisms {
		keys, err := credential.New(mechanism, password)
		if err != nil {
			t.Fatalf("vtoptest: %s: %v", goal, err)
		}
		req.Credentials = append(req.Credentials, keys)
	}
	call(t, c, goal, adminapi.CreateUser, adminapi.CreateUserRequest{PasswordRequest: req})
}

// Leader returns the node that leads a range of a topic. After a Kill or a Pause, it waits for the new leader.
func (c *Cluster) Leader(t testing.TB, topic string, index int) (leader *Node) {
	t.Helper()
	c.await(t, fmt.Sprintf("find the leader of %s/%d", topic, index), func() (err error) {
		leader, _, err = c.leader(topic, index)
		return err
	})
	return leader
}

// MoveLease moves the lease of a range to another running node, as vtopctl lease transfer does. It returns that node
// once it leads. The old leader keeps running, and tells its clients about the new one.
func (c *Cluster) MoveLease(t testing.TB, topic string, index int) *Node {
	t.Helper()
	goal := fmt.Sprintf("move the lease of %s/%d", topic, index)
	var next *Node
	c.await(t, goal, func() (err error) {
		next, err = c.successor(topic, index)
		return err
	})
	call(t, c, goal, adminapi.TransferLease, adminapi.TransferRequest{To: next.Name(),
		RangeRequest: adminapi.RangeRequest{Topic: topic, Range: int32(index)}})
	return c.Leader(t, topic, index)
}

// successor returns the next live node after the leader that has a replica of a range.
func (c *Cluster) successor(topic string, index int) (*Node, error) {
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
func (c *Cluster) leader(topic string, index int) (leader *Node, r *fsm.Range, err error) {
	live, err := c.live()
	if err != nil {
		return nil, nil, err
	}
	for _, p := range live {
		seen, err := p.findRange(topic, index)
		if err != nil {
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

// findRange looks a range up in the metadata of a node. A client may have created its topic just now through another
// node, so this one catches up before it calls the range unknown.
func (p *process) findRange(topic string, index int) (*fsm.Range, error) {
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

func rangeIn(state *fsm.State, topic string, index int) (*fsm.Range, error) {
	found, ok := state.TopicByName(topic)
	if !ok {
		return nil, permanent{fmt.Errorf("topic %q not found: create it first", topic)}
	}
	r, ok := state.Range(vtop.Range{Topic: found.ID, Index: int32(index)})
	if !ok || index != int(r.ID.Index) {
		return nil, permanent{fmt.Errorf("range %d not found: want 0 to %d", index, found.Ranges-1)}
	}
	return r, nil
}

// call makes a call of the admin API on a live node, once the cluster has recovered from the last fault.
func call[Req, Resp any](t testing.TB, c *Cluster, goal string, route adminapi.Route[Req, Resp], req Req) {
	t.Helper()
	c.await(t, goal, c.whyUnsettled)
	at := max(0, slices.IndexFunc(c.nodes, func(n *Node) bool { return n.live() != nil }))
	client := adminapi.NewClient(c.nodes[at].settings.AdminAddr, nil)
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), patience) // t.Context has ended during a cleanup
	defer cancel()
	if _, err := route.Call(ctx, client, req); err != nil {
		t.Fatalf("vtoptest: %s: %v%s", goal, err, c.describe())
	}
}
