package planner

import (
	"context"

	"github.com/vtop-log/vtop/fsm"
)

// trial replaces the node in a dry run. It applies proposals to a private copy of the metadata, so the real
// state machine decides what would be refused and what would result.
type trial struct {
	Node
	state *fsm.State
}

func (t *trial) State() *fsm.State { return t.state }

func (t *trial) Propose(_ context.Context, cmd fsm.Command) (fsm.Outcome, error) {
	if err := fsm.Check(cmd); err != nil {
		return fsm.Outcome{}, err
	}
	next, outs := t.state.Apply(t.state.Index()+1, cmd)
	t.state = next
	return outs[0], outs[0].Err()
}

func (t *trial) SetTargets(ctx context.Context, targets []fsm.RangeTarget) ([]fsm.Item, error) {
	out, err := t.Propose(ctx, &fsm.SetTargets{Items: targets})
	return out.Items, err
}

// trial returns a copy of the planner. If dryRun is set, its proposals do not reach the cluster.
func (p *Planner) trial(dryRun bool) *Planner {
	out, facts := *p, *p.Survey
	out.Survey = &facts
	if dryRun {
		out.node, out.dryRun = &trial{p.node, p.State}, true
	}
	return &out
}
