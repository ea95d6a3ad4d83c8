package group

import (
	"cmp"
	"slices"

	"github.com/vtop-log/vtop"
)

// assignMixed is the uniform assignor for members with different subscriptions. The members keep their ranges,
// and the free ranges go to the members with the fewest. Then ranges are passed along chains of members: a gives
// a range of one topic to b, and b gives a range of another topic to c. A chain is used if its last member has at
// least two ranges fewer than its first one. When there is no such chain, no other assignment is more even: the
// chains are the augmenting paths of a semi-matching.
func assignMixed(members []assignMember) [][]vtop.Range {
	m := &assignGraph{members: members, out: make([][]vtop.Range, len(members))}
	m.topics, m.subscribers = assignSubscribers(members)
	taken := assignKeep(members, m.out, m.topics)
	m.count = make([]map[vtop.TopicID]int, len(members))
	for i, ranges := range m.out {
		m.count[i] = map[vtop.TopicID]int{}
		for _, r := range ranges {
			m.count[i][r.Topic]++
		}
	}
	free := assignFree(m.topics, taken)
	// Assign the ranges with the fewest subscribers first. The others can then balance the result.
	slices.SortStableFunc(free, func(a, b vtop.Range) int {
		return cmp.Compare(len(m.subscribers[a.Topic]), len(m.subscribers[b.Topic]))
	})
	for _, r := range free {
		m.give(m.least(m.subscribers[r.Topic]), r)
	}
	m.level()
	return m.out
}

// assignGraph is the state of assignMixed.
type assignGraph struct {
	members     []assignMember
	topics      []assignTopic
	subscribers map[vtop.TopicID][]int
	out         [][]vtop.Range
	// count is the number of ranges of each topic per member.
	count []map[vtop.TopicID]int
}

func (g *assignGraph) give(to int, r vtop.Range) {
	g.out[to] = append(g.out[to], r)
	g.count[to][r.Topic]++
}

// least returns the first of the members with the fewest ranges.
func (g *assignGraph) least(of []int) int {
	return slices.MinFunc(of, func(a, b int) int { return cmp.Compare(len(g.out[a]), len(g.out[b])) })
}

// level passes ranges on until no chain to a member with at least two fewer ranges is left. It ends, because each
// pass lowers the sum of the squared counts.
func (g *assignGraph) level() {
	order := make([]int, len(g.members))
	for i := range order {
		order[i] = i
	}
	for moved := true; moved; {
		moved = false
		slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(len(g.out[b]), len(g.out[a])) })
		settled := make([]bool, len(g.members))
		for _, from := range order {
			for !settled[from] && g.relieve(from, settled) {
				moved = true
			}
		}
	}
}

// assignStep says how a member was reached: member from can give it a range of the topic.
type assignStep struct {
	from  int
	topic vtop.TopicID
}

// relieve passes on one range of a member, along the shortest chain to a member with at least two fewer ranges. It
// returns false if no such chain exists. Then no member that was reached can be relieved either, because members
// with more ranges were tried earlier; they are marked as settled.
func (g *assignGraph) relieve(from int, settled []bool) bool {
	reached := map[int]assignStep{from: {from: -1}}
	asked := map[vtop.TopicID]bool{}
	for queue := []int{from}; len(queue) > 0; queue = queue[1:] {
		at := queue[0]
		for _, t := range g.members[at].topics {
			if asked[t.id] || g.count[at][t.id] == 0 {
				continue
			}
			asked[t.id] = true
			for _, to := range g.subscribers[t.id] {
				if _, seen := reached[to]; seen {
					continue
				}
				reached[to] = assignStep{at, t.id}
				if len(g.out[to]) <= len(g.out[from])-2 {
					g.pass(to, reached)
					return true
				}
				queue = append(queue, to)
			}
		}
	}
	for at := range reached {
		settled[at] = true
	}
	return false
}

// pass moves one range along each step of the chain that ends at member to.
func (g *assignGraph) pass(to int, reached map[int]assignStep) {
	for step := reached[to]; step.from >= 0; step = reached[to] {
		from := step.from
		// Take the newest range of the topic, so that members keep the ranges that they owned before.
		at := len(g.out[from]) - 1
		for g.out[from][at].Topic != step.topic {
			at--
		}
		r := g.out[from][at]
		g.out[from] = slices.Delete(g.out[from], at, at+1)
		g.count[from][r.Topic]--
		g.give(to, r)
		to = from
	}
}
