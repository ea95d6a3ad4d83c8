package planner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/limits"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/service/nodeapi"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// measured is what a recovery knows about one voter.
type measured struct {
	fsm.Replica
	// prefix is nil if the voter was not measured. err then says why, unless its node is down.
	prefix *nodeapi.LocalPrefix
	err    error
}

func (m measured) end() vtop.Offset { return vtop.Offset(m.prefix.End) }

func (m measured) failedWith(code adminapi.Code) bool {
	err, ok := errors.AsType[*adminapi.Error](m.err)
	return ok && err.Code == code
}

// readable counts the offsets that readers could get from the voter. It is -1 if the range cannot continue from it.
func (m measured) readable(r *fsm.Range) int64 {
	if m.prefix == nil || m.end() < r.LogStart {
		return -1
	}
	count := r.AllGaps().Count(r.LogStart, m.end())
	for _, hole := range m.holes(r) {
		count -= r.AllGaps().Count(vtop.Offset(hole.From), vtop.Offset(hole.To))
	}
	return count
}

func (m measured) holes(r *fsm.Range) (holes []adminapi.OffsetSpan) {
	for _, hole := range m.prefix.Holes {
		if hole.From, hole.To = max(hole.From, int64(r.LogStart)), min(hole.To, m.prefix.End); hole.From < hole.To {
			holes = append(holes, hole)
		}
	}
	return holes
}

// measurements has one entry for each voter of a range.
type measurements []measured

// measure asks all running nodes of a range's voters, and the node from in any case.
func (p *Planner) measure(ctx context.Context, r *fsm.Range, from vtop.NodeName) measurements {
	var all measurements
	for _, v := range r.Voters() {
		all = append(all, measured{Replica: v})
	}
	var wg sync.WaitGroup
	for i := range all {
		if m := &all[i]; m.Node == from || p.Locals[m.Node] != nil {
			wg.Go(func() { m.prefix, m.err = p.prefixOf(ctx, r, m.Replica) })
		}
	}
	wg.Wait()
	return all
}

// prefixOf falls back on the log end for a node of an earlier release, which reports it only for a usable replica.
func (p *Planner) prefixOf(ctx context.Context, r *fsm.Range, rep fsm.Replica) (out *nodeapi.LocalPrefix, err error) {
	if p.AskPrefix != nil {
		out, err = p.AskPrefix(ctx, rep)
	}
	if out == nil {
		end, last, endErr := p.node.LogEnd(ctx, rep.Node, r.ID, rep.ID)
		if endErr != nil {
			return nil, cmp.Or(err, endErr)
		}
		out = &nodeapi.LocalPrefix{End: int64(end), Reached: int64(end), LastEpoch: int32(last)}
	}
	// The node's epoch table may be older than this one.
	if end := int64(r.ProvenEnd(vtop.Offset(out.End), vtop.Epoch(out.LastEpoch))); end < out.End {
		out.End, out.Reached, out.Synced = end, end, min(out.Synced, end)
	}
	return out, nil
}

// longest returns the voter with the most readable offsets. Among equals, it prefers the given node, and then a voter
// that is not lost.
func (all measurements) longest(r *fsm.Range, preferred vtop.NodeName) (best measured, ok bool) {
	rank := func(m measured) int {
		return slices.Index([]bool{m.Node == preferred, m.Lost == "", true}, true)
	}
	best = slices.MaxFunc(all, func(a, b measured) int {
		return cmp.Or(cmp.Compare(a.readable(r), b.readable(r)), cmp.Compare(rank(b), rank(a)))
	})
	return best, best.readable(r) >= 0
}

// bounds returns the offset below which the records are known to have been committed, and the one above all that any
// replica is known to have had.
func (all measurements) bounds(r *fsm.Range) (committed, reached vtop.Offset) {
	committed, reached = r.Floor, max(r.Floor, r.LogEnd)
	for _, m := range all {
		if m.prefix == nil {
			continue
		}
		reached = max(reached, vtop.Offset(m.prefix.Reached))
		if len(all) == 1 { // one sync is a majority
			committed = max(committed, vtop.Offset(m.prefix.Synced))
		}
	}
	return committed, reached
}

// lostFrom lists the offsets from end on that the range is known to have had.
func (all measurements) lostFrom(r *fsm.Range, end vtop.Offset) []adminapi.LostOffsets {
	lost := []adminapi.LostOffsets{}
	committed, reached := all.bounds(r)
	lost = append(lost, lostBetween(r, end, committed, true)...)
	return append(lost, lostBetween(r, max(end, committed), reached, false)...)
}

// lostBetween lists the offsets from from to before end, without the gaps of earlier losses.
func lostBetween(r *fsm.Range, from, end vtop.Offset, promised bool) (lost []adminapi.LostOffsets) {
	for first, next := range r.AllGaps().Outside(from, end) {
		lost = append(lost, adminapi.LostOffsets{From: int64(first), To: int64(next), Promised: promised})
	}
	return lost
}

// seesAllAcknowledged reports whether no record was acknowledged beyond the measured bounds. That holds if the
// bounded logs include the leader's, or one of every majority. The latter needs the settle mark, because earlier
// voters have acknowledged the records below it. After lost metadata, it is unknown which voters existed.
func (p *Planner) seesAllAcknowledged(r *fsm.Range, all measurements) bool {
	if last, _ := r.Epochs.Last(); r.EverStarted() && r.LastEpoch-last.Epoch > limits.SkippedEpochs/2 {
		return false
	}
	bounded := 0
	for _, m := range all {
		if m.prefix == nil || !m.prefix.Bounded {
			continue
		}
		if own := p.OwnReport(r, m.Replica); r.Started && r.Lease.Holder == m.Node && own != nil && own.Role == "leading" {
			return true
		}
		bounded++
	}
	_, reached := all.bounds(r)
	return reached >= r.SettleMark && len(all)-bounded <= len(all)/2
}

// recoverPlan determines which offsets are kept and which are lost.
func (p *Planner) recoverPlan(r *fsm.Range, all measurements, kept measured) *adminapi.RecoverPlan {
	name := p.State.RangeName(r.ID)
	longest, _ := all.longest(r, kept.Node)
	plan := &adminapi.RecoverPlan{
		Range: name, From: string(kept.Node), ReplicaID: uint64(kept.ID), ConfigVersion: r.ConfigVersion,
		Floor: int64(r.Floor), LogStart: int64(r.Start()), KeepEnd: kept.prefix.End, Longest: string(longest.Node),
		Lost: all.lostFrom(r, kept.end()), Unreadable: kept.holes(r),
		Gap: p.leavesGap(r), Voters: []adminapi.RecoverVoter{}, Warnings: []adminapi.Reason{},
	}
	certain := p.seesAllAcknowledged(r, all)
	plan.NothingLost = certain && len(plan.Lost)+len(plan.Unreadable) == 0
	warn := func(subject, message, hint string) {
		plan.Warnings = append(plan.Warnings, adminapi.Reason{Subject: subject, Message: message, Hint: hint})
	}
	if kept.Lost != "" && plan.NothingLost {
		warn(plan.From, "the proof assumes that no data directory was restored from a snapshot or a backup",
			"an older copy also fails to match its write journal, and lacks all later records")
	} else if kept.Lost != "" {
		warn(plan.From, "its replica counts as lost and may lack records that it once had",
			"the range continues with the records that are intact, up to the first one that is not")
	}
	if kept.prefix.HasMore {
		warn(plan.From, fmt.Sprintf("it has more data from offset %d on, and sets that aside", plan.KeepEnd),
			fmt.Sprintf("afterwards, vtopctl aside list names the files, and vtopctl segment export --from %d "+
				"--skip-damage prints their records", plan.KeepEnd))
	}
	if kept.prefix.ForgetsProducers {
		warn(plan.From, "it has lost what it knew about earlier producers, so a retried batch may be stored twice, and "+
			"older records of an aborted transaction may count as committed", "restart the producers of this range")
	}
	for _, m := range all {
		plan.Voters = append(plan.Voters, p.describeVoter(r, m))
		if message, hint := p.doubtAbout(r, m); message != "" && !plan.NothingLost {
			warn(string(m.Node), message, hint)
		}
		if more := m.readable(r) - kept.readable(r); more > 0 && m.prefix != nil {
			warn(string(m.Node), fmt.Sprintf("it has %s than %s", phrase.Counted(more, "more offset"), plan.From),
				fmt.Sprintf("--from %s loses less", m.Node))
		}
	}
	if _, reached := all.bounds(r); !certain && len(all)-r.AbleVoters() > len(all)/2 {
		warn(name, fmt.Sprintf("the lost voters were a majority, and may have acknowledged records from offset %d on",
			reached), "the last second of writes leaves no trace, so they cannot be listed; check with the producers")
	}
	if ahead := p.groupsBeyond(r, kept.end()); len(ahead) > 0 && !p.leavesGap(r) {
		warn(name, fmt.Sprintf("%s had read beyond the kept records, and may skip the new ones that get those offsets",
			phrase.SomeOf(ahead)), fmt.Sprintf("afterwards, stop each such group, and run vtopctl group offsets reset %s %s "+
			"--to %d", phrase.GroupArgument(ahead[0]), name, plan.KeepEnd))
	}
	return plan
}

// leavesGap reports whether the new records of a recovered range begin after a gap.
func (p *Planner) leavesGap(r *fsm.Range) bool {
	t, _ := p.State.Topic(r.ID.Topic)
	return t.Source == nil && feature.Enabled(feature.OffsetGaps, p.State.Cluster().Level)
}

// groupsBeyond lists the consumer groups whose committed offset is above end. Share groups go back by themselves.
func (p *Planner) groupsBeyond(r *fsm.Range, end vtop.Offset) (groups []string) {
	for id, o := range p.State.OffsetsOn(r.ID) {
		if o.Offset > end {
			groups = append(groups, id)
		}
	}
	slices.Sort(groups)
	return groups
}

func (p *Planner) describeVoter(r *fsm.Range, m measured) adminapi.RecoverVoter {
	own := p.OwnReport(r, m.Replica)
	out := adminapi.RecoverVoter{Node: string(m.Node), ReplicaID: uint64(m.ID), Alive: own != nil, State: "unknown",
		LogEnd: adminapi.Unknown, Reason: m.Lost}
	if m.prefix != nil {
		out.LogEnd = m.prefix.End
	}
	switch hole := p.Damage(m.Node, r); {
	case m.Lost != "":
		out.State, out.Alive = "lost", p.Locals[m.Node] != nil
	case own == nil:
		out.Reason = "it does not respond"
	case m.err != nil:
		out.State, out.Reason = own.Role, m.err.Error()
	case hole != "":
		out.State, out.Reason = "damaged", hole
	default:
		out.State = own.Role
	}
	return out
}

// doubtAbout says what is unknown or wrong about a voter.
func (p *Planner) doubtAbout(r *fsm.Range, m measured) (message, hint string) {
	switch hole := p.Damage(m.Node, r); {
	case m.prefix != nil && m.Lost == "" && hole != "":
		return "a sealed segment is damaged and cannot be read: " + hole,
			"only a healthy voter can restore those records, and the recovery removes the other voters"
	case m.failedWith(adminapi.CodeConflict):
		return "its files cannot be used: " + m.err.Error(), "if you can put them back, ask again afterwards"
	}
	return p.whyUnmeasured(m)
}

// whyUnmeasured says why a voter that may still have records was not measured. It returns "" for any other voter.
func (p *Planner) whyUnmeasured(m measured) (message, hint string) {
	switch n, ok := p.State.Node(m.Node); {
	case m.prefix != nil || m.failedWith(adminapi.CodeConflict) || m.Lost != "" && (!ok || n.State == fsm.NodeGone):
		return "", ""
	case p.Locals[m.Node] == nil:
		return "it does not respond, and may have records that no other replica has",
			"if its disk may still be usable, start that node instead"
	case m.failedWith(adminapi.CodeNotFound):
		return "it may have intact records, which its release cannot measure", "upgrade that node, and ask again"
	}
	return fmt.Sprintf("its log end is unknown: %v", m.err), "ask again"
}
