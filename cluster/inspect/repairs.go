package inspect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/meta"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// operable is the part of *cluster.Node that repairs, drains and recoveries use. When a proposal returns, it
// has been applied on this node.
type operable interface {
	Self() vtop.NodeName
	State() *fsm.State
	RaftLeader() (vtop.NodeName, bool)
	RaftServers() []meta.RaftServer
	HealAfter() time.Duration
	LeaseTime() time.Duration

	Propose(ctx context.Context, cmd fsm.Command) (fsm.Outcome, error)
	SetTargets(ctx context.Context, targets []fsm.RangeTarget) ([]fsm.Item, error)
	LogEnd(ctx context.Context, node vtop.NodeName, r vtop.Range, id vtop.ReplicaID) (end vtop.Offset, last vtop.Epoch,
		err error)
	SealTail(ctx context.Context, r vtop.Range, epoch vtop.Epoch) (leader vtop.NodeName, at vtop.Epoch,
		_ *peerpb.SealTailResponse, _ error)
}

var _ operable = (*cluster.Node)(nil)

// changeTimeout limits a request that changes the metadata.
const changeTimeout = 20 * time.Second

// listRepairs lists the repairs, newest first. They come from the metadata, so every node returns the same
// list.
func listRepairs(_ context.Context, n *cluster.Node, req adminapi.RepairsRequest) ([]adminapi.Repair, error) {
	out := []adminapi.Repair{}
	for j := range n.State().Repairs() {
		if req.All || j.Active() {
			out = append(out, describeRepair(j, n.Alive))
		}
	}
	slices.Reverse(out)
	return out, nil
}

// running describes the active repairs that match, oldest first.
func (p *picture) running(match func(*fsm.RepairJob) bool) []adminapi.Repair {
	out := []adminapi.Repair{}
	for j := range p.state.Repairs() {
		if j.Active() && match(j) {
			out = append(out, describeRepair(j, p.alive))
		}
	}
	return out
}

func getRepair(_ context.Context, n *cluster.Node, req adminapi.RepairID) (*adminapi.Repair, error) {
	j, ok := n.State().Repair(fsm.RepairID(req.ID))
	if !ok {
		return nil, adminapi.Errorf(adminapi.CodeNotFound,
			"repair %d not found; only the last %d finished repairs are kept", req.ID, fsm.MaxEndedRepairs).
			WithHint("vtopctl repair list --all shows them")
	}
	out := describeRepair(j, n.Alive)
	return &out, nil
}

// describeRepair converts a job for the API. alive is used to explain a job whose destination is down.
func describeRepair(j *fsm.RepairJob, alive func(vtop.NodeName) bool) adminapi.Repair {
	out := adminapi.Repair{
		ID: uint64(j.ID), Range: j.Name, TopicID: j.Range.Topic.String(), Destination: string(j.Destination),
		Replaces: string(j.Replace),
		Origin:   j.Origin.String(), Reason: j.Reason, SealTail: j.SealTail, InPlace: j.Holes, Attempts: int(j.Attempts) - 1,
		MaxRate: j.MaxRate,
		Step:    j.Step.String(), Waiting: j.Waiting, Sources: nodeNames(j.ActiveSources),
		DroppedSources: []adminapi.DroppedSource{}, LastError: j.LastError,
		SealedEnd: int64(j.SealedEnd), RecordsSealed: j.RecordsSealed, Segments: int(j.Segments), Bytes: j.BytesTotal,
		BytesDone: j.BytesDone, BytesTotal: j.BytesTotal, BytesPerSecond: j.BytesPerSecond, ETAMS: adminapi.Unknown,
		ReplicaID: uint64(j.Replica), Floor: int64(j.Floor), LogEnd: int64(j.LogEnd), Gap: adminapi.Unknown, Voter: j.Voter,
		Outcome: j.Outcome.String(), Cause: j.Cause, CreatedAt: time.UnixMilli(j.CreatedAt).UTC(),
		UpdatedAt: time.UnixMilli(j.UpdatedAt).UTC(),
	}
	for _, d := range j.DroppedSources {
		out.DroppedSources = append(out.DroppedSources, adminapi.DroppedSource{Node: string(d.Node), Reason: d.Reason})
	}
	if j.Outcome == fsm.OutcomeHealthy || j.Outcome == fsm.OutcomeGap {
		out.Gap = j.Gap
	}
	switch {
	case !j.Active():
		out.Bytes = j.BytesDone
	case j.BytesPerSecond > 0 && j.BytesTotal >= j.BytesDone:
		out.ETAMS = 1000 * (j.BytesTotal - j.BytesDone) / j.BytesPerSecond
	}
	if j.Outcome == fsm.OutcomeHealthy || j.Active() && j.Waiting == "" {
		out.LastError = "" // the job has recovered from the error
	}
	if j.Active() && !alive(j.Destination) {
		out.Waiting = fmt.Sprintf(
			"its destination %s is not alive: it resumes when %s is back", j.Destination, j.Destination)
	}
	return out
}

func cancelRepair(ctx context.Context, n *cluster.Node, req adminapi.RepairID) (*adminapi.Repair, error) {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	out, err := n.Propose(ctx, &fsm.CancelRepairs{IDs: []fsm.RepairID{fsm.RepairID(req.ID)},
		Reason: fmt.Sprintf("cancelled by an operator at %s", n.Self()), At: time.Now().UnixMilli()})
	if err != nil {
		return nil, refusal(err)
	}
	for _, item := range out.Items {
		var r *fsm.Refusal
		if err := item.Err(); errors.As(err, &r) && r.Code != fsm.CodeRepairEnded {
			return nil, refusal(err)
		}
	}
	return getRepair(ctx, n, req)
}

func seal(ctx context.Context, n operable, req adminapi.SealRequest) (*adminapi.SealResult, error) {
	_, r, err := rangeNamed(n.State(), req.RangeRequest)
	if err != nil {
		return nil, err
	}
	name := n.State().RangeName(r.ID)
	if !r.EverStarted() {
		return nil, neverWritten(name)
	}
	leader, epoch, resp, err := n.SealTail(ctx, r.ID, vtop.Epoch(req.Epoch))
	if err != nil {
		return nil, sealRefusal(err, name)
	}
	return &adminapi.SealResult{
		Range: name, Leader: string(leader), Epoch: int32(epoch), SealedEnd: resp.GetSealedEnd(),
		RecordsSealed: resp.GetRecordsSealed(), Segments: len(resp.GetSnapshot().GetSegments()),
	}, nil
}

func neverWritten(name string) error {
	return adminapi.Errorf(adminapi.CodeNeverWritten,
		"%s was never written: there is no record to seal or to repair from", name).
		WithHint("produce to the range before repairing from it")
}

// sealRefusal converts the leader's error into an API error with a hint.
func sealRefusal(err error, name string) error {
	var behind *transport.NotCommittedError
	switch {
	case errors.As(err, &behind):
		return adminapi.Errorf(adminapi.CodeNotCommitted, "%v", err).
			WithHint("nothing is lost: seal again; vtopctl lease show %s shows which voter is behind", name)
	case errors.Is(err, transport.ErrNotCommitted):
		return adminapi.Errorf(adminapi.CodeNotCommitted, "%v", err).WithHint("nothing is lost: seal again")
	case errors.Is(err, transport.ErrNeverWritten):
		return neverWritten(name)
	case errors.Is(err, vtop.ErrFenced):
		return adminapi.Errorf(adminapi.CodeFenced, "%v", err).
			WithHint("nothing was changed: vtopctl lease show %s shows the current epoch; seal again with that "+
				"epoch, or without --epoch", name)
	case errors.Is(err, transport.ErrNotAllowed):
		return notAllowed(err)
	case errors.Is(err, vtop.ErrNotLeader):
		return adminapi.Errorf(adminapi.CodeUnavailable, "%v", err).
			WithHint("vtopctl lease show %s shows the leader; seal again", name)
	case errors.Is(err, transport.ErrUnimplemented):
		return adminapi.Errorf(adminapi.CodeUnavailable, "this vtopd does not support seal").
			WithHint("upgrade the node, or use another one")
	}
	return refusal(err)
}

func notAllowed(err error) error {
	return adminapi.Errorf(adminapi.CodeNotAllowed, "%v", err).
		WithHint("only nodes on the transfer allowlist may seal and copy: by default those that are registered and not " +
			"removed")
}
