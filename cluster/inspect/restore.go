package inspect

import (
	"context"
	"errors"
	"strings"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/kind"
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

// addRestore mentions a running restore in the status, whose topics don't exist yet.
func addRestore(n *cluster.Node, s *adminapi.Status) {
	job := n.State().Restore()
	if !job.Running() {
		return
	}
	s.Backup = strings.TrimPrefix(s.Backup+". A restore is running: see vtopctl restore status", ". ")
	if job.Waiting != "" {
		s.Problems = append(s.Problems, adminapi.Problem{Kind: kind.RestoreWaiting, Subject: "store " + job.Store,
			Message: "the restore waits: " + job.Waiting,
			Hint:    "it continues once that is resolved; vtopctl restore cancel ends it"})
	}
}
