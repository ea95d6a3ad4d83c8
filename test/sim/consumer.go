package sim

import (
	"context"
	"errors"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/test/simnet"
)

// consumer commits rising offsets of one group, and reads them back. Its group has the consumer's name.
type consumer struct {
	*client
	// sent is the last offset that it has tried to commit, and acked the highest one that was acknowledged or read.
	sent, acked vtop.Offset
	// coordinators has the node that it commits to, and the one before that. It reads from both, like a second client
	// that has not noticed the change yet.
	coordinators [2]vtop.NodeName
}

func (c *consumer) run(ctx context.Context) {
	for simnet.Sleep(ctx, time.Duration(50+c.rng.IntN(400))*time.Millisecond) == nil {
		if c.commit(ctx) != nil {
			c.find(ctx)
		}
		_ = c.read(ctx, c.coordinators[c.rng.IntN(2)]) // a former coordinator refuses
	}
}

// last requires that the recovered cluster still has the committed offset, and accepts another one.
func (c *consumer) last(ctx context.Context) {
	c.world.await(ctx, "the group's coordinator to serve", time.Minute, func() bool {
		c.find(ctx)
		return c.read(ctx, c.coordinators[0]) == nil && c.commit(ctx) == nil && c.read(ctx, c.coordinators[0]) == nil
	})
}

// askGroups sends one request to the group coordinator of a node.
func askGroups[A any](ctx context.Context, c *consumer, to vtop.NodeName,
	serve func(context.Context, *group.Coordinator) (A, error)) (A, error) {
	if to == "" {
		return *new(A), group.ErrNotAvailable
	}
	deadline := time.Now().Add(requestTimeout)
	return ask(ctx, c.client, to, func(ctx context.Context, q *process) (A, error) {
		ctx, cancel := context.WithDeadline(ctx, deadline) // or the next commit could overtake one that still waits
		defer cancel()
		groups, err := q.core.Load().Groups()
		if err != nil {
			return *new(A), err
		}
		return serve(ctx, groups)
	})
}

// find asks some node for the group's coordinator.
func (c *consumer) find(ctx context.Context) {
	h := c.world.hosts[c.rng.IntN(len(c.world.hosts))]
	name, err := askGroups(ctx, c, h.name, func(ctx context.Context, g *group.Coordinator) (vtop.NodeName, error) {
		return g.Holder(ctx, c.name)
	})
	if err == nil && name != c.coordinators[0] {
		c.coordinators = [2]vtop.NodeName{name, c.coordinators[0]}
	}
}

func (c *consumer) commit(ctx context.Context) error {
	c.sent++
	req := group.Commit{Group: c.name, Claim: group.Claim{Generation: -1},
		Offsets: []fsm.GroupOffset{{Range: c.world.r(0), Offset: c.sent}}}
	errs, err := askGroups(ctx, c, c.coordinators[0], func(ctx context.Context, g *group.Coordinator) ([]error, error) {
		return g.Commit(ctx, req)
	})
	if err = errors.Join(append(errs, err)...); err == nil {
		c.acked = c.sent
		c.world.oracle.committed(c.name, c.sent)
	}
	return err
}

// read checks that a node returns no offset below one that the consumer has seen, and none that it has not sent.
func (c *consumer) read(ctx context.Context, from vtop.NodeName) error {
	state, err := askGroups(ctx, c, from, func(ctx context.Context, g *group.Coordinator) (*fsm.State, error) {
		return g.Read().Offsets(ctx, c.name, nil, -1)
	})
	if err != nil {
		return err
	}
	got := fsm.NoOffset
	if o, ok := state.Offset(c.name, c.world.r(0)); ok {
		got = o.Offset
	}
	if got < c.acked || got > c.sent {
		c.world.oracle.fail("%s returns offset %d of group %s, want %d to %d", from, got, c.name, c.acked, c.sent)
	}
	c.acked = max(c.acked, got)
	return nil
}
