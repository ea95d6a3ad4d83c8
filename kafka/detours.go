package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/kafka/internal/detour"
)

// How the responses carry the steps of package detour, which has the rules.

// RedirectAroundSilence leads clients around silent nodes until ctx ends. Call it at most once.
func (s *Server) RedirectAroundSilence(ctx context.Context, _ inside.Key, node detour.Node) {
	s.detours.Run(ctx, node, s.log)
}

var errDetour = refuse(kerr.NotLeaderForPartition, "another node is silent; retry, so that the client learns of it")

// route is the hint of a step, with its brokers. Both are nil for a step without one.
type route struct {
	hint    *leaderHint
	brokers []broker
}

// route returns what a step adds to the answer for a range. It returns false if the range cannot carry the step, or if
// the silent nodes are back. The list has all brokers, because franz-go of 2024 forgets the others.
func (v *view) route(step detour.Step, r vtop.Range) (route, bool) {
	rg, ok := v.state.Range(r)
	if !ok || rg.Lease.Holder != v.node.Self() || !rg.Started {
		return route{}, false
	}
	id, leads := v.leader(rg)
	self, listed := v.broker(id)
	if !leads || !listed {
		return route{}, false
	}
	var standIns []broker
	for _, silent := range step.Silent {
		if _, back := v.broker(int32(silent)); !back {
			standIns = append(standIns, broker{int32(silent), self.host, self.port, self.rack})
		}
	}
	if len(standIns) == 0 || !step.StandIn {
		return route{}, len(standIns) > 0
	}
	hint := &leaderHint{id, int32(rg.LastEpoch)}
	if step.LendEpoch {
		hint.epoch++
	}
	return route{hint, append(v.brokers(), standIns...)}, true
}

// trueEpoch returns the epoch that a client names as the leader's, or the true one if that was lent.
func (c *conn) trueEpoch(r vtop.Range, named int32) vtop.Epoch {
	epoch := vtop.Epoch(named)
	if !c.detour.MayBorrow() {
		return epoch
	}
	node := c.server.node
	if rg, ok := node.State().Range(r); ok && rg.Lease.Holder == node.Self() && epoch == rg.LastEpoch+1 {
		return rg.LastEpoch
	}
	return epoch
}

// takesDetour reports whether a part must be refused before it is stored. If a step is due, the part carries it.
func (a *admission) takesDetour(part *producePart) bool {
	c := a.conn
	step := c.detour.Due(kmsg.Produce, a.frame.version)
	if step.Detour == nil || step.Refuse && !(part.idempotent() && step.Concerns(part.attempt.Producer.ID)) {
		return false
	}
	route, ok := c.view().route(step, part.r)
	if ok {
		c.detour.Take(step)
		part.route = route
	}
	return ok && step.Refuse
}

// addToProduce puts the route into a response, unless the range has a hint of its own by now.
func (r route) addToProduce(resp *kmsg.ProduceResponse, rp *kmsg.ProduceResponseTopicPartition) {
	if r.hint == nil || rp.CurrentLeader.LeaderID >= 0 {
		return
	}
	rp.CurrentLeader.LeaderID, rp.CurrentLeader.LeaderEpoch = r.hint.leader, r.hint.epoch
	resp.Brokers = nil // the route has all that other hints need
	for _, b := range r.brokers {
		resp.Brokers = append(resp.Brokers, kmsg.ProduceResponseBroker{NodeID: b.id, Host: b.host, Port: b.port,
			Rack: b.rack})
	}
}

// fetchDetour is the step that is due in a pass, and whether a range carries it.
type fetchDetour struct {
	step    detour.Step
	carried bool
}

// detourOf returns the hint for a range if it carries the step of this pass, and whether the range is refused.
func (w *fetch) detourOf(v *view, r vtop.Range, p *kmsg.FetchRequestTopicPartition) (_ *leaderHint, refused bool) {
	d := &w.detour
	if d.step.Detour == nil || d.carried {
		return nil, false
	}
	route, ok := v.route(d.step, r)
	if !ok || d.step.LendEpoch && route.hint.epoch != p.CurrentLeaderEpoch+1 {
		return nil, false
	}
	if d.carried, w.final = true, true; route.hint != nil {
		w.leaders = route.brokers
	}
	return route.hint, d.step.Refuse
}

// refuseForDetour ends the range that carries the step. If all its ranges fail, franz-go asks for metadata before it
// has read the hint. It does not if the session is refused as well, of which it has none.
func (w *fetch) refuseForDetour(e *fetchEncoder, hint *leaderHint) {
	e.close(kerr.NotLeaderForPartition.Code, -1, -1, fetchTail{leader: hint})
	if w.detour.step.LendEpoch && len(w.req.Topics) == 1 && len(w.req.Topics[0].Partitions) == 1 {
		e.refuseSession(kerr.InvalidFetchSessionEpoch.Code)
	}
}

// takesDetour replaces the reading of a ShareFetch with a step, if one is due.
func (w *shareFetch) takesDetour() bool {
	c := w.frame.conn
	step := c.detour.Due(kmsg.ShareFetch, w.frame.version)
	if step.Detour == nil {
		return false
	}
	v := c.view()
	return slices.ContainsFunc(w.request.Ranges, func(r vtop.Range) bool {
		route, ok := v.route(step, r)
		if !ok || w.find(r) != nil {
			return false
		}
		c.detour.Take(step)
		clear(w.parts) // of a pass that was given up
		w.parts[r], w.leaders = sharePart{err: errDetour, hint: route.hint}, route.brokers
		return true
	})
}
