package diagnosis

import (
	"cmp"
	"fmt"
	"time"

	"github.com/vtop-log/vtop/cluster/inspect/internal/survey"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// CheckRanges counts the ranges by state, reports their problems, and returns the outages.
func (d Diagnosis) CheckRanges(s *adminapi.Status) []*outage {
	var outages []*outage
	for t := range d.State.Topics() {
		s.Counts.Topics++
		for r := range d.State.RangesOfTopic(t.ID) {
			s.Counts.Ranges++
			d.checkLost(s, t, r)
			d.checkReadable(s, r)
			o := d.outageOf(r)
			switch {
			case o == nil:
				s.Counts.RangesServing++
				continue
			case o.unknown:
				s.Counts.RangesUnknown++
			case o.transient:
				s.Counts.RangesPromoting++
			default:
				if s.Counts.RangesUnavailable++; s.Counts.RangesUnavailable <= survey.MaxListed {
					s.Problems = append(s.Problems, d.rangeProblems(r, o)...)
				}
			}
			outages = append(outages, o)
		}
	}
	if more := s.Counts.RangesUnavailable - survey.MaxListed; more > 0 {
		s.Problems = append(s.Problems, adminapi.Problem{Kind: kind.Unavailable, Subject: phrase.Counted(more, "more range"),
			Message: "not listed here", Hint: "see vtopctl lease list --unavailable"})
	}
	s.Counts.RangesUnavailable += s.Counts.RangesUnknown
	outages = groupOutages(outages)
	for _, o := range outages {
		if o.unknown {
			s.Problems = append(s.Problems, adminapi.Problem{Kind: kind.Unavailable,
				Subject: phrase.Counted(len(o.ranges), "range"),
				Message: o.String(), Hint: o.action})
		}
	}
	return outages
}

func (d Diagnosis) rangeProblems(r *fsm.Range, o *outage) (out []adminapi.Problem) {
	name := d.State.RangeName(r.ID)
	if o.noMajority {
		voters := len(r.Voters())
		usable := voters/2 + 1 - d.rangeShortfall(r).count
		out = append(out, adminapi.Problem{
			Kind: kind.NoMajority, Subject: name,
			Message: fmt.Sprintf("takes no writes with %d of its %s: %s", usable, phrase.Counted(voters, "voter"),
				o.reason()),
			Hint: fmt.Sprintf("%s; if the disks are permanently lost, run vtopctl range recover %s --dry-run",
				o.action, name),
		})
	}
	if state, reason := d.StateOf(r, d.LeaderReport(r)); state == "unavailable" || !o.noMajority {
		out = append(out, adminapi.Problem{Kind: kind.Unavailable, Subject: name, Message: cmp.Or(reason, o.reason()),
			Hint: "see vtopctl lease show " + name})
	}
	return out
}

func (d Diagnosis) checkLost(s *adminapi.Status, t *fsm.Topic, r *fsm.Range) {
	for _, rep := range r.Replicas {
		if rep.Lost == "" {
			continue
		}
		name, node := d.State.RangeName(r.ID), string(rep.Node)
		s.LostReplicas = append(s.LostReplicas,
			adminapi.LostReplica{Topic: t.Name, Range: r.ID.Index, Node: node, ReplicaID: uint64(rep.ID), Reason: rep.Lost})
		hint := fmt.Sprintf("the replica no longer votes, and is rebuilt automatically if its node is alive; otherwise run "+
			"vtopctl repair %s --node OTHER --replace %s", name, node)
		if _, oneOfTwo := survivorOfTwo(r); !oneOfTwo && r.AbleVoters() <= len(r.Voters())/2 {
			hint = fmt.Sprintf("keep its files, because too few voters are left to rebuild it; vtopctl range recover %s "+
				"--dry-run shows the records that can be kept", name)
		}
		s.Problems = append(s.Problems, adminapi.Problem{
			Kind: kind.ReplicaLost, Subject: name + " on " + node, Node: node, Range: name, Message: rep.Lost, Hint: hint,
		})
	}
}

// CheckCopies reports under-replicated ranges. A replica on a node that is just starting counts as present.
func (d Diagnosis) CheckCopies(s *adminapi.Status) {
	short, fewest, has, want := 0, "", 0, 0
	for r := range d.State.Ranges() {
		copies := 0
		for _, v := range r.Voters() {
			if v.CanVote() && d.Present(v.Node) {
				copies++
			}
		}
		if copies >= int(r.Factor) {
			continue
		}
		if short++; short == 1 || copies < has {
			fewest, has, want = d.State.RangeName(r.ID), copies, int(r.Factor)
		}
	}
	if short > 0 {
		s.Problems = append(s.Problems, adminapi.Problem{
			Kind: kind.UnderReplicated, Subject: "replicas",
			Message: fmt.Sprintf("%d of %s %s under-replicated; at worst, %s has %d of %s", short,
				phrase.Counted(s.Counts.Ranges, "range"), phrase.Plural(short, "is", "are"), fewest, has,
				phrase.Counted(want, "replica")),
			Hint: "start the nodes that are down, or add nodes; missing replicas are then rebuilt automatically (see " +
				"vtopctl heal status)",
		})
	}
}

// CheckRepairs reports repairs that cannot go on. It also reports paused healing, which is easy to forget.
func (d Diagnosis) CheckRepairs(s *adminapi.Status) {
	for j := range d.State.Repairs() {
		if why := d.whyRepairStuck(j); why != "" {
			hint := fmt.Sprintf("see vtopctl repair status %d, or stop it with vtopctl repair cancel %d", j.ID, j.ID)
			if room := d.roomFor(j); room.count > 0 {
				hint = d.makeRoom(room)
			}
			s.Problems = append(s.Problems, adminapi.Problem{
				Kind: kind.RepairStuck, Subject: fmt.Sprintf("repair %d of %s on %s", j.ID, j.Name, j.Destination),
				Node: string(j.Destination), Range: j.Name, Message: why, Hint: hint,
			})
		}
	}
	if h := d.State.Heal(); h.Paused {
		s.Problems = append(s.Problems, adminapi.Problem{
			Kind: kind.HealPaused, Subject: "healing",
			Message: fmt.Sprintf("paused since %s: %s", time.UnixMilli(h.At).UTC().Format(time.RFC3339), h.Why),
			Hint:    "vtopctl heal resume",
		})
	}
}
