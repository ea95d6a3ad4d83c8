package planner

import (
	"context"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/inspect/internal/diagnosis"
	"github.com/vtop-log/vtop/cluster/inspect/internal/survey"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/nodeapi"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// Node is the part of *cluster.Node that repairs, drains and recoveries use. When a proposal returns, it
// has been applied on this node.
type Node interface {
	survey.Node
	Propose(ctx context.Context, cmd fsm.Command) (fsm.Outcome, error)
	SetTargets(ctx context.Context, targets []fsm.RangeTarget) ([]fsm.Item, error)
	LogEnd(ctx context.Context, node vtop.NodeName, r vtop.Range, id vtop.ReplicaID) (end vtop.Offset, last vtop.Epoch,
		err error)
	SealTail(ctx context.Context, r vtop.Range, epoch vtop.Epoch) (leader vtop.NodeName, at vtop.Epoch,
		_ *peerpb.SealTailResponse, _ error)
}

// Planner carries out one request.
type Planner struct {
	diagnosis.Diagnosis
	// AskPrefix, if set, has a node measure its replica for a recovery.
	AskPrefix func(ctx context.Context, rep fsm.Replica) (*nodeapi.LocalPrefix, error)
	// Unverified has the ranges whose records the destination of a repair has not finished reading.
	Unverified map[vtop.Range]bool

	node   Node
	dryRun bool
}

// New returns a planner that changes the cluster through n. It keeps the metadata of the survey up to date.
func New(n Node, facts *survey.Survey) *Planner {
	return &Planner{Diagnosis: diagnosis.Diagnosis{Survey: facts}, node: n}
}

// propose commits a command and updates the survey to the resulting metadata.
func (p *Planner) propose(ctx context.Context, cmd fsm.Command) (fsm.Outcome, error) {
	out, err := p.node.Propose(ctx, cmd)
	p.State = p.node.State()
	return out, err
}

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
