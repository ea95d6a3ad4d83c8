package planner

import (
	"context"
	"time"

	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func (p *Planner) PauseHeal(ctx context.Context, req adminapi.PauseRequest) (*adminapi.HealStatus, error) {
	_, err := p.propose(ctx, &fsm.SetHeal{Paused: true, Why: req.Why, At: time.Now().UnixMilli()})
	return p.Heal(), lookup.Refusal(err)
}

func (p *Planner) ResumeHeal(ctx context.Context, _ adminapi.None) (*adminapi.HealStatus, error) {
	_, err := p.propose(ctx, &fsm.SetHeal{At: time.Now().UnixMilli()})
	return p.Heal(), lookup.Refusal(err)
}

func (p *Planner) PauseBalance(ctx context.Context, req adminapi.PauseRequest) (*adminapi.BalanceStatus, error) {
	_, err := p.propose(ctx, &fsm.SetBalance{Paused: true, Why: req.Why, At: time.Now().UnixMilli()})
	return p.Balance(), lookup.Refusal(err)
}

func (p *Planner) ResumeBalance(ctx context.Context, _ adminapi.None) (*adminapi.BalanceStatus, error) {
	_, err := p.propose(ctx, &fsm.SetBalance{At: time.Now().UnixMilli()})
	return p.Balance(), lookup.Refusal(err)
}
