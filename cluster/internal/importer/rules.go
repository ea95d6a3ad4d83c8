package importer

import (
	"context"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/imports"
)

// Rules reads the ACLs or the quotas of a source, and plans their copy.
type Rules func(context.Context, *imports.Source, *fsm.State, fsm.ImportMove) (imports.CarryPlan, error)

// ACLs is a Rules.
func ACLs(ctx context.Context, client *imports.Source, st *fsm.State, move fsm.ImportMove) (imports.CarryPlan, error) {
	entries, err := client.ACLs(ctx)
	if err != nil {
		return imports.CarryPlan{}, err
	}
	return imports.CarryACLs(st, move, entries)
}

// Quotas is a Rules.
func Quotas(ctx context.Context, client *imports.Source, st *fsm.State, _ fsm.ImportMove) (imports.CarryPlan, error) {
	quotas, err := client.Quotas(ctx)
	return imports.CarryQuotas(st, quotas), err
}

// PlanRules returns commands that the state machine would accept.
func (s *Service) PlanRules(ctx context.Context, name string, read Rules) (p imports.CarryPlan, _ error) {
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
	if p, err = read(ctx, client, st, st.Moves().Of(name)); err != nil {
		return p, imports.Explain(err)
	}
	return p, try(st, p.Commands...)
}
