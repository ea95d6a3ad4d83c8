package importer

import (
	"context"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/internal/service/imports/carry"
	"github.com/vtop-log/vtop/internal/service/imports/source"
)

// Rules reads the ACLs or the quotas of a source, and plans their copy.
type Rules func(context.Context, *source.Client, *fsm.State, fsm.ImportMove) (carry.Plan, error)

// ACLs is a Rules.
func ACLs(ctx context.Context, client *source.Client, st *fsm.State, move fsm.ImportMove) (carry.Plan, error) {
	entries, err := client.ACLs(ctx)
	if err != nil {
		return carry.Plan{}, err
	}
	return carry.ACLs(st, move, entries)
}

// Quotas is a Rules.
func Quotas(ctx context.Context, client *source.Client, st *fsm.State, _ fsm.ImportMove) (carry.Plan, error) {
	quotas, err := client.Quotas(ctx)
	return carry.Quotas(st, quotas), err
}

// PlanRules returns commands that the state machine would accept.
func (s *Service) PlanRules(ctx context.Context, name string, read Rules) (p carry.Plan, _ error) {
	st := s.cfg.Machine.State()
	i, err := findImport(st, name)
	if err != nil {
		return p, err
	}
	client, err := s.reach(ctx, i)
	if err != nil {
		return p, err
	}
	defer client.Close()
	if p, err = read(ctx, client, st, inside.Of(st).Moves().Of(name)); err != nil {
		return p, source.Explain(err)
	}
	return p, try(st, p.Commands...)
}
