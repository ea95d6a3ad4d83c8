package diagnosis

import (
	"context"
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/inspect/internal/survey"
	"github.com/vtop-log/vtop/cluster/placement"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func (d Diagnosis) GetSafeToStop(_ context.Context, req adminapi.NodeRequest) (*adminapi.SafeToStop, error) {
	name := vtop.NodeName(req.Node)
	if n, ok := d.State.Node(name); !ok || n.State == fsm.NodeGone {
		return nil, lookup.NoNode(req.Node)
	}
	quorums := []placement.Quorum{d.metadataQuorum()}
	for r := range d.State.RangesOf(name) {
		quorums = append(quorums, d.quorumOf(r))
	}
	reasons, unknown := placement.SafeToStop(name, quorums)
	out := &adminapi.SafeToStop{
		Node: req.Node, Safe: len(reasons)+len(unknown) == 0,
		Reasons: obstacles(reasons, "bring the other voters back, or wait until they have caught up"),
		Unknown: obstacles(unknown, "retry; vtopctl status shows which nodes do not respond"),
	}
	if _, ok := d.Node.RaftLeader(); !ok {
		out.Safe = false
		out.Unknown = append(out.Unknown,
			adminapi.Reason{Subject: "metadata", Message: "no Raft leader is known",
				Hint: "a majority of the Raft voters must run and reach one another"})
	}
	return out, nil
}

func obstacles(in []placement.Obstacle, hint string) []adminapi.Reason {
	return lookup.Convert(in, func(o placement.Obstacle) adminapi.Reason {
		return adminapi.Reason{Subject: o.Subject, Message: o.Message, Hint: hint}
	})
}

// metadataQuorum returns the Raft voters. A voter is fit if the Raft leader considers it alive and it responded
// to the survey.
func (d Diagnosis) metadataQuorum() placement.Quorum {
	q := placement.Quorum{Subject: "metadata"}
	for _, s := range d.Node.RaftServers() {
		if !s.Voter {
			continue
		}
		m := placement.Member{Node: s.Name}
		switch v, judged := d.Verdict(s.Name); {
		case judged && !v.Alive:
			m.Why = v.Reason
		case d.Locals[s.Name] == nil:
			m.Unknown, m.Why = true, "does not respond"
		default:
			m.Fit = true
		}
		q.Voters = append(q.Voters, m)
	}
	return q
}

// quorumOf returns the voters of a range, as its leader sees them.
func (d Diagnosis) quorumOf(r *fsm.Range) placement.Quorum {
	q := placement.Quorum{Subject: d.State.RangeName(r.ID)}
	leader := d.LeaderReport(r)
	for _, rep := range r.Voters() {
		q.Voters = append(q.Voters, d.voter(r, rep, leader))
	}
	return q
}

// voter decides whether a voter is fit. It must be able to vote, be alive, have no known damage, and follow the
// leader with all records up to the floor on disk. The floor is about a second old, so a follower of a busy
// leader is fit, but a follower that has just come back is not.
func (d Diagnosis) voter(r *fsm.Range, rep fsm.Replica, leader *adminapi.LocalRange) placement.Member {
	m := placement.Member{Node: rep.Node}
	verdict, judged := d.Verdict(rep.Node)
	damage, unusable := d.Damage(rep.Node, r), d.WhyUnusable(rep.Node, r)
	f, reported := survey.Follower(leader, rep)
	switch {
	case rep.Lost != "":
		m.Why = "lost: " + rep.Lost
	case judged && !verdict.Alive:
		m.Why = verdict.Reason
	case damage != "":
		m.Why = "is damaged: " + damage
	case unusable != "":
		m.Why = unusable
	case leader == nil:
		m.Unknown, m.Why = true, "the range's leader does not respond"
	case leader.Role != "leading":
		m.Why = "the range's leader is not serving: " + leader.Role
	case uint64(rep.ID) == leader.ReplicaID:
		m.Fit = true
	case !reported:
		m.Unknown, m.Why = true, "its leader does not report it"
	case f.State != "following":
		m.Why = fmt.Sprintf("is %s, not following", f.State)
	case f.DurableEnd == adminapi.Unknown:
		m.Unknown, m.Why = true, "its position is not known"
	case f.DurableEnd < int64(r.Floor):
		m.Why = fmt.Sprintf("is %d records behind the floor", int64(r.Floor)-f.DurableEnd)
	default:
		m.Fit = true
	}
	return m
}
