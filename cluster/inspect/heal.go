package inspect

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/vtop-log/vtop/cluster/controller"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func (p *picture) getHeal(context.Context, adminapi.None) (*adminapi.HealStatus, error) {
	return p.heal(), nil
}

func (p *picture) pauseHeal(ctx context.Context, req adminapi.PauseRequest) (*adminapi.HealStatus, error) {
	_, err := p.propose(ctx, &fsm.SetHeal{Paused: true, Why: req.Why, At: time.Now().UnixMilli()})
	return p.heal(), refusal(err)
}

func (p *picture) resumeHeal(ctx context.Context, _ adminapi.None) (*adminapi.HealStatus, error) {
	_, err := p.propose(ctx, &fsm.SetHeal{At: time.Now().UnixMilli()})
	return p.heal(), refusal(err)
}

// localHealing converts the result of the Raft leader's last healing pass.
func localHealing(h controller.Healing) *adminapi.LocalHealing {
	return &adminapi.LocalHealing{Limit: h.Limit, Stuck: adminapi.GroupRanges(h.Stuck)}
}

// healingOf adds what only the Raft leader knows. Its reason for a stuck range replaces the locally computed
// one.
func (p *picture) healingOf(out *adminapi.HealStatus) {
	if p.raftLeader == nil || p.raftLeader.Healing == nil {
		return
	}
	out.Limit = p.raftLeader.Healing.Limit
	for r, why := range p.raftLeader.Healing.Stuck.ByRange() {
		reason := adminapi.Reason{Subject: p.state.RangeName(r), Message: why}
		out.Stuck = slices.DeleteFunc(out.Stuck, func(r adminapi.Reason) bool {
			if r.Subject == reason.Subject {
				reason.Hint = r.Hint
			}
			return r.Subject == reason.Subject
		})
		out.Stuck = append(out.Stuck, reason)
	}
}

func (p *picture) heal() *adminapi.HealStatus {
	h := p.state.Heal()
	after := p.node.HealAfter()
	out := &adminapi.HealStatus{
		Paused: h.Paused, AfterMS: after.Milliseconds(), Limit: adminapi.Unknown, Gone: []adminapi.GoneNode{},
		Stuck: []adminapi.Reason{}, Repairs: []adminapi.Repair{},
	}
	if h.Paused {
		out.Why, out.Since = h.Why, time.UnixMilli(h.At).UTC()
	}
	for j := range p.state.Repairs() {
		if j.Active() && j.Origin == fsm.OriginHeal {
			out.Running++
			out.Repairs = append(out.Repairs, describeRepair(j, p.alive))
		}
	}
	for n := range p.state.Nodes() {
		if n.State == fsm.NodeGone || p.alive(n.Name) {
			continue
		}
		gone := adminapi.GoneNode{Node: string(n.Name), GoneMS: adminapi.Unknown, LeftMS: after.Milliseconds()}
		if v, ok := p.verdict(n.Name); ok {
			gone.GoneMS, gone.LeftMS = v.SilentMS, max(0, after.Milliseconds()-v.SilentMS)
		}
		gone.Replicas = count(p.state.RangesOf(n.Name))
		out.Gone = append(out.Gone, gone)
		if gone.LeftMS == 0 {
			out.Stuck = append(out.Stuck, p.whyUnmovable(n.Name)...)
		}
	}
	p.healingOf(out)
	slices.SortFunc(out.Stuck, func(a, b adminapi.Reason) int { return cmp.Compare(a.Subject, b.Subject) })
	return out
}
