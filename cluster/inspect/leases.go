package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/controller"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

func (p *picture) listLeases(_ context.Context, req adminapi.OfTopic) (out []adminapi.Lease, _ error) {
	if req.Topic != "" {
		t, err := topicNamed(p.state, req.Topic)
		if err != nil {
			return nil, err
		}
		return p.leasesOf(t), nil
	}
	for t := range p.state.Topics() {
		out = append(out, p.leasesOf(t)...)
	}
	return out, nil
}

func (p *picture) leasesOf(t *fsm.Topic) []adminapi.Lease {
	var out []adminapi.Lease
	for r := range p.state.RangesOfTopic(t.ID) {
		out = append(out, p.lease(t, r))
	}
	return out
}

// lease combines the metadata of a range with the report of its leader.
func (p *picture) lease(t *fsm.Topic, r *fsm.Range) adminapi.Lease {
	out := adminapi.Lease{
		Topic: t.Name, Range: r.ID.Index, Holder: string(r.Lease.Holder), Epoch: int32(r.LastEpoch),
		Floor: int64(r.Floor), LogStart: int64(r.LogStart), HighWatermark: adminapi.Unknown, LogEnd: adminapi.Unknown,
	}
	leader := p.leader(r)
	out.State, out.Reason = p.stateOf(r, leader)
	if o := p.outageOf(r); o != nil {
		out.Needs = o.needs
		if o.noMajority && out.State != "serving" {
			out.State, out.Reason = "unavailable", cmp.Or(out.Reason, o.reason())
		}
	}
	if leader != nil && leader.Role == "leading" {
		out.HighWatermark, out.LogEnd = leader.HighWatermark, leader.LogEnd
		out.LogStart = max(out.LogStart, leader.LogStart)
	}
	out.Replicas = p.replicas(r, leader, out.LogEnd)
	return out
}

// leader returns the holder's report on the range for the current epoch, or nil if it has sent no such report.
func (p *picture) leader(r *fsm.Range) *adminapi.LocalRange {
	l := p.ranges[r.Lease.Holder][r.ID]
	if l == nil || vtop.Epoch(l.Epoch) != r.Lease.Epoch || l.Role == "leading" && l.TimeLeftMS <= 0 {
		return nil // the holder did not respond, or its lease expired and it has not noticed yet
	}
	return l
}

// stateOf returns the state of a range, and the reason if it is not serving.
func (p *picture) stateOf(r *fsm.Range, leader *adminapi.LocalRange) (state, reason string) {
	holder := r.Lease.Holder
	switch {
	case leader != nil && leader.Role == "leading":
		return "serving", ""
	case leader != nil:
		return "promoting", leader.Reason
	case p.stuck[r.ID] != "":
		return "unavailable", p.stuck[r.ID]
	case holder == "":
		return "none", "no holder yet"
	case p.locals[holder] == nil:
		return "unavailable", fmt.Sprintf("its lease holder %s does not respond", holder)
	}
	return "promoting", ""
}

// replicas lists voters first, in the order of the target, then learners.
func (p *picture) replicas(r *fsm.Range, leader *adminapi.LocalRange, logEnd int64) []adminapi.Replica {
	order := func(rep fsm.Replica) int {
		at := slices.Index(r.Target, rep.Node)
		if at < 0 {
			at = len(r.Target)
		}
		if rep.Role == fsm.Learner {
			at += 1 << 16
		}
		return at
	}
	reps := slices.Clone(r.Replicas)
	slices.SortStableFunc(reps, func(a, b fsm.Replica) int { return order(a) - order(b) })
	out := convert(reps, func(rep fsm.Replica) adminapi.Replica { return p.replica(r, rep, leader, logEnd) })
	for j := range p.state.ActiveRepairs(r.ID) {
		if _, exists := r.Replica(j.Replica); !exists {
			out = append(out, adminapi.Replica{
				Node: string(j.Destination), Role: fsm.Learner.String(), State: stateReceiving, ReplicaID: uint64(j.Replica),
				LogEnd: adminapi.Unknown, DurableEnd: adminapi.Unknown, Lag: adminapi.Unknown, Reason: repairReason(j),
			})
		}
	}
	return out
}

// stateReceiving is the state of a replica while a repair copies segments to it. It has no offsets yet.
const stateReceiving = "receiving"

func repairReason(j *fsm.RepairJob) string { return fmt.Sprintf("repair %d is %s", j.ID, j.Step) }

func (p *picture) replica(r *fsm.Range, rep fsm.Replica, leader *adminapi.LocalRange, logEnd int64) adminapi.Replica {
	out := adminapi.Replica{
		Node: string(rep.Node), Role: rep.Role.String(), ReplicaID: uint64(rep.ID),
		State: "unknown", LogEnd: adminapi.Unknown, DurableEnd: adminapi.Unknown, Lag: adminapi.Unknown,
	}
	if own := p.answers(r, rep); own != nil {
		out.State, out.LogEnd, out.DurableEnd, out.Reason = own.Role, own.LogEnd, own.DurableEnd, own.Reason
	} else if p.locals[rep.Node] == nil {
		out.State, out.Reason = "offline", "its node does not respond"
	}
	if rep.Lost != "" {
		out.State, out.Reason, out.LogEnd, out.DurableEnd = "lost", rep.Lost, adminapi.Unknown, adminapi.Unknown
		return out
	}
	if logEnd != adminapi.Unknown && out.LogEnd != adminapi.Unknown {
		out.Lag = max(0, logEnd-out.LogEnd)
	}
	if j, ok := p.state.ActiveRepair(r.ID, rep.Node); ok && j.Replica == rep.ID && !j.Holes {
		out.Reason = repairReason(j)
		if j.Step < fsm.RepairCatchingUp {
			out.State = stateReceiving
		}
	}
	if hole := p.damage(rep.Node, r); hole != "" {
		out.Reason = hole
		if out.State == "following" || out.State == "leading" {
			out.State = "damaged"
		}
	}
	if fl, ok := follower(leader, rep); ok && out.State == "following" && fl.State != "" {
		out.State, out.Reason = fl.State, fl.Reason
	}
	return out
}

// follower returns what a leader, which may be nil, reports about another replica.
func follower(leader *adminapi.LocalRange, rep fsm.Replica) (adminapi.LocalReplica, bool) {
	if leader != nil {
		for _, f := range leader.Followers {
			if f.ReplicaID == uint64(rep.ID) {
				return f, true
			}
		}
	}
	return adminapi.LocalReplica{}, false
}

func (p *picture) getLease(_ context.Context, req adminapi.RangeRequest) (*adminapi.LeaseDetail, error) {
	t, r, err := rangeNamed(p.state, req)
	if err != nil {
		return nil, err
	}
	return p.leaseDetail(t, r), nil
}

func (p *picture) getTopicLeases(_ context.Context, req adminapi.TopicRequest) (out []*adminapi.LeaseDetail, _ error) {
	t, err := topicNamed(p.state, req.Topic)
	if err != nil {
		return nil, err
	}
	for r := range p.state.RangesOfTopic(t.ID) {
		out = append(out, p.leaseDetail(t, r))
	}
	return out, nil
}

func (p *picture) leaseDetail(t *fsm.Topic, r *fsm.Range) *adminapi.LeaseDetail {
	out := &adminapi.LeaseDetail{
		Lease: p.lease(t, r), TopicID: t.ID.String(), Incarnation: uint64(r.Lease.Incarnation),
		Why: r.GrantReason, TimeLeftMS: adminapi.Unknown, ConfigVersion: r.ConfigVersion,
		Since: timeOf(r.GrantedAt), Changes: changesOf(r), Epochs: []adminapi.EpochStart{},
	}
	if leader := p.leader(r); leader != nil {
		out.TimeLeftMS = leader.TimeLeftMS
	}
	for _, e := range r.Epochs {
		out.Epochs = append(out.Epochs, adminapi.EpochStart{Epoch: int32(e.Epoch), Start: int64(e.Start)})
	}
	for _, l := range r.LostOffsets {
		out.Losses = append(out.Losses, adminapi.Loss{
			From: int64(l.From), To: int64(l.To), Floor: int64(l.Floor), Epoch: int32(l.Epoch), Kept: string(l.Kept.Node),
			Reason: l.Reason, At: time.UnixMilli(l.At).UTC(),
		})
	}
	return out
}

// changesOf lists the recent changes of a lease, newest first, with the start offset of each epoch if it is
// known.
func changesOf(r *fsm.Range) []adminapi.LeaseChange {
	starts := map[vtop.Epoch]vtop.Offset{}
	for _, c := range r.Changes {
		if start, ok := c.Start(); ok {
			starts[c.Epoch] = start
		}
	}
	for _, e := range r.Epochs {
		starts[e.Epoch] = e.Start
	}
	out := []adminapi.LeaseChange{}
	for _, c := range slices.Backward(r.Changes) {
		change := adminapi.LeaseChange{Epoch: int32(c.Epoch), Holder: string(c.Holder), Why: c.Event.String(),
			At: timeOf(c.At), Start: adminapi.Unknown}
		if c.Reason != "" {
			change.Why += ": " + c.Reason
		}
		if start, ok := starts[c.Epoch]; ok {
			change.Start = int64(start)
		}
		out = append(out, change)
	}
	return out
}

// transferLease returns once the new holder is serving, or with an error if it does not start in time.
func (a *Admin) transferLease(ctx context.Context, n *cluster.Node,
	req adminapi.TransferRequest) (*adminapi.LeaseDetail, error) {
	_, r, err := rangeNamed(n.State(), req.RangeRequest)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	epoch, err := n.TransferLease(ctx, r.ID, vtop.NodeName(req.To))
	if err != nil {
		return nil, transferRefusal(err, n.State().RangeName(r.ID))
	}
	for {
		if now, ok := n.State().Range(r.ID); ok && (now.LastEpoch > epoch || now.Lease.Epoch == epoch && now.Started) {
			detail, err := a.look(ctx, n, adminapi.LocalRequest{Topics: req.Topic}).getLease(ctx, req.RangeRequest)
			if err == nil && (detail.State == "serving" || now.LastEpoch > epoch) {
				return detail, nil
			}
		}
		if wait.Sleep(ctx, 10*time.Millisecond) != nil {
			return nil, adminapi.Errorf(adminapi.CodeTimeout, "%s holds the lease under epoch %d but does not serve yet",
				req.To, epoch).
				WithHint("vtopctl lease show %s/%d shows the reason", req.Topic, req.Range)
		}
	}
}

// transferRefusal explains why a lease did not move. The text is the same on the Raft leader and on a node that
// forwarded the request.
func transferRefusal(err error, name string) error {
	var refused *controller.TransferError
	var peer *transport.PeerError
	var text string
	switch {
	case errors.As(err, &refused):
		text = refused.Error()
	case errors.As(err, &peer) && errors.Is(peer, transport.ErrInvalid):
		text = strings.TrimPrefix(peer.Message, transport.ErrInvalid.Error()+": ")
	default:
		return refusal(err)
	}
	return adminapi.Errorf(adminapi.CodeConflict, "%s", text).
		WithHint("vtopctl lease show %s shows which nodes have a healthy voter", name)
}
