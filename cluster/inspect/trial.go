package inspect

import (
	"context"

	"github.com/vtop-log/vtop/fsm"
)

// trial replaces the node in a dry run. It applies proposals to a private copy of the metadata, so the real
// state machine decides what would be refused and what would result.
type trial struct {
	operable
	state *fsm.State
}

// trial returns a copy of the picture. If dryRun is set, its proposals do not reach the cluster.
func (p *picture) trial(dryRun bool) *picture {
	out := *p
	if dryRun {
		out.node, out.dryRun = &trial{p.node, p.state}, true
	}
	return &out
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

// propose commits a command and updates the picture to the resulting metadata.
func (p *picture) propose(ctx context.Context, cmd fsm.Command) (fsm.Outcome, error) {
	out, err := p.node.Propose(ctx, cmd)
	p.state = p.node.State()
	return out, err
}
