package inspect

import (
	"context"
	"time"

	"github.com/vtop-log/vtop/cluster/inspect/internal/diagnosis"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/inspect/internal/planner"
	"github.com/vtop-log/vtop/cluster/inspect/internal/survey"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const (
	// askTimeout limits queries to other nodes. A node that does not respond in time is shown as unknown.
	askTimeout = time.Second
	// A survey may take longer for each range of the cluster, so that a large response is not taken for a dead node
	// (I12): detailTime with details of ranges, and summaryTime without.
	detailTime  = 200 * time.Microsecond
	summaryTime = 40 * time.Microsecond
)

// survey queries every node that has not been removed for its local state.
func (a *Admin) survey(ctx context.Context, n survey.Node, req adminapi.LocalRequest) *survey.Survey {
	state, perRange := n.State(), summaryTime
	if req.Topics != "" {
		perRange = detailTime
	}
	limit := askTimeout + perRange*time.Duration(state.RangeCount())
	locals, errs := callNodes(ctx, a, lookup.Members(state), limit, adminapi.GetLocal, a.local, req)
	return survey.FromAnswers(n, state, locals, errs)
}

func (a *Admin) diagnose(ctx context.Context, n survey.Node, req adminapi.LocalRequest) diagnosis.Diagnosis {
	return diagnosis.Diagnosis{Survey: a.survey(ctx, n, req)}
}

func (a *Admin) plan(ctx context.Context, n planner.Node, req adminapi.LocalRequest) *planner.Planner {
	return planner.New(n, a.survey(ctx, n, req))
}
