package inspect

import (
	"context"
	"errors"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/internal/restore"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func (a *Admin) handleRestores(mux *adminapi.Server) {
	adminapi.GetRestore.Handle(mux, whenReady(a, getRestore))
	adminapi.BeginRestore.Handle(mux, whenReady(a, beginRestore))
	adminapi.CancelRestore.Handle(mux, whenReady(a, cancelRestore))
	adminapi.UndeleteTopic.Handle(mux, spreading(a, whenReady(a, undeleteTopic)))
}

func getRestore(_ context.Context, n *cluster.Node, _ adminapi.None) (*adminapi.Restore, error) {
	return restore.Describe(n.State()), nil
}

func beginRestore(ctx context.Context, n *cluster.Node, req adminapi.RestoreRequest) (*adminapi.RestorePlan, error) {
	plan, err := inside.Of(n).Restores().Begin(ctx, req)
	return plan, restoreError(err)
}

func cancelRestore(ctx context.Context, n *cluster.Node, _ adminapi.None) (*adminapi.Restore, error) {
	err := inside.Of(n).Restores().Cancel(ctx)
	return restore.Describe(n.State()), restoreError(err)
}

func undeleteTopic(ctx context.Context, n *cluster.Node, req adminapi.UndeleteRequest) (*adminapi.RestorePlan, error) {
	plan, err := inside.Of(n).Restores().Undelete(ctx, req)
	return plan, restoreError(err)
}

func restoreError(err error) error {
	if errors.Is(err, restore.ErrRefused) {
		return adminapi.Errorf(adminapi.CodeConflict, "%v", err)
	}
	return lookup.Refusal(err)
}
