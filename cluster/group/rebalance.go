package group

import "time"

// Rebalance describes a group whose members don't have their final assignments yet.
type Rebalance struct {
	// Since is when the group was last stable, or when this coordinator loaded it.
	Since   time.Time
	Awaited []Awaited
}

// Awaited is a member that a rebalance waits for.
type Awaited struct {
	Member, ClientID, ClientHost string
	// Step is what the member has to do, such as "join again".
	Step string
	// Deadline is when the coordinator stops waiting, at the latest.
	Deadline time.Time
}

// Rebalances returns the rebalances of the groups that this process coordinates, by group id.
func (c *Coordinator) Rebalances() map[string]Rebalance {
	out, st := map[string]Rebalance{}, c.cfg.Machine.State()
	for _, g := range c.inMemory() {
		g.mu.Lock()
		if !g.rebalancingSince.IsZero() {
			if _, current := g.listedLocked(st); current && g.consumer != nil {
				out[g.id] = Rebalance{g.rebalancingSince, g.consumer.awaited()}
			} else if current {
				out[g.id] = Rebalance{g.rebalancingSince, g.classic.awaited()}
			}
		}
		g.mu.Unlock()
	}
	return out
}

// trackRebalanceLocked notes the beginning and the end of a rebalance. The state of a consumer group depends on all its
// members, so it is only computed again after the group was loaded or has queued a change.
func (g *group) trackRebalanceLocked() {
	var rebalancing bool
	switch {
	case g.consumer == nil:
		rebalancing = g.classic.state == classicJoining || g.classic.state == classicSyncing
	case g.tracked == g.queued+1:
		return
	default:
		g.tracked, rebalancing = g.queued+1, !g.consumer.atRest()
	}
	if !rebalancing {
		g.rebalancingSince = time.Time{}
	} else if g.rebalancingSince.IsZero() {
		g.rebalancingSince = time.Now()
	}
}

func (g *consumerGroup) atRest() bool {
	state := g.stateName()
	return state == "Stable" || state == "Empty"
}

func (c *client) awaitedTo(step string, deadline time.Time) Awaited {
	return Awaited{c.id, c.clientID, c.clientHost, step, deadline}
}

func (g *classicGroup) awaited() (out []Awaited) {
	for _, m := range g.sorted() {
		switch {
		case g.state == classicJoining && m.joining == 0:
			out = append(out, m.awaitedTo("join again", g.joinBy))
		case g.state == classicSyncing && m.id == g.leader:
			out = append(out, m.awaitedTo("send the assignments", g.syncBy))
		}
	}
	return out
}

// awaited leaves out the members that only wait for ranges which others still hold.
func (g *consumerGroup) awaited() (out []Awaited) {
	for _, m := range g.sorted() {
		switch {
		case g.settled(m):
		case len(m.revoking) > 0:
			out = append(out, m.awaitedTo("release its ranges", m.revokeBy))
		case m.epoch != g.newest() && m.classic != nil && !m.classic.dueBy.IsZero():
			out = append(out, m.awaitedTo("join again", m.classic.dueBy))
		case m.epoch != g.newest():
			out = append(out, m.awaitedTo("send a heartbeat", m.expires))
		}
	}
	return out
}
