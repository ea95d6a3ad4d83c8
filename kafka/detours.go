package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/kafka/internal/detour"
)

// How the responses carry the steps of package detour, which has the rules.

// RedirectAroundSilence leads clients around silent nodes until ctx ends. Call it at most once.
func (s *Server) RedirectAroundSilence(ctx context.Context, node *cluster.Node) {
	s.detours.Run(ctx, node, s.log)
}

var errDetour = refuse(kerr.NotLeaderForPartition, "another node is silent; retry, so that the client learns of it")

// route is the hint of a step, with its brokers. Both are nil for a step without one.
type route struct {
	hint    *leaderHint
	brokers []broker
}

// route returns what a step adds to the answer for a range. It returns false if the range cannot carry the step, or if
// the silent nodes are back.
//
// The list has all brokers, because franz-go of 2024 forgets the others. The stand-ins come first: librdkafka 2.6 takes
// an id that it does not know for a new id of this node, and the true entry undoes that.
func (c *conn) route(v *view, step detour.Step, r vtop.Range) (route, bool) {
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
	for _, silent := range c.detour.Silent(step) {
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
	return route{hint, append(standIns, v.brokers()...)}, true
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
	route, ok := c.route(c.view(), step, part.r)
	if ok {
		c.detour.Take(step)
		part.route = route
	}
	return ok && step.Refuse
}

// detourHint puts the route of a part into its answer, unless that has a hint by now. If the client has ignored such a
// hint, it still has a lent epoch, and needs a higher one.
func (a *produceAnswers) detourHint(d *detour.Conn, rp *kmsg.ProduceResponseTopicPartition, part *producePart) {
	r, resp := part.route, &a.resp
	if rp.CurrentLeader.LeaderID >= 0 {
		if d.MayBorrow() && a.refusals.hintedAgain(part.attempt.Producer, part.attempt.Sequence) {
			rp.CurrentLeader.LeaderEpoch++
		}
		return
	}
	if r.hint == nil {
		return
	}
	rp.CurrentLeader.LeaderID, rp.CurrentLeader.LeaderEpoch = r.hint.leader, r.hint.epoch
	resp.Brokers = nil // the route has all that other hints need
	for _, b := range r.brokers {
		resp.Brokers = append(resp.Brokers, kmsg.ProduceResponseBroker{NodeID: b.id, Host: b.host, Port: b.port,
			Rack: b.rack})
	}
}

// fetchDetour is the step that is due in a pass.
type fetchDetour struct {
	step detour.Step
	// carried is set once a range has the step, and lent once one is read with a lent epoch.
	carried, lent bool
	// reminded is set if the response is a reminder instead.
	reminded bool
}

// clientEpoch is trueEpoch for a Fetch.
func (w *fetch) clientEpoch(r vtop.Range, named int32) vtop.Epoch {
	epoch := w.conn.trueEpoch(r, named)
	w.detour.lent = w.detour.lent || epoch != vtop.Epoch(named)
	return epoch
}

// reminder returns the response that makes franz-go ask for metadata immediately, without a backoff. Every second
// fetch with a lent epoch gets it, so that the client soon returns to the true epoch, and reads on meanwhile.
func (w *fetch) reminder() *buffer {
	c := w.conn
	if !w.detour.lent || w.detour.carried || c.fetches.reminded || w.frame.version < 16 {
		return nil
	}
	w.detour.reminded, w.reads = true, w.reads[:0]
	return w.empty(kerr.FetchSessionTopicIDError.Code)
}

// detourOf returns the hint for a range if it carries the step of this pass, and whether the range is refused.
func (w *fetch) detourOf(v *view, r vtop.Range, p *kmsg.FetchRequestTopicPartition) (_ *leaderHint, refused bool) {
	d := &w.detour
	if d.step.Detour == nil || d.carried {
		return nil, false
	}
	route, ok := w.conn.route(v, d.step, r)
	if !ok || d.step.LendEpoch && route.hint.epoch != p.CurrentLeaderEpoch+1 {
		return nil, false
	}
	if d.carried, w.final = true, true; route.hint != nil {
		w.leaders = route.brokers
	}
	return route.hint, d.step.Refuse
}

// referralHint returns a hint with the true addresses, if the client may have a stand-in for the replica to which it is
// referred. A referral has no address, so the client would otherwise come back here.
func (w *fetch) referralHint(v *view, r vtop.Range, to *fsm.Node) *leaderHint {
	hint, known := v.hint(r, 0)
	if !known || w.frame.version < 16 || !w.conn.detour.StandsIn(to.Broker) {
		return nil
	}
	for _, id := range [...]int32{hint.leader, int32(to.Broker)} {
		b, alive := v.broker(id)
		if alive && !slices.ContainsFunc(w.leaders, func(listed broker) bool { return listed.id == id }) {
			w.leaders = append(w.leaders, b)
		}
	}
	return &hint
}

// refuseForDetour ends the range that carries the step. If all its ranges fail, franz-go asks for metadata before it
// has read the hint. It does not if its fetch session is refused as well.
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
		route, ok := c.route(v, step, r)
		if !ok || w.find(r) != nil {
			return false
		}
		c.detour.Take(step)
		clear(w.parts) // of a pass that was given up
		w.parts[r], w.leaders = sharePart{err: errDetour, hint: route.hint}, route.brokers
		return true
	})
}
