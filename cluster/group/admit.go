package group

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/admit"
)

// What the requests of groups cost, and which of them may be refused under overload. Only a new member's join is
// refused: a member that is refused later would make its whole group rebalance.

// admit waits for the turn of a request that may change the group r.Subject. The caller must call done.
func (c *Coordinator) admit(ctx context.Context, r admit.Request) (done func(), err error) {
	if err := checkID(r.Subject); err != nil {
		return nil, err
	}
	return c.slots.Admit(ctx, fsm.GroupSlot(r.Subject), r)
}

// AdmitCommit waits for the turn of a commit of n offsets with some bytes of metadata. Call it before the Commit is
// built, so that a refusal costs little, and call done after Commit or CommitIn.
func (c *Coordinator) AdmitCommit(ctx context.Context, id string, n, bytes int,
	inTransaction bool) (done func(), err error) {
	r := admit.Request{Way: admit.Commits, Subject: id, Cost: n + admit.CostOfBytes(bytes)}
	if inTransaction { // the offsets are stored again when the transaction ends
		r.Way, r.Cost = admit.Transactions, 2*r.Cost
	}
	return c.admit(ctx, r)
}

// admitHeartbeat lets a heartbeat that changes nothing pass immediately, so that no session ends because of a backlog.
func (c *Coordinator) admitHeartbeat(ctx context.Context, h *ConsumerHeartbeat) (done func(), err error) {
	if h.Epoch > consumerJoins && h.Topics == nil && h.Regex == nil && len(h.Owned) == 0 {
		return func() {}, nil
	}
	return c.admit(ctx, admit.Request{Way: admit.Joins, Subject: h.Group, Finishes: h.Epoch != consumerJoins,
		Cost: memberCost + len(h.Topics) + len(h.Owned)/8})
}

// A group stores one change of its members in each Raft round, however idle the Raft group is.
const (
	// ticketedChanges is how many of a group's queued changes keep their places in the gate. The others would only keep
	// other groups out.
	ticketedChanges = 4
	// maxQueuedChanges is the number at which new members are refused (I13), for joinPause to five times that.
	maxQueuedChanges, joinPause = 64, 250 * time.Millisecond
)

// change is the argument of group.update.
type change = func(*group, view) (*fsm.GroupItem, error)

// inTurn applies these limits to a change of members. It may call done early, so done must allow a second call.
func inTurn(joins bool, done func(), fn change) change {
	return func(g *group, v view) (*fsm.GroupItem, error) {
		queued := g.queued - g.applied
		if joins && queued >= maxQueuedChanges {
			pause := joinPause + rand.N(4*joinPause)
			return nil, fmt.Errorf("%w: %d changes of group %q wait: %w", ErrLoading, queued, g.id,
				&admit.Refusal{Way: admit.Joins, Wait: pause, Pause: pause})
		}
		if queued >= ticketedChanges {
			defer done()
		}
		return fn(g, v)
	}
}

// admitAdmin is admit for an operator's change of n offsets.
func (c *Coordinator) admitAdmin(ctx context.Context, id string, n int) (done func(), err error) {
	return c.admit(ctx, admit.Request{Way: admit.Admin, Subject: id, Cost: n})
}

// memberCost is the work of storing a member and the header of its group, without their variable parts.
const memberCost = 8

func (r *Join) request() admit.Request {
	bytes := 0
	for _, p := range r.Protocols {
		bytes += len(p.Metadata)
	}
	return admit.Request{Way: admit.Joins, Subject: r.Group, Cost: memberCost + admit.CostOfBytes(bytes),
		Finishes: r.MemberID != ""}
}

func (r *Sync) request() admit.Request {
	bytes := 0
	for _, a := range r.Assignments {
		bytes += len(a.MemberAssignment)
	}
	return admit.Request{Way: admit.Joins, Subject: r.Group, Finishes: true,
		Cost: memberCost*len(r.Assignments) + admit.CostOfBytes(bytes)}
}
