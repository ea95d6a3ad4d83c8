package inspect

import (
	"context"
	"errors"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/internal/backup"
	"github.com/vtop-log/vtop/cluster/internal/restore"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func (a *Admin) handleBackups(mux *adminapi.Server) {
	adminapi.GetBackups.Handle(mux, whenReady(a, a.getBackups))
	adminapi.RequestPoint.Handle(mux, withBackups(a, requestPoint))
	adminapi.CheckStore.Handle(mux, withBackups(a, checkStore))
	adminapi.ClaimStore.Handle(mux, withBackups(a, claimStore))
	adminapi.PurgeTopic.Handle(mux, withBackups(a, purgeTopic))
}

// withBackups wraps a handler that needs a store and the feature level of backups, and converts its errors.
func withBackups[Req, Resp any](a *Admin,
	answer func(context.Context, *cluster.Node, Req) (Resp, error)) func(context.Context, Req) (Resp, error) {
	return whenReady(a, func(ctx context.Context, n *cluster.Node, req Req) (out Resp, err error) {
		if err := n.Backups.WhyOff(); err != nil {
			return out, adminapi.Errorf(adminapi.CodeConflict, "%v", err)
		}
		if out, err = answer(ctx, n, req); errors.Is(err, backup.ErrNoPurge) || errors.Is(err, backup.ErrNoClaim) {
			return out, adminapi.Errorf(adminapi.CodeConflict, "%v", err)
		}
		return out, lookup.Refusal(err)
	})
}

func (a *Admin) getBackups(ctx context.Context, n *cluster.Node, _ adminapi.None) (*adminapi.Backups, error) {
	b := n.Backups.Overview()
	a.markPoints(ctx, n, b)
	return b, nil
}

func requestPoint(ctx context.Context, n *cluster.Node, _ adminapi.None) (*adminapi.PointRequested, error) {
	out, err := n.Propose(ctx, &fsm.RequestPoint{})
	return &adminapi.PointRequested{Index: out.Index}, err
}

func checkStore(ctx context.Context, n *cluster.Node, _ adminapi.None) (*adminapi.StoreCheck, error) {
	return n.Backups.Check(ctx, lookup.Members(n.State())), nil
}

func claimStore(ctx context.Context, n *cluster.Node, _ adminapi.None) (*adminapi.StoreClaim, error) {
	return n.Backups.Claim(ctx)
}

type recoverHandler = func(context.Context, adminapi.RecoverRequest) (*adminapi.RecoverPlan, error)

// namingBackup adds to the plan of a recovery the point from which lost records can be restored.
func namingBackup(a *Admin, plan recoverHandler) recoverHandler {
	return whenReady(a,
		func(ctx context.Context, n *cluster.Node, req adminapi.RecoverRequest) (*adminapi.RecoverPlan, error) {
			_, before, _ := lookup.RangeNamed(n.State(), req.RangeRequest) // the plan reports an unknown range
			out, err := plan(ctx, req)
			if err == nil && before != nil {
				n.Backups.AddToRecovery(ctx, before, out)
			}
			return out, err
		})
}

func purgeTopic(ctx context.Context, n *cluster.Node, req adminapi.TopicRequest) (*adminapi.Purged, error) {
	deleted, err := n.Backups.Purge(ctx, req.Topic)
	return &adminapi.Purged{Objects: deleted.Objects, Bytes: deleted.Bytes}, err
}

func (c *Collector) collectBackups(state *fsm.State, out scrape) {
	b := state.Backups()
	out.gauge("backup_enabled", lookup.Truth(c.node.Backups.Store != nil),
		"1 if this node has a store for backups.")
	out.gauge("backup_last_point_timestamp_seconds", float64(b.Complete.At)/1000,
		"Time of the last complete backup, or 0 before the first.")
	out.gauge("backup_failing", lookup.Truth(b.Failure != ""), "1 if the last attempt to take a backup failed or was partial.")
	out.gauge("backup_deletion_stuck", lookup.Truth(b.Stuck != ""), "1 if expired backups are not deleted.")
	out.gauge("backup_waiting_bytes", float64(b.Progress.Waiting),
		"Bytes of sealed segments that the running backup has yet to upload.")
}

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
	plan, err := n.Restores.Begin(ctx, req)
	return plan, restoreError(err)
}

func cancelRestore(ctx context.Context, n *cluster.Node, _ adminapi.None) (*adminapi.Restore, error) {
	err := n.Restores.Cancel(ctx)
	return restore.Describe(n.State()), restoreError(err)
}

func undeleteTopic(ctx context.Context, n *cluster.Node, req adminapi.UndeleteRequest) (*adminapi.RestorePlan, error) {
	plan, err := n.Restores.Undelete(ctx, req)
	return plan, restoreError(err)
}

func restoreError(err error) error {
	if errors.Is(err, restore.ErrRefused) {
		return adminapi.Errorf(adminapi.CodeConflict, "%v", err)
	}
	return lookup.Refusal(err)
}
