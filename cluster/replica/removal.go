package replica

import (
	"context"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/verify"
	"github.com/vtop-log/vtop/cluster/protocol"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// removal is a leader's plan to remove a voter that is not lost. It may have the last intact copy of a record.
type removal struct {
	rg     *fsm.Range
	ld     *leadership
	change protocol.Change
}

// fewestToSpare is the smallest number of voters that keeps a majority if one of them is found to be lost.
const fewestToSpare = 3

// mustWait reports whether the voters that stay must verify their records first. A voter that is down is no source, and
// its vote would cost the range its majority if the reads found another voter to be lost. So it goes immediately if
// enough voters stay. Its node still has them verify their records before it deletes the files.
func (rm removal) mustWait() bool {
	id := rm.change.Replica
	return rm.ld.live(false)[id] || rm.ld.fullFollowers().Has(id) || len(rm.stayers()) < fewestToSpare
}

// removeVerified carries out the removals whose staying voters have verified their records (I15). A voter that finds
// damage is repaired as usual, while the leaving one is still a source.
func (e *Engine) removeVerified(ctx context.Context, removals []removal) {
	questions := make([]verify.Question, len(removals))
	for i, rm := range removals {
		stayers := rm.stayers()
		questions[i] = verify.Question{Range: rm.rg, Voters: stayers,
			Read: func(answers verify.Answers) bool { return len(answers) == len(stayers) }}
	}
	for i, answers := range e.stayers.Ask(ctx, questions) {
		rm := removals[i]
		if why := answers.WhyWait(); why != "" || !questions[i].Read(answers) {
			e.log.Debug("a voter stays until the others have verified their records", "range", e.name(rm.rg.ID),
				"replica", rm.change.Replica, "answers", len(answers), "reason", why)
		} else if rm.stillDue(e.machine.State()) {
			e.changeReplica(ctx, rm.rg, fsm.RemoveVoter, "", rm.change.Replica)
		}
	}
}

// stayers returns the voters of the target that answer the leader. While the target has none, it returns all voters
// that answer and remain.
func (rm removal) stayers() []fsm.Replica {
	live, full := rm.ld.live(true), rm.ld.fullFollowers()
	var remaining, inTarget []fsm.Replica
	for _, rep := range rm.rg.Replicas {
		if !rep.CanVote() || rep.ID == rm.change.Replica || !live[rep.ID] && !full.Has(rep.ID) {
			continue
		}
		if remaining = append(remaining, rep); slices.Contains(rm.rg.Target, rep.Node) {
			inTarget = append(inTarget, rep)
		}
	}
	if len(inTarget) == 0 {
		return remaining
	}
	return inTarget
}

// stillDue reports whether the plan is the same as before the voters were asked.
func (rm removal) stillDue(st *fsm.State) bool {
	rg, ok := st.Range(rm.rg.ID)
	if !ok || rg.Lease.Epoch != rm.ld.epoch || rg.ConfigVersion != rm.rg.ConfigVersion ||
		!slices.Equal(rg.Target, rm.rg.Target) {
		return false
	}
	change, ok := planFor(rg, rm.ld).Next()
	return ok && change == rm.change
}

func newVerifier(e *Engine) *verify.Verifier {
	return verify.New(e.ctx, verify.Config{Self: e.self, Store: e.store, State: e.machine.State, Peers: e.cfg.Network,
		Go: e.goroutine, Log: e.log, Pressure: func() int {
			if e.store.Admits() != nil {
				return pressureActive // reads need no space, and may be what frees it
			}
			return e.Pressure.Level()
		}})
}

// Verifier returns the part that checks this node's files and records for others.
func (e *Engine) Verifier() *verify.Verifier { return e.verifier }

// askLogEnds calls LogEnds on a node, which may be this one.
func (e *Engine) askLogEnds(ctx context.Context, node vtop.NodeName,
	req *peerpb.LogEndsRequest) (*peerpb.LogEndsResponse, error) {
	if node == e.self {
		return e.LogEnds(ctx, transport.Caller{Self: transport.Self{Name: e.self}}, req)
	}
	return transport.LogEnds.Call(ctx, e.cfg.Network, node, req)
}
