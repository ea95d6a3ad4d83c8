package group

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// ConsumerHeartbeat handles a heartbeat of a member of a consumer group, and returns the ranges that the member
// may read (KIP-848). The first member creates the group. A classic group is converted.
//
// A member that joins without an id gets a new one. If this answer is lost, the group has two such members until
// the session of the first one expires; newer clients create their own ids. ConsumerHeartbeat returns after the
// result was applied to the replicated state.
//
// Errors: ErrInvalidGroup, ErrInvalidRequest, ErrInvalidRegex, ErrUnsupportedAssignor, ErrGroupFull,
// ErrUnknownMember (join again), ErrFencedMemberEpoch, ErrFencedInstance, ErrUnreleasedInstance,
// ErrNotConsumerGroup. After ErrNotCoordinator, ErrLoading and ErrNotAvailable the member retries.
func (c *Coordinator) ConsumerHeartbeat(ctx context.Context, h ConsumerHeartbeat) (ConsumerAnswer, error) {
	if h.MemberID == "" && h.Epoch == consumerJoins {
		h.MemberID = newMemberID("consumer")
	}
	if err := h.check(); err != nil { // before a group is created
		return ConsumerAnswer{}, err
	}
	if err := c.checkMemory(); err != nil && h.Epoch == consumerJoins {
		return ConsumerAnswer{}, err
	}
	done, err := c.admitHeartbeat(ctx, &h)
	if err != nil {
		return ConsumerAnswer{}, err
	}
	defer done()
	var out ConsumerAnswer
	joins := h.Epoch == consumerJoins
	err = c.update(ctx, h.Group, joins, inTurn(joins, done, func(g *group, v view) (item *fsm.GroupItem, err error) {
		if g.consumer == nil {
			out, err = g.upgradeLocked(v, &h)
		} else {
			out, item, err = g.consumer.heartbeat(v, &h)
		}
		return item, err
	}))
	c.noteWrongType(h.Group, h.ClientID, h.ClientHost, err)
	// The group was deleted after its last member left. Clients handle an unknown member better than an unknown group.
	if isNotFound(err) {
		err = fmt.Errorf("%w: group %q does not exist: join again", ErrUnknownMember, h.Group)
	}
	if err == nil && h.Epoch >= consumerJoins {
		session, _ := c.cfg.Limits.consumerTimes(c.cfg.Machine.State().GroupConfig(h.Group))
		err = c.mayConfirm(session)
	}
	if err != nil {
		return ConsumerAnswer{}, err
	}
	return out, nil
}

// ConsumerDescription describes a consumer group.
type ConsumerDescription struct {
	// State is one of Empty, Assigning, Reconciling, Stable.
	State                  string
	Epoch, AssignmentEpoch int32
	Assignor               string
	// Members are sorted by id.
	Members []ConsumerMemberDescription
}

// ConsumerMemberDescription describes a member.
type ConsumerMemberDescription struct {
	ID, InstanceID, Rack, ClientID, ClientHost string
	Epoch                                      int32
	Topics                                     []string
	Regex                                      string
	// Assigned are the ranges that the member may read, Revoking those that it must give up, and Target those
	// that it will have. All are sorted.
	Assigned, Revoking, Target []vtop.Range
	Rebalance                  time.Duration
	// Classic: the member uses the classic protocol in a consumer group.
	Classic bool
}

// ConsumerDescribe describes a consumer group. Only the group's coordinator can answer. Errors: ErrInvalidGroup,
// ErrGroupNotFound (also for a group of the classic protocol), ErrNotCoordinator, ErrLoading, ErrNotAvailable.
func (c *Coordinator) ConsumerDescribe(ctx context.Context, id string) (ConsumerDescription, error) {
	var out ConsumerDescription
	err := c.update(ctx, id, false, func(g *group, _ view) (*fsm.GroupItem, error) {
		if g.consumer == nil {
			return nil, fmt.Errorf("%w: %q uses the classic protocol", ErrGroupNotFound, id)
		}
		out = g.consumer.describe()
		return nil, nil
	})
	if err != nil {
		return ConsumerDescription{}, err
	}
	return out, nil
}

func (g *consumerGroup) describe() ConsumerDescription {
	out := ConsumerDescription{State: g.stateName(), Epoch: g.epoch, AssignmentEpoch: g.assignmentEpoch,
		Assignor: g.assignor}
	for _, m := range g.sorted() {
		out.Members = append(out.Members, ConsumerMemberDescription{
			ID: m.id, InstanceID: m.instance, Rack: m.rack, ClientID: m.clientID, ClientHost: m.clientHost, Epoch: m.epoch,
			Topics: slices.Clone(m.subscription.names), Regex: m.subscription.pattern,
			Assigned: slices.Clone(m.assigned), Revoking: slices.Clone(m.revoking), Target: slices.Clone(m.target),
			Rebalance: m.rebalance, Classic: m.classic != nil,
		})
	}
	return out
}
