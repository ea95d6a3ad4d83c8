package diagnosis

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/inspect/internal/survey"
	"github.com/vtop-log/vtop/cluster/placement"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func (d Diagnosis) GetSafeToStop(_ context.Context, req adminapi.NodeRequest) (*adminapi.SafeToStop, error) {
	name := vtop.NodeName(req.Node)
	if n, ok := d.State.Node(name); !ok || n.State == fsm.NodeGone {
		return nil, lookup.NoNode(req.Node)
	}
	out := &adminapi.SafeToStop{Node: req.Node, Reasons: []adminapi.Reason{}, Unknown: []adminapi.Reason{}}
	active := 0
	for n := range d.State.Nodes() {
		if n.State == fsm.NodeActive {
			active++
		}
	}
	raft := d.metadataQuorum()
	addObstacles(out, raft, d.tooFewNodes(name, raft, active))
	for r := range d.State.RangesOf(name) {
		q := d.quorumOf(r)
		addObstacles(out, q, cmp.Or(d.tooFewReplicas(name, r, active), d.cannotCatchUp(name, r, q)))
	}
	out.Reasons = append(out.Reasons, d.neededSoon(name)...)
	out.Safe = len(out.Reasons)+len(out.Unknown) == 0
	if _, ok := d.Node.RaftLeader(); !ok {
		out.Safe = false
		out.Unknown = append(out.Unknown,
			adminapi.Reason{Subject: "metadata", Message: "no Raft leader is known",
				Hint: "a majority of the Raft voters must run and reach one another"})
	}
	return out, nil
}

// neededSoon returns a reason for each range in which a repair is about to make the node a voter, and which would then
// have no majority without it. A learner can become a voter between the answer and the stop.
func (d Diagnosis) neededSoon(name vtop.NodeName) (out []adminapi.Reason) {
	for j := range d.State.RepairsTo(name) {
		r, ok := d.State.Range(j.Range)
		if !ok || slices.ContainsFunc(r.Voters(), func(rep fsm.Replica) bool { return rep.Node == name }) {
			continue
		}
		others := 0
		for _, node := range r.Target {
			if node != name && d.Alive(node) {
				others++
			}
		}
		if others <= len(r.Target)/2 && d.Alive(name) {
			out = append(out, adminapi.Reason{Subject: j.Name,
				Message: fmt.Sprintf("repair %d is about to make %s a voter, and the range then needs it", j.ID, name),
				Hint:    fmt.Sprintf("wait for the repair and check again, or run vtopctl repair cancel %d", j.ID)})
		}
	}
	return out
}

// fewestToSpare is the smallest number of voters that keeps a majority without one of them.
const fewestToSpare = 3

// addObstacles adds what a quorum has against the stop. advice is empty if the other voters only need to run and
// catch up.
func addObstacles(out *adminapi.SafeToStop, q placement.Quorum, advice adminapi.Reason) {
	reasons, unknown := placement.SafeToStop(vtop.NodeName(out.Node), []placement.Quorum{q})
	for _, o := range reasons {
		why := advice
		why.Subject, why.Message = o.Subject, o.Message
		why.Hint = cmp.Or(why.Hint, "bring the other voters back, or wait until they have caught up")
		out.Reasons = append(out.Reasons, why)
	}
	for _, o := range unknown {
		out.Unknown = append(out.Unknown, adminapi.Reason{Subject: o.Subject, Message: o.Message,
			Hint: "retry; vtopctl status shows which nodes do not respond"})
	}
}

// tooFewNodes returns the advice for a cluster that cannot get enough Raft voters. A draining node gives up its vote.
func (d Diagnosis) tooFewNodes(name vtop.NodeName, raft placement.Quorum, active int) adminapi.Reason {
	n, _ := d.State.Node(name)
	if len(raft.Voters) >= fewestToSpare || active >= fewestToSpare || n.State != fsm.NodeActive && active > 0 {
		return adminapi.Reason{}
	}
	return adminapi.Reason{Permanent: true, Hint: fmt.Sprintf("the cluster has %s, and needs three to spare a Raft "+
		"voter. Add nodes, or stop %s without this check and accept that the cluster pauses",
		phrase.Counted(active, "active node"), name)}
}

// tooFewReplicas returns the advice for a range that has too few voters. Waiting helps only if the range is about to
// get more, or to leave the node.
func (d Diagnosis) tooFewReplicas(name vtop.NodeName, r *fsm.Range, active int) adminapi.Reason {
	topic, ok := d.State.Topic(r.ID.Topic)
	voters := len(r.Voters())
	switch {
	case !ok || voters >= fewestToSpare:
		return adminapi.Reason{}
	case !slices.Contains(r.Target, name):
		return adminapi.Reason{Hint: fmt.Sprintf("wait until its replica has left %s; see vtopctl repair list", name)}
	case max(len(r.Target), min(int(r.Factor), active)) >= fewestToSpare:
		return adminapi.Reason{Hint: "wait until it has its new replicas; see vtopctl repair list and vtopctl heal status"}
	}
	former, hidden := fsm.FormerName(topic.Name)
	remedy := fmt.Sprintf("Run 'vtopctl topic alter %s --replicas 3'", former)
	switch {
	case hidden:
		remedy = "It is deleted, and goes after its last backup. Wait for that (see vtopctl status)"
	case r.Factor >= fewestToSpare:
		remedy = "Add nodes until three are active"
	case active < fewestToSpare:
		remedy = fmt.Sprintf("Add nodes until three are active and run 'vtopctl topic alter %s --replicas 3'", former)
	}
	return adminapi.Reason{Permanent: !hidden, PausesTopic: former,
		Hint: fmt.Sprintf("topic %s has %s, so it pauses while %s is down. %s, or accept the pause with --pause-topics %[1]s",
			former, phrase.Counted(voters, "replica"), name, remedy)}
}

// cannotCatchUp returns the advice for a range with another voter that does not become fit just by running.
// q is the result of quorumOf.
func (d Diagnosis) cannotCatchUp(name vtop.NodeName, r *fsm.Range, q placement.Quorum) adminapi.Reason {
	for i, rep := range r.Voters() {
		switch m := q.Voters[i]; {
		case m.Fit || m.Node == name:
		case d.Full(m.Node):
			return adminapi.Reason{Hint: fmt.Sprintf("free disk space on %s, which cannot catch up without it; "+
				"vtopctl status says how", m.Node)}
		case rep.Lost != "" && d.State.Heal().Paused:
			return adminapi.Reason{Hint: fmt.Sprintf("healing is paused, so rebuild the lost replica with "+
				"'vtopctl repair --node %s --all', or run 'vtopctl heal resume'", m.Node)}
		case rep.Lost != "":
			return adminapi.Reason{Hint: "wait until healing has rebuilt the lost replica; see vtopctl heal status"}
		}
	}
	return adminapi.Reason{}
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
		m.Why = fmt.Sprintf("is %s behind the floor",
			phrase.Counted(r.AllGaps().Count(vtop.Offset(f.DurableEnd), r.Floor), "record"))
	default:
		m.Fit = true
	}
	return m
}
