package survey

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// OwnReport returns a replica's report on itself, or nil if its node did not respond or has a different replica.
func (sv *Survey) OwnReport(r *fsm.Range, rep fsm.Replica) *adminapi.LocalRange {
	if own := sv.Ranges[rep.Node][r.ID]; own != nil && own.ReplicaID == uint64(rep.ID) {
		return own
	}
	return nil
}

// WhyUnusable returns a reason if the node reports its replica as failed, lost, quarantined, or idle while the
// range has a leader. Otherwise it returns "". For damaged segments, see damage.
func (sv *Survey) WhyUnusable(node vtop.NodeName, r *fsm.Range) string {
	if problem, ok := sv.problem(node, r, kind.Quarantined, kind.Failed); ok {
		return fmt.Sprintf("%s: %s", problem.Kind, problem.Message)
	}
	own, leader := sv.Ranges[node][r.ID], sv.LeaderReport(r)
	if own == nil {
		return ""
	}
	idle := own.Role == "idle" && leader != nil && leader.Role == "leading"
	if !idle && own.Role != "failed" && own.Role != "lost" {
		return ""
	}
	return fmt.Sprintf("it is %s: %s", own.Role, cmp.Or(own.Reason, "its node gives no reason"))
}

// Damage describes the damaged segments of the node's replica, or returns "" if no damage is known.
func (sv *Survey) Damage(node vtop.NodeName, r *fsm.Range) string {
	problem, _ := sv.problem(node, r, kind.Damaged)
	return problem.Message
}

// problem returns the first problem of the given kinds that a node reports for its replica of a range.
func (sv *Survey) problem(node vtop.NodeName, r *fsm.Range, kinds ...string) (adminapi.Problem, bool) {
	local := sv.Locals[node]
	if local == nil {
		return adminapi.Problem{}, false
	}
	name := sv.State.RangeName(r.ID)
	for _, problem := range local.Problems {
		if problem.Subject == name && slices.Contains(kinds, problem.Kind) {
			return problem, true
		}
	}
	return adminapi.Problem{}, false
}

// LeaderReport returns the holder's report on the range for the current epoch, or nil if it has sent no such report.
func (sv *Survey) LeaderReport(r *fsm.Range) *adminapi.LocalRange {
	l := sv.Ranges[r.Lease.Holder][r.ID]
	if l == nil || vtop.Epoch(l.Epoch) != r.Lease.Epoch || l.Role == "leading" && l.TimeLeftMS <= 0 {
		return nil // the holder did not respond, or its lease expired and it has not noticed yet
	}
	return l
}

// StateOf returns the state of a range, and the reason if it is not serving.
func (sv *Survey) StateOf(r *fsm.Range, leader *adminapi.LocalRange) (state, reason string) {
	holder := r.Lease.Holder
	switch {
	case leader != nil && leader.Role == "leading":
		return "serving", ""
	case leader != nil:
		return "promoting", leader.Reason
	case sv.Stuck[r.ID] != "":
		return "unavailable", sv.Stuck[r.ID]
	case holder == "":
		return "none", "no holder yet"
	case sv.Locals[holder] == nil:
		return "unavailable", fmt.Sprintf("its lease holder %s does not respond", holder)
	}
	return "promoting", ""
}

// Follower returns what a leader, which may be nil, reports about another replica.
func Follower(leader *adminapi.LocalRange, rep fsm.Replica) (adminapi.LocalReplica, bool) {
	if leader != nil {
		for _, f := range leader.Followers {
			if f.ReplicaID == uint64(rep.ID) {
				return f, true
			}
		}
	}
	return adminapi.LocalReplica{}, false
}

// Replicas lists voters first, in the order of the target, then learners.
func (sv *Survey) Replicas(r *fsm.Range, leader *adminapi.LocalRange, logEnd int64) []adminapi.Replica {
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
	out := lookup.Convert(reps, func(rep fsm.Replica) adminapi.Replica { return sv.replica(r, rep, leader, logEnd) })
	for j := range sv.State.ActiveRepairs(r.ID) {
		if _, exists := r.Replica(j.Replica); !exists {
			out = append(out, adminapi.Replica{
				Node: string(j.Destination), Role: fsm.Learner.String(), State: stateReceiving, ReplicaID: uint64(j.Replica),
				LogEnd: adminapi.Unknown, DurableEnd: adminapi.Unknown, Lag: adminapi.Unknown, Reason: RepairReason(j),
			})
		}
	}
	return out
}

// stateReceiving is the state of a replica while a repair copies segments to it. It has no offsets yet.
const stateReceiving = "receiving"

func RepairReason(j *fsm.RepairJob) string { return fmt.Sprintf("repair %d is %s", j.ID, j.Step) }

func (sv *Survey) replica(r *fsm.Range, rep fsm.Replica, leader *adminapi.LocalRange, logEnd int64) adminapi.Replica {
	out := adminapi.Replica{
		Node: string(rep.Node), Role: rep.Role.String(), ReplicaID: uint64(rep.ID),
		State: "unknown", LogEnd: adminapi.Unknown, DurableEnd: adminapi.Unknown, Lag: adminapi.Unknown,
	}
	if own := sv.OwnReport(r, rep); own != nil {
		out.State, out.LogEnd, out.DurableEnd, out.Reason = own.Role, own.LogEnd, own.DurableEnd, own.Reason
	} else if sv.Locals[rep.Node] == nil {
		out.State, out.Reason = "offline", "its node does not respond"
	}
	if rep.Lost != "" {
		out.State, out.Reason, out.LogEnd, out.DurableEnd = "lost", rep.Lost, adminapi.Unknown, adminapi.Unknown
		return out
	}
	if logEnd != adminapi.Unknown && out.LogEnd != adminapi.Unknown {
		out.Lag = r.AllGaps().Count(vtop.Offset(out.LogEnd), vtop.Offset(logEnd))
	}
	if j, ok := sv.State.ActiveRepair(r.ID, rep.Node); ok && j.Replica == rep.ID && !j.Holes {
		out.Reason = RepairReason(j)
		if j.Step < fsm.RepairCatchingUp {
			out.State = stateReceiving
		}
	}
	if hole := sv.Damage(rep.Node, r); hole != "" {
		out.Reason = hole
		if out.State == "following" || out.State == "leading" {
			out.State = "damaged"
		}
	}
	if fl, ok := Follower(leader, rep); ok && out.State == "following" && fl.State != "" {
		out.State, out.Reason = fl.State, fl.Reason
	}
	return out
}

// DamagedTopics lists the topics with a damaged leader, for which checkReadable needs the details of all replicas.
func (sv *Survey) DamagedTopics() string {
	topics := map[vtop.TopicID]bool{}
	for _, l := range sv.Locals {
		for i, group := range l.Leases {
			if !group.Value.Damaged {
				continue
			}
			for r := range l.Leases[i : i+1].ByRange() {
				topics[r.Topic] = true
			}
		}
	}
	return lookup.TopicList(sv.State, topics)
}
