package planner

import (
	"context"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/inspect/internal/diagnosis"
	"github.com/vtop-log/vtop/cluster/inspect/internal/survey"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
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
	AskPrefix func(ctx context.Context, rep fsm.Replica) (*adminapi.LocalPrefix, error)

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
