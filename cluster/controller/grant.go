package controller

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/handover"
	"github.com/vtop-log/vtop/cluster/placement"
	"github.com/vtop-log/vtop/fsm"
)

// proposeTimeout limits a proposal. After a timeout the outcome is unknown, and the next round looks at the state
// again.
const proposeTimeout = 5 * time.Second

// command proposes a command. It returns a refusal of the whole command as an error.
func (c *Controller) command(ctx context.Context, cmd fsm.Command) (fsm.Outcome, error) {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	out, err := c.cfg.Quorum.Propose(ctx, cmd)
	return out, cmp.Or(err, out.Err())
}

// grantChunk is the maximum number of leases in one command. It limits the size of Raft entries, and lets other
// proposals through. It also keeps requests for log ends below the 4,096 ranges that a node accepts.
const grantChunk = 1000

// needy is a range that needs a new holder, and the reason.
type needy struct {
	r      *fsm.Range
	reason string
	avoid  vtop.NodeName
}

// round checks the leases. Coordinators come first, because they take only one command and no requests to other
// nodes.
func (c *Controller) round(ctx context.Context) {
	c.listLate()
	v := c.take(&c.leases)
	if v.complete {
		c.noteStuck(v.state, nil) // the reasons may be outdated, and this round may take seconds
	}
	nodes := c.nodes(v)
	c.coordinate(ctx, v, nodes)
	need := c.needy(v)
	c.noteStuck(v.state, c.grant(ctx, v.state, need))
	// A slow disk of this node would keep the ranges of a planned move paused.
	if now := c.now(); len(need) == 0 && now-c.balanced >= c.cfg.BalanceEvery && !v.disks[v.self].Suspect {
		c.balanced = now
		c.balance(ctx, nodes)
	}
}

// nodes returns the present condition of all registered nodes. It does not count their leases.
func (c *Controller) nodes(v view) []placement.Node {
	now := c.now()
	var out []placement.Node
	for n := range v.state.Nodes() {
		fit := v.fit(n.Name)
		if !fit {
			delete(c.fitSince, n.Name)
		} else if _, ok := c.fitSince[n.Name]; !ok {
			c.fitSince[n.Name] = now
		}
		node := placement.Node{Name: n.Name, Incarnation: n.Incarnation, Fit: fit, HasRoom: v.hasRoom(n.Name)}
		node.Slow = v.disks[n.Name].Avoided()
		out = append(out, node)
	}
	return out
}

// fitLongEnough reports whether a node has been fit for long enough to get leases and slots back.
func (c *Controller) fitLongEnough(node vtop.NodeName, now time.Duration) bool {
	since, fit := c.fitSince[node]
	return fit && now-since >= c.cfg.HomeAfter
}

// needy returns the ranges whose holder has failed, has a full or slow disk, or did not start its epoch in time.
func (c *Controller) needy(v view) []needy {
	now := c.now()
	c.noteAttempts(v, now)
	var out []needy
	for _, r := range v.ranges {
		reason := cmp.Or(v.holderLost(r), v.holderFull(r), v.holderSlow(r))
		switch a := c.attempts[r.ID]; {
		case reason != "":
			delete(c.attempts, r.ID)
			out = append(out, needy{r: r, reason: reason})
		case r.Started || !c.late(a, now):
			continue
		default:
			a.failed = true
			c.attempts[r.ID] = a
			out = append(out, needy{r: r, reason: fmt.Sprintf("%s did not start epoch %d in time", r.Lease.Holder,
				r.Lease.Epoch), avoid: r.Lease.Holder})
		}
		c.leases.add(r.ID)
	}
	return out
}

// holderLost returns why the holder of the lease is not usable, or "".
func (v view) holderLost(r *fsm.Range) string {
	if r.Lease.Holder == "" {
		if r.EverStarted() {
			return "no holder"
		}
		return "new range"
	}
	if n, ok := v.state.Node(r.Lease.Holder); ok && v.draining(n.Name) && v.alive(n.Name) &&
		n.Incarnation == r.Lease.Incarnation && v.needsDraining(r) {
		return ""
	}
	return v.processLost(r.Lease.Holder, r.Lease.Incarnation)
}

// needsDraining reports whether a draining node may have to lead a range. The other voters are no majority without it,
// and have no room for records that only it has.
func (v view) needsDraining(r *fsm.Range) bool {
	voters, fit := r.Voters(), 0
	for _, rep := range voters {
		if !rep.CanVote() || !v.fit(rep.Node) {
			continue
		}
		if fit++; v.hasRoom(rep.Node) {
			return false
		}
	}
	return fit <= len(voters)/2
}

// processLost returns why a process must not keep its leases, or "".
func (v view) processLost(holder vtop.NodeName, incarnation vtop.Incarnation) string {
	n, ok := v.state.Node(holder)
	verdict := v.verdicts[holder]
	switch {
	case !ok || n.State == fsm.NodeGone:
		return fmt.Sprintf("%s was removed", holder)
	case n.State == fsm.NodeDraining:
		return fmt.Sprintf("%s is draining", holder)
	case incarnation != n.Incarnation || verdict.Incarnation > incarnation:
		return fmt.Sprintf("%s restarted", holder)
	case !verdict.Alive:
		return fmt.Sprintf("%s: %s", holder, verdict.Reason)
	}
	return ""
}

// holderFull returns a reason if the disk of the holder is full while another voter has space. If no voter has
// space, the holder keeps the lease, so that reads, retention and deletion continue.
func (v view) holderFull(r *fsm.Range) string {
	holder := v.verdicts[r.Lease.Holder]
	if !r.Started || holder.HasRoom {
		return ""
	}
	for _, rep := range r.Replicas {
		if rep.CanVote() && v.hasRoom(rep.Node) {
			return fmt.Sprintf("%s: %s", r.Lease.Holder, holder.Reason)
		}
	}
	return ""
}

// grant chooses new holders and proposes the grants, grantChunk ranges at a time. It returns the ranges that no voter
// can lead, and why they need a holder.
func (c *Controller) grant(ctx context.Context, state *fsm.State, need []needy) map[vtop.Range]string {
	if len(need) == 0 {
		return nil
	}
	leases, stuck := map[vtop.NodeName]int{}, map[vtop.Range]string{}
	for r := range state.Ranges() {
		leases[r.Lease.Holder]++
	}
	var usual, drained []needy
	for v, i := c.nodeView(), 0; i < len(need); i++ {
		if v.needsDraining(need[i].r) {
			drained = append(drained, need[i])
		} else {
			usual = append(usual, need[i])
		}
	}
	c.grantAmong(ctx, usual, false, leases, stuck)
	c.grantAmong(ctx, drained, true, leases, stuck)
	return stuck
}

// grantAmong is grant with the fit nodes as candidates, or also with the draining ones. It updates leases and stuck.
func (c *Controller) grantAmong(ctx context.Context, need []needy, draining bool, leases map[vtop.NodeName]int,
	stuck map[vtop.Range]string) {
	for chunk := range slices.Chunk(need, grantChunk) {
		v := c.nodeView() // many chunks take seconds, in which nodes may start or fail
		nodes := c.nodes(v)
		for i, n := range nodes {
			nodes[i].Leases, nodes[i].Fit = leases[n.Name], n.Fit || draining && v.draining(n.Name) && v.alive(n.Name)
		}
		ends := c.positions(ctx, v, chunk)
		ranges, reasons := describeAll(chunk, ends)
		grants, left := placement.Plan(nodes, ranges)
		grants = slices.DeleteFunc(grants, func(g placement.Grant) bool {
			r, ok := v.state.Range(g.Range)
			staysSlow := ok && g.Holder == r.Lease.Holder && reasons[g.Range] == slowReason(g.Holder)
			return staysSlow || ok && v.dropsRecords(r, g.Holder, ends)
		})
		for _, r := range left {
			stuck[r] = reasons[r]
		}
		for _, g := range grants {
			leases[g.Holder]++
		}
		if len(grants) > 0 && ctx.Err() == nil {
			c.move(ctx, grants, reasons, ends)
		}
	}
}

func describeAll(need []needy, ends positions) (ranges []placement.Range, reasons map[vtop.Range]string) {
	reasons = make(map[vtop.Range]string, len(need))
	for _, n := range need {
		ranges = append(ranges, describe(n.r, ends, n.avoid))
		reasons[n.r.ID] = n.reason
	}
	return ranges, reasons
}

func (c *Controller) propose(ctx context.Context, grants []placement.Grant, reasons map[vtop.Range]string,
	ends positions) {
	cmd := &fsm.GrantLeases{At: time.Now().UnixMilli()}
	for _, g := range grants {
		item := fsm.Grant{Range: g.Range, Holder: g.Holder, Incarnation: g.Incarnation, Expected: g.Expected,
			Reason: reasons[g.Range]}
		if promised := ends.promised[g.Range]; promised > g.Expected {
			item.Minimum = promised + 1 // metadata was lost: the next epoch must exceed every promise
		}
		cmd.Items = append(cmd.Items, item)
	}
	out, err := c.command(ctx, cmd)
	if err != nil {
		c.cfg.Log.Warn("failed to grant leases", "leases", len(cmd.Items), "error", err)
		return
	}
	announced := handover.Grants{Index: out.Index}
	for i, item := range out.Items {
		name := c.cfg.Machine.State().RangeName(item.Range)
		if err := item.Err(); err != nil {
			c.cfg.Log.Info("lease grant refused", "range", name, "error", err)
			continue
		}
		c.cfg.Log.Info("lease granted", "range", name, "holder", cmd.Items[i].Holder, "epoch", item.Epoch, "reason",
			cmd.Items[i].Reason)
		announced.Ranges = append(announced.Ranges, vtop.Lease{Range: item.Range, Holder: cmd.Items[i].Holder,
			Incarnation: cmd.Items[i].Incarnation, Epoch: item.Epoch})
	}
	c.announce(ctx, announced)
}

// describe converts a range for package placement. The voters are in the order of the target.
func describe(r *fsm.Range, ends positions, avoid vtop.NodeName) placement.Range {
	out := placement.Range{ID: r.ID, Lease: r.Lease, Fresh: !r.EverStarted(), Avoid: avoid}
	out.Lease.Epoch = r.LastEpoch
	rank := func(rep fsm.Replica) int {
		if i := slices.Index(r.Target, rep.Node); i >= 0 {
			return i
		}
		return len(r.Target)
	}
	voters := r.Voters()
	slices.SortStableFunc(voters, func(a, b fsm.Replica) int { return rank(a) - rank(b) })
	for _, rep := range voters {
		v := placement.Voter{Node: rep.Node, Lost: !rep.CanVote(), End: placement.UnknownEnd}
		if e, ok := ends.ends[Ask{r.ID, rep.ID}]; ok {
			v.End, v.LastEpoch, v.Damaged = e.End, e.LastEpoch, e.Damaged
		}
		out.Voters = append(out.Voters, v)
	}
	return out
}

// positions are the reported log ends, and the highest promise of each range.
type positions struct {
	ends     map[Ask]LogEnd
	promised map[vtop.Range]vtop.Epoch
}

// on returns the log end of a node's voter, or placement.UnknownEnd.
func (p positions) on(r *fsm.Range, node vtop.NodeName) vtop.Offset {
	voter, _ := r.VoterOn(node)
	if e, ok := p.ends[Ask{r.ID, voter.ID}]; ok {
		return e.End
	}
	return placement.UnknownEnd
}

// positions asks the fit and the draining voters for their log ends, except for ranges that were never written. A voter
// that does not answer in time has an unknown position and is chosen last. That is safe, because the promotion finds
// the longest log itself.
func (c *Controller) positions(ctx context.Context, v view, need []needy) positions {
	asked := map[vtop.NodeName]bool{}
	for n := range v.state.Nodes() {
		asked[n.Name] = v.fit(n.Name) || v.draining(n.Name) && v.alive(n.Name)
	}
	asks := map[vtop.NodeName][]Ask{}
	for _, n := range need {
		if !n.r.EverStarted() {
			continue
		}
		for _, rep := range n.r.Voters() {
			if asked[rep.Node] && rep.CanVote() {
				asks[rep.Node] = append(asks[rep.Node], Ask{n.r.ID, rep.ID})
			}
		}
	}
	out := positions{map[Ask]LogEnd{}, map[vtop.Range]vtop.Epoch{}}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.LogEndTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for node, ask := range asks {
		wg.Go(func() {
			ends, err := c.cfg.LogEnds(ctx, node, ask)
			if err != nil {
				c.cfg.Log.Debug("failed to get log ends", "node", node, "error", err)
				return
			}
			byRange := map[vtop.Range]vtop.ReplicaID{}
			for _, a := range ask {
				byRange[a.Range] = a.Replica
			}
			mu.Lock()
			defer mu.Unlock()
			for _, e := range ends {
				out.ends[Ask{e.Range, byRange[e.Range]}] = e
				out.promised[e.Range] = max(out.promised[e.Range], e.Promised)
			}
		})
	}
	wg.Wait()
	return out
}

func (c *Controller) noteStuck(state *fsm.State, stuck map[vtop.Range]string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.stuck
	c.stuck = make(map[vtop.Range]string, len(stuck))
	var added []vtop.Range
	for r, reason := range stuck {
		c.stuck[r] = reason + "; no voter is alive and healthy"
		if old[r] == "" {
			added = append(added, r)
		}
	}
	if len(added) > 0 { // one line, because a restart of all nodes affects every range
		first := slices.MinFunc(added, vtop.Range.Compare)
		c.cfg.Log.Warn("range has no voter that can lead", "range", state.RangeName(first), "reason", stuck[first],
			"other_ranges", len(added)-1)
	}
}
