package controller

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/placement"
	"github.com/vtop-log/vtop/fsm"
)

// balance returns a few leases to their preferred nodes, if these have been fit for a while.
func (c *Controller) balance(ctx context.Context, nodes []placement.Node) {
	v, now := c.take(&c.away), c.now()
	home := map[vtop.NodeName]bool{}
	for i, n := range nodes {
		home[n.Name] = n.HasRoom && !n.Slow && c.fitLongEnough(n.Name, now)
		nodes[i].HasRoom = home[n.Name] // any other node keeps its leases, but gets none back yet
	}
	limit := min(max(1, v.state.RangeCount()/20), grantChunk)
	var away []needy
	for _, r := range v.ranges {
		if !r.Started || len(r.Target) == 0 || r.Target[0] == r.Lease.Holder || r.GrantReason == transferReason {
			continue // a lease that an operator transferred stays where it is
		}
		c.away.add(r.ID)
		if home[r.Target[0]] && len(away) < 4*limit {
			away = append(away, needy{r: r, reason: "return to the preferred node"})
		}
	}
	if len(away) == 0 {
		return
	}
	ends := c.positions(ctx, v, away)
	ranges, reasons := describeAll(away, ends)
	if moves := placement.Balance(nodes, ranges, limit); len(moves) > 0 {
		c.move(ctx, moves, reasons, ends)
	}
}

// transferReason marks a lease that an operator moved. The lease is not balanced until its holder fails.
const transferReason = "transfer requested"

// TransferError says why a lease can't be transferred to a node.
type TransferError struct {
	Range  string
	To     vtop.NodeName
	Reason string
}

// Error implements error.
func (e *TransferError) Error() string {
	return fmt.Sprintf("lease of %s can't move to %s: %s", e.Range, e.To, e.Reason)
}

// votersOf returns the names of the nodes whose replicas can vote.
func votersOf(r *fsm.Range) string {
	var names []string
	for _, rep := range r.Voters() {
		if rep.CanVote() {
			names = append(names, string(rep.Node))
		}
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}

// Transfer moves a lease to another voter. Call it on the Raft leader. If expected is not 0, it must be the
// lease's present epoch. Transfer returns when the grant is applied on this node; the new holder has not started
// its epoch yet.
func (c *Controller) Transfer(ctx context.Context, id vtop.Range, to vtop.NodeName,
	expected vtop.Epoch) (vtop.Epoch, error) {
	c.awaitCaughtUp(ctx, id, to)
	state := c.cfg.Machine.State()
	r, ok := state.Range(id)
	if !ok {
		return 0, fmt.Errorf("range %s: %w", id, vtop.ErrUnknownRange)
	}
	refuse := func(format string, args ...any) (vtop.Epoch, error) {
		return 0, &TransferError{Range: state.RangeName(id), To: to, Reason: fmt.Sprintf(format, args...)}
	}
	n, ok := state.Node(to)
	if !ok {
		return refuse("no node has this name")
	}
	if _, ok := r.VoterOn(to); !ok {
		return refuse("it has no voter of this range; the voters are on %s", votersOf(r))
	}
	if v := c.cfg.Tracker.Verdict(to); !v.Alive || v.Incarnation != n.Incarnation {
		return refuse("it is not alive: %s", v.Reason)
	}
	if expected != 0 && expected != r.LastEpoch {
		return refuse("the lease has epoch %d, expected %d", r.LastEpoch, expected)
	}
	if r.Lease.HeldBy(n.Name, n.Incarnation) {
		return r.Lease.Epoch, nil
	}
	v, moved := c.nodeView(), *r
	moved.Lease.Holder, moved.Started, moved.GrantReason = to, true, transferReason
	if v.holderSlow(&moved) != "" {
		return refuse("its disk is slow, so the lease would leave it again; see vtopctl status")
	}
	if v.fullDisksHinder(r, to) && v.dropsRecords(r, to, c.positions(ctx, v, []needy{{r: r}})) {
		return refuse("full disks keep it from getting all records of %s, and those written with acks=1 would be lost; "+
			"free disk space first", r.Lease.Holder)
	}
	cmd := &fsm.GrantLeases{At: time.Now().UnixMilli(), Items: []fsm.Grant{{
		Range: id, Holder: to, Incarnation: n.Incarnation, Expected: r.LastEpoch, Reason: transferReason,
	}}}
	if c.serves(r) {
		c.cfg.Pause(ctx, []*fsm.Range{r})
	}
	out, err := c.cfg.Quorum.Propose(ctx, cmd)
	if err := cmp.Or(err, out.Err()); err != nil {
		return 0, err
	}
	if err := out.Items[0].Err(); err != nil {
		return 0, err
	}
	return out.Items[0].Epoch, nil
}
