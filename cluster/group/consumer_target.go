package group

import (
	"cmp"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// vote returns the assignor that most members prefer. If there is a tie, or no member has a preference, it is the
// first one of assignNames.
func (g *consumerGroup) vote() string {
	votes := map[string]int{}
	for _, m := range g.members {
		votes[m.assignor]++
	}
	best := assignNames[0]
	for _, name := range assignNames[1:] {
		if votes[name] > votes[best] {
			best = name
		}
	}
	return best
}

// retarget computes new targets for the present epoch. If they exceed the size limit of a group, the old targets
// stay valid, and the group is in the state Assigning until the targets fit. No member loses ranges because of
// this.
func (g *consumerGroup) retarget() {
	g.outdated = false
	members := g.sorted()
	in := make([]assignMember, len(members))
	for i, m := range members {
		in[i] = assignMember{key: cmp.Or(m.instance, m.id), topics: m.topics, owned: m.target}
	}
	assignor, targets := g.vote(), []rangeSet(nil)
	if g.kind == fsm.GroupShare {
		assignor, targets = assignorShare, assignShared(in)
	} else {
		targets = assign(assignor, in)
	}
	if !g.fits(targets) {
		g.dropInvisible()
		return
	}
	if g.assignmentEpoch != g.epoch || g.assignor != assignor {
		g.assignmentEpoch, g.assignor, g.headerDirty = g.epoch, assignor, true
	}
	for i, m := range members {
		if !m.target.equal(targets[i]) {
			m.target = targets[i]
			g.dirty[m.id] = true
		}
		if m.epoch == consumerAway {
			g.releaseExtra(m)
		}
	}
}

// dropInvisible removes the hidden topics from the old targets. A member must not get a topic
// after it has lost the permission to describe it.
func (g *consumerGroup) dropInvisible() {
	for _, m := range g.members {
		if kept := m.target.where(m.hasTopicOf); m.isFiltered() && len(kept) < len(m.target) {
			m.target, g.dirty[m.id] = kept, true
		}
	}
}

// releaseExtra releases ranges of a static member that is away. It keeps only the ranges of its target, because it
// reads nothing at present.
func (g *consumerGroup) releaseExtra(m *consumerMember) {
	lost := m.assigned.minus(m.target)
	if len(lost) == 0 {
		return
	}
	g.release(m, lost)
	m.assigned = m.assigned.and(m.target)
	g.dirty[m.id] = true
}

// fits reports whether the targets, and assignments of the same size, fit into the size limit together with the
// members.
func (g *consumerGroup) fits(targets []rangeSet) bool {
	sum := 0
	for _, s := range targets {
		cost := consumerCost(s)
		if cost > fsm.MaxMemberBytes/2 { // an assignment may include old and new ranges
			return false
		}
		sum += cost
	}
	return g.storedBytes()+2*sum <= g.limits.MaxGroupBytes
}

// memberLimit returns the size that the members may have without their ranges: at least half of the group's limit, and
// more while that leaves room for the targets to double.
func (g *consumerGroup) memberLimit() int {
	limit, targets := g.limits.MaxGroupBytes, 0
	for _, m := range g.members {
		targets += 2 * consumerCost(m.target)
	}
	return limit - min(max(2*targets, limit/8), limit/2)
}

// consumerCost returns the maximum encoded size of a set of ranges.
func consumerCost(s rangeSet) int {
	cost := 10 * len(s)
	var last vtop.TopicID
	for i, r := range s {
		if i == 0 || r.Topic != last {
			cost += 32
			last = r.Topic
		}
	}
	return cost
}

// reconcile moves a member one step towards its target. owned are the ranges that the member reports to have. nil
// means that it did not report any, so it may still have all of them.
//
//  1. The member must revoke the ranges that are not in its target. It stays in its epoch and holds these
//     ranges until it reports that it has given them up.
//  2. Then it enters the newest epoch, and gets the free ranges of its target.
//  3. It gets the other ranges of its target in the same epoch, as soon as other members release them.
//
// So a range is never assigned to two members, not even while it moves.
func (g *consumerGroup) reconcile(v view, m *consumerMember, owned []vtop.Range) {
	if len(m.revoking) > 0 {
		if consumerOwns(owned, m.revoking) {
			return
		}
		g.release(m, m.revoking)
		m.revoking = nil
		g.dirty[m.id] = true
	}
	if lost := m.assigned.minus(m.target); len(lost) > 0 {
		m.assigned = m.assigned.and(m.target)
		g.dirty[m.id] = true
		if consumerOwns(owned, lost) {
			m.revoking = lost
			m.revokeBy = v.now.Add(m.rebalance)
			g.wakeBy(m.revokeBy)
			return
		}
		g.release(m, lost)
	}
	if m.epoch != g.newest() {
		m.epoch = g.newest()
		g.dirty[m.id] = true
	}
	free := m.target.minus(m.assigned).where(func(r vtop.Range) bool { return g.holders[r] == "" })
	if len(free) > 0 {
		g.grant(m, free, m.epoch)
		m.assigned = m.assigned.or(free)
		g.dirty[m.id] = true
	}
}

// consumerOwns reports whether a member that reported owned may still have one of the ranges.
func consumerOwns(owned []vtop.Range, ranges rangeSet) bool {
	return owned == nil || slices.ContainsFunc(owned, ranges.has)
}
