package inspect

import (
	"context"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/internal/importer"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func (a *Admin) handleImportMoves(mux *adminapi.Server) {
	adminapi.PlanImport.Handle(mux, whenReady(a, planImport))
	adminapi.MoveGroups.Handle(mux, whenReady(a, moveGroups))
	adminapi.FinishImport.Handle(mux, spreading(a, whenReady(a, a.finishImport)))
	adminapi.CopyACLs.Handle(mux, whenReady(a, copyRules(importer.ACLs)))
	adminapi.CopyQuotas.Handle(mux, whenReady(a, copyRules(importer.Quotas)))
}

func planImport(ctx context.Context, n *cluster.Node, req adminapi.ImportSettings) (*adminapi.ImportPlan, error) {
	return inside.Of(n).Importer().Survey(ctx, req)
}

func moveGroups(ctx context.Context, n *cluster.Node, req adminapi.MoveGroupsRequest) (*adminapi.ImportMove, error) {
	if err := n.CatchUp(ctx); err != nil {
		return nil, lookup.Refusal(err)
	}
	out, err := inside.Of(n).Importer().MoveGroups(ctx, req)
	return out, lookup.Refusal(err)
}

func (a *Admin) finishImport(ctx context.Context, n *cluster.Node,
	req adminapi.FinishRequest) (*adminapi.ImportMove, error) {
	if err := n.CatchUp(ctx); err != nil {
		return nil, lookup.Refusal(err)
	}
	out, err := inside.Of(n).Importer().Finish(ctx, req, func() []adminapi.ImportedTopic {
		all, _ := a.listImports(ctx, n, adminapi.ImportsRequest{SearchWithinMS: 1}) // it never fails
		for _, i := range all.Imports {
			if i.Name == req.Import {
				return i.Topics
			}
		}
		return nil
	})
	return out, lookup.Refusal(err)
}

type rulesHandler = func(context.Context, *cluster.Node, adminapi.CopyRulesRequest) (*adminapi.ImportedRules, error)

func copyRules(read importer.Rules) rulesHandler {
	return func(ctx context.Context, n *cluster.Node, req adminapi.CopyRulesRequest) (*adminapi.ImportedRules, error) {
		p, err := inside.Of(n).Importer().PlanRules(ctx, req.Name, read)
		if p.DryRun = req.DryRun; err != nil || req.DryRun {
			return &p.ImportedRules, lookup.Refusal(err)
		}
		var late *adminapi.Unconfirmed
		for _, cmd := range p.Commands {
			if late, err = changeAccess(ctx, n, cmd); err != nil {
				return nil, err
			}
		}
		if late != nil {
			p.Notes = append(p.Notes, "these nodes have not confirmed the change: "+phrase.AllOf(late.Nodes))
		}
		return &p.ImportedRules, nil
	}
}

// misplacedClients reports the clients that use the wrong cluster. Their coordinator knows those that have come too
// early, and the Raft leader reports those that have stayed behind.
func misplacedClients(n *cluster.Node) (out []adminapi.Problem) {
	st := n.State()
	if n.Meta().IsLeader() {
		out = importer.StayedBehind(st)
	}
	if groups, err := n.Groups(); err == nil {
		out = append(out, inside.Of(groups).Early().Problems(st)...)
	}
	return out
}
