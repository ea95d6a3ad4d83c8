package controller

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/placement"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
)

const (
	// claimGrace is added to HealAfter if another data directory claims the name of a silent node, because it will soon
	// replace the node.
	claimGrace = 30 * time.Second
	// againFirst is the pause after the first attempt to give a range a replica. It doubles after each attempt, up to
	// againLast.
	againFirst, againLast = 30 * time.Second, 10 * time.Minute
)

// Healing is the state of automatic repairs, as the Raft leader sees it.
type Healing struct {
	// Running is the number of automatic repairs in progress, and Limit the maximum.
	Running, Limit int
	// Stuck has the reasons why ranges that need a replica on another node don't get one.
	Stuck map[vtop.Range]string
	// Balancing says when the next move can start.
	Balancing Balancing
}

// Healing returns the result of the last round. It is empty if this node is not the Raft leader.
func (c *Controller) Healing() Healing {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := c.healing
	out.Stuck = maps.Clone(out.Stuck)
	if c.cfg.HealAfter > 0 {
		out.Limit = c.cfg.MaxHeals // also before the first round
	} else {
		out.Balancing.Blocked = "--heal-after is 0 on the Raft leader, which turns off healing and balancing"
	}
	return out
}

// aim is a change of a range's target because of one node: a replica is missing there, or has to leave it.
type aim struct {
	r      *fsm.Range
	node   vtop.NodeName
	target []vtop.NodeName
	origin fsm.RepairOrigin
	reason string
	// stuck is the reason if a change is needed but impossible; target is then nil.
	stuck string
}

// subject identifies an aim, for the pause between two attempts.
type subject struct {
	r    vtop.Range
	node vtop.NodeName
}

// again counts the attempts for a subject.
type again struct {
	tries int
	due   time.Duration
}

// targeter is one round that checks the targets of ranges.
type targeter struct {
	view
	c       *Controller
	now     time.Duration
	sites   func() []placement.Site // computed on first use
	racks   map[vtop.NodeName]string
	running int
	stuck   map[vtop.Range]string
}

// retarget changes the targets of ranges whose nodes are gone, draining, too few or too many. It changes only a
// few per round. The leaders of the ranges and the nodes that get a replica do the rest.
func (c *Controller) retarget(ctx context.Context) {
	now := c.now()
	if c.cfg.HealAfter <= 0 || now-c.healed < c.cfg.HealEvery {
		return
	}
	c.healed = now
	c.recordSilences(ctx)
	h := c.newTargeter(now)
	h.noteFullDisks()
	h.cancel(ctx)
	h.keepSurvivors(ctx)
	h.transferLeases(ctx)
	var aims []aim
	needed := map[subject]bool{}
	for _, r := range h.ranges {
		a, ok := h.aimFor(r)
		if !ok {
			continue
		}
		c.targets.add(r.ID)
		if a.stuck != "" {
			h.stuck[r.ID] = a.reason + "; " + a.stuck
			continue
		}
		key := subject{r.ID, a.node}
		needed[key] = true
		if h.running+len(aims) < c.cfg.MaxHeals && now >= c.again[key].due {
			aims = append(aims, a)
			h.take(a)
		}
	}
	for key, a := range c.again {
		if !needed[key] && now >= a.due {
			delete(c.again, key)
		}
	}
	rescues := h.rescue(aims, c.cfg.MaxHeals-h.running-len(aims))
	aims = append(aims, rescues...)
	h.propose(ctx, aims)
	balancing := Balancing{Blocked: "repairs come first; see vtopctl heal status"}
	if len(needed)+len(h.stuck)+len(rescues) == 0 {
		h.balanceReplicas(ctx)
		balancing = h.balancing()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.healing = Healing{Running: h.running + len(aims), Stuck: h.stuck, Balancing: balancing}
}

func (c *Controller) newTargeter(now time.Duration) *targeter {
	h := &targeter{
		c: c, view: c.take(&c.targets), now: now,
		racks: map[vtop.NodeName]string{},
		stuck: map[vtop.Range]string{},
	}
	for job := range h.state.Repairs() {
		if job.Active() {
			c.targets.add(job.Range) // a job can end without a change of its range
		}
		if job.Active() && !job.Holes && job.Origin != fsm.OriginOperator && !h.waitsForRoom(job) {
			h.running++
		}
	}
	for n := range h.state.Nodes() {
		h.racks[n.Name] = n.Rack
	}
	h.sites = sync.OnceValue(h.findSites)
	return h
}

// findSites returns the nodes that can take a replica. It reads all ranges.
func (h *targeter) findSites() (sites []placement.Site) {
	replicas := map[vtop.NodeName]int{}
	for r := range h.state.Ranges() {
		for _, n := range r.Target {
			replicas[n]++
		}
	}
	for n := range h.state.Nodes() {
		if h.hasRoom(n.Name) {
			sites = append(sites, placement.Site{Name: n.Name, Rack: n.Rack, Replicas: replicas[n.Name]})
		}
	}
	return sites
}

// take adds the planned replicas to the counts of their nodes.
func (h *targeter) take(a aim) {
	sites := h.sites()
	for i := range sites {
		if name := sites[i].Name; slices.Contains(a.target, name) && !slices.Contains(a.r.Target, name) {
			sites[i].Replicas++
		}
	}
}

// gone returns why a node is not expected to come back, or "".
func (h *targeter) gone(name vtop.NodeName) string {
	n, ok := h.state.Node(name)
	if !ok || n.State == fsm.NodeGone {
		return fmt.Sprintf("%s was removed", name)
	}
	if silent := h.verdicts[name].SilentFor; silent >= h.c.goneAfter(n) {
		return fmt.Sprintf("%s has been silent for %s", name, silent.Round(time.Second))
	}
	return ""
}

// goneAfter returns how long a node may be silent before its replicas are rebuilt.
func (c *Controller) goneAfter(n *fsm.Node) time.Duration {
	if n.Pending != nil {
		return c.cfg.HealAfter + claimGrace
	}
	return c.cfg.HealAfter
}

// aimFor returns the most urgent change of a range's target, if it needs one.
func (h *targeter) aimFor(r *fsm.Range) (a aim, ok bool) {
	if !r.Started {
		return a, false // it needs a leader first, because the leader changes the replicas
	}
	for _, find := range []func(*fsm.Range) (aim, bool){h.replaceGone, h.drop, h.restart, h.add, h.drain} {
		a, ok = find(r)
		if !ok || a.origin == fsm.OriginHeal && h.state.Heal().Paused {
			continue
		}
		a.r = r
		if a.stuck == "" {
			a.stuck = h.noMajority(r)
		}
		return a, true
	}
	return a, false
}

// noMajority returns a reason if so few voters of a range are available that none may be replaced now.
func (h *targeter) noMajority(r *fsm.Range) string {
	voters, able := r.Voters(), 0
	for _, rep := range voters {
		if rep.CanVote() && h.alive(rep.Node) {
			able++
		}
	}
	if able > len(voters)/2 {
		return ""
	}
	return fmt.Sprintf("only %d of %s %s alive and healthy, so none can be replaced: start the others, or see 'vtopctl "+
		"range recover'", able, phrase.Counted(len(voters), "voter"), phrase.Plural(able, "is", "are"))
}

// replaceGone replaces a node of the target that is gone, or one that is draining and has no replica yet. If no node
// can replace it and the target is too large, it leaves the node to drop.
func (h *targeter) replaceGone(r *fsm.Range) (aim, bool) {
	for _, node := range r.Target {
		why := h.gone(node)
		if _, votes := r.VoterOn(node); why == "" && !votes && h.draining(node) {
			why = fmt.Sprintf("%s is draining", node)
		}
		if why != "" {
			a := h.replace(r, node, aim{origin: fsm.OriginHeal, reason: why})
			return a, a.stuck == "" || len(r.Target) <= int(r.Factor)
		}
	}
	return aim{}, false
}

// drain moves a replica away from a draining node, if no other replica of the range is moving. If the node is
// gone, replaceGone replaces it.
func (h *targeter) drain(r *fsm.Range) (aim, bool) {
	for job := range h.state.ActiveRepairs(r.ID) {
		if !job.Holes {
			return aim{}, false
		}
	}
	for _, node := range r.Target {
		if h.draining(node) && h.gone(node) == "" {
			return h.replace(r, node, aim{origin: fsm.OriginDrain, reason: fmt.Sprintf("%s is draining", node)}), true
		}
	}
	return aim{}, false
}

// drop removes a node from a target that is larger than the replication factor. It prefers a node that is gone,
// draining or without a voter. Its second choice is a node that is down, and its third the last one.
func (h *targeter) drop(r *fsm.Range) (aim, bool) {
	if len(r.Target) <= int(r.Factor) {
		return aim{}, false
	}
	node := r.Target[len(r.Target)-1]
	for _, n := range r.Target {
		if !h.fit(n) {
			node = n
		}
	}
	for _, n := range r.Target {
		if _, votes := r.VoterOn(n); h.gone(n) != "" || h.draining(n) || !votes {
			node = n
		}
	}
	return aim{node: node, target: without(r.Target, node), origin: fsm.OriginOperator,
		reason: fmt.Sprintf("the replication factor is %d", r.Factor)}, true
}

func without(target []vtop.NodeName, node vtop.NodeName) []vtop.NodeName {
	return slices.DeleteFunc(slices.Clone(target), func(n vtop.NodeName) bool { return n == node })
}

// restart starts the repair of a replica that is missing on a node of the target, because it was lost or its last
// repair failed.
func (h *targeter) restart(r *fsm.Range) (aim, bool) {
	for _, node := range r.Target {
		job, coming := h.state.ActiveRepair(r.ID, node)
		if _, votes := r.VoterOn(node); votes || coming && !job.Holes || !h.fit(node) {
			continue
		}
		a := aim{node: node, target: r.Target, origin: fsm.OriginHeal, reason: fmt.Sprintf("%s has no replica yet", node)}
		for _, rep := range r.Voters() {
			if rep.Node == node {
				a.reason = fsm.Clip(rep.Lost)
			}
		}
		return a, true
	}
	return aim{}, false
}

// add adds a node to a target that is smaller than the replication factor. It is not an error if the cluster has
// too few nodes.
func (h *targeter) add(r *fsm.Range) (aim, bool) {
	if len(r.Target) >= int(r.Factor) {
		return aim{}, false
	}
	a := aim{origin: fsm.OriginHeal,
		reason: fmt.Sprintf("the range has %s, but its replication factor is %d", phrase.Counted(len(r.Target), "replica"),
			r.Factor)}
	home, why := h.home(r, "")
	a.node, a.target, a.stuck = home, append(slices.Clone(r.Target), home), why
	others := 0
	for n := range h.state.Nodes() {
		if n.State == fsm.NodeActive && !slices.Contains(r.Target, n.Name) {
			others++
		}
	}
	return a, why == "" || others > 0
}

// replace replaces a node of the target by another one.
func (h *targeter) replace(r *fsm.Range, node vtop.NodeName, a aim) aim {
	a.node = node
	home, why := h.home(r, node)
	if why != "" {
		a.stuck = why
		return a
	}
	a.target = slices.Clone(r.Target)
	a.target[slices.Index(a.target, node)] = home
	return a
}

// home finds a node for a replica, or returns the reason why no node can take it.
func (h *targeter) home(r *fsm.Range, leaving vtop.NodeName) (home vtop.NodeName, why string) {
	sites := slices.Clone(h.sites())
	for i := range sites {
		_, sites[i].Votes = r.VoterOn(sites[i].Name)
	}
	return placement.Home(sites, h.racks, r.Target, leaving)
}

// transferLeases transfers leases whose holder is not in the target any more, after every node of the target has got a
// voter. The holder can't do this itself, because a leader never removes its own replica.
func (h *targeter) transferLeases(ctx context.Context) {
	var need []needy
	for _, r := range h.ranges {
		holder := r.Lease.Holder
		if r.Started && holder != "" && !slices.Contains(r.Target, holder) && h.mayTransfer(r, holder) {
			h.c.targets.add(r.ID)
			need = append(need, needy{r: r,
				reason: fmt.Sprintf("%s is no longer in the range's target: %s", holder, r.TargetReason),
				avoid:  holder})
		}
	}
	if len(need) > 0 {
		h.c.grant(ctx, h.state, need)
	}
}

// mayTransfer reports whether every node of the target has a voter, and one of them can take the lease and keep it.
// Otherwise the lease would move back and forth: between nodes outside the target, or to a full disk and away again.
func (h *targeter) mayTransfer(r *fsm.Range, holder vtop.NodeName) bool {
	return targetVotes(r) && slices.ContainsFunc(r.Target, func(node vtop.NodeName) bool {
		return h.fit(node) && (h.verdicts[node].HasRoom || !h.verdicts[holder].HasRoom)
	})
}

// targetVotes reports whether every node of the range's target has a voter.
func targetVotes(r *fsm.Range) bool {
	for _, node := range r.Target {
		if _, votes := r.VoterOn(node); !votes {
			return false
		}
	}
	return true
}

// propose sets the new targets, and records when the next attempt is due.
func (h *targeter) propose(ctx context.Context, aims []aim) {
	if len(aims) == 0 {
		return
	}
	cmd := &fsm.SetTargets{At: time.Now().UnixMilli()}
	for _, a := range aims {
		cmd.Items = append(cmd.Items, fsm.RangeTarget{
			Range: a.r.ID, Nodes: a.target, Expected: a.r.Target,
			Transfer: fsm.Transfer{Origin: a.origin, Reason: fsm.Clip(a.reason), MaxRate: h.c.cfg.RepairRate},
		})
	}
	out, err := h.c.command(ctx, cmd)
	if err != nil {
		h.c.cfg.Log.Warn("failed to change targets", "ranges", len(aims), "error", err)
		return
	}
	for i, item := range out.Items {
		a, name := aims[i], h.state.RangeName(aims[i].r.ID)
		if err := item.Err(); err != nil {
			h.c.cfg.Log.Info("target change refused", "range", name, "target", a.target, "error", err)
			continue
		}
		key := subject{a.r.ID, a.node}
		next := h.c.again[key]
		next.due = h.now + min(againFirst<<min(next.tries, 10), againLast)
		next.tries++
		h.c.again[key] = next
		h.c.cfg.Log.Info("target changed", "range", name, "target", a.target, "previous_target", a.r.Target,
			"origin", a.origin, "reason", a.reason)
	}
}
