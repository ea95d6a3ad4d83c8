package inspect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/kind"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/internal/backup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func (a *Admin) handleBackups(mux *adminapi.Server) {
	adminapi.GetBackups.Handle(mux, whenReady(a, getBackups))
	adminapi.RequestPoint.Handle(mux, withBackups(a, requestPoint))
	adminapi.CheckStore.Handle(mux, withBackups(a, checkStore))
	adminapi.ClaimStore.Handle(mux, withBackups(a, claimStore))
	adminapi.PurgeTopic.Handle(mux, withBackups(a, purgeTopic))
}

// withBackups wraps a handler that needs a store and the feature level of backups, and converts its errors.
func withBackups[Req, Resp any](a *Admin,
	answer func(context.Context, *cluster.Node, Req) (Resp, error)) func(context.Context, Req) (Resp, error) {
	return whenReady(a, func(ctx context.Context, n *cluster.Node, req Req) (out Resp, err error) {
		if err := inside.Of(n).Backups().WhyOff(); err != nil {
			return out, adminapi.Errorf(adminapi.CodeConflict, "%v", err)
		}
		if out, err = answer(ctx, n, req); errors.Is(err, backup.ErrNoPurge) || errors.Is(err, backup.ErrNoClaim) {
			return out, adminapi.Errorf(adminapi.CodeConflict, "%v", err)
		}
		return out, lookup.Refusal(err)
	})
}

func getBackups(_ context.Context, n *cluster.Node, _ adminapi.None) (*adminapi.Backups, error) {
	st, settings := n.State(), inside.Of(n).Backups().Settings
	b, id := st.Backups(), st.Cluster().ID
	out := &adminapi.Backups{
		Store: settings.URL, ClusterID: id.String(), IntervalMS: settings.Interval.Milliseconds(),
		KeepMS:        settings.Keep.Milliseconds(),
		Running:       b.Open.ID != 0 || b.Progress.Running,
		UploadedBytes: b.Progress.Uploaded, WaitingBytes: b.Progress.Waiting,
		Failure: b.Failure, FailedIndex: b.Failed, Stuck: b.Stuck, ExpiredPoints: len(b.Expired),
	}
	if err := inside.Of(n).Backups().WhyOff(); err != nil {
		out.Off = err.Error()
	}
	out.Undelete = inside.Of(n).Backups().WhyNoUndelete() == nil
	for t := range st.HiddenTopics() {
		out.DeletedTopics = append(out.DeletedTopics, t.Name)
	}
	if settings.Key == nil {
		out.UsersWithoutPassword = lookup.Count(st.Access().Users())
	}
	if b.Keeps(b.Last.ID) {
		out.Last = new(archive.Describe(id, b.Last))
	}
	if b.Complete.ID != 0 {
		out.LastComplete = new(archive.Describe(id, b.Complete))
	}
	service := inside.Of(n).Backups()
	out.Points, out.BeforeLosses = service.Describe(backup.HoldsOf(st), b.Points...), service.LastHeld(st)
	out.OtherStores = otherStores(st)
	slices.SortStableFunc(out.Points, func(a, b adminapi.Point) int { return a.Time.Compare(b.Time) })
	return out, nil
}

// otherStores returns the nodes that have answered that they don't see the store.
func otherStores(st *fsm.State) (nodes []adminapi.NodeStoreCheck) {
	for _, v := range st.Backups().Views {
		if n, ok := st.Node(v.Node); ok && n.State != fsm.NodeGone && v.Failure != "" && !v.Silent {
			nodes = append(nodes, adminapi.NodeStoreCheck{Node: string(v.Node), Error: v.Failure})
		}
	}
	return nodes
}

func requestPoint(ctx context.Context, n *cluster.Node, _ adminapi.None) (*adminapi.PointRequested, error) {
	out, err := n.Propose(ctx, &fsm.RequestPoint{})
	return &adminapi.PointRequested{Index: out.Index}, err
}

func checkStore(ctx context.Context, n *cluster.Node, _ adminapi.None) (*adminapi.StoreCheck, error) {
	var nodes []vtop.NodeName
	for node := range n.State().Nodes() {
		if node.State != fsm.NodeGone {
			nodes = append(nodes, node.Name)
		}
	}
	return inside.Of(n).Backups().Check(ctx, nodes), nil
}

func claimStore(ctx context.Context, n *cluster.Node, _ adminapi.None) (*adminapi.StoreClaim, error) {
	return inside.Of(n).Backups().Claim(ctx)
}

type recoverHandler = func(context.Context, adminapi.RecoverRequest) (*adminapi.RecoverPlan, error)

// namingBackup adds to the plan of a recovery the point from which lost records can be restored.
func namingBackup(a *Admin, plan recoverHandler) recoverHandler {
	return whenReady(a,
		func(ctx context.Context, n *cluster.Node, req adminapi.RecoverRequest) (*adminapi.RecoverPlan, error) {
			_, before, _ := lookup.RangeNamed(n.State(), req.RangeRequest) // the plan reports an unknown range
			out, err := plan(ctx, req)
			if err == nil && before != nil {
				addBackup(ctx, inside.Of(n).Backups(), before, out)
			}
			return out, err
		})
}

func addBackup(ctx context.Context, backups *backup.Service, r *fsm.Range, plan *adminapi.RecoverPlan) {
	var err error
	if plan.Backup, err = backups.LastCopy(ctx, r, plan.Applied); err != nil {
		plan.Warnings = append(plan.Warnings, adminapi.Reason{Subject: "store", Hint: "run vtopctl backup verify",
			Message: "a point that may have lost records cannot be read: " + err.Error()})
	}
	addLostInBackup(plan)
}

// addLostInBackup lists the offsets that only the point has. The floor lags, but its records were committed.
func addLostInBackup(plan *adminapi.RecoverPlan) {
	known := plan.KeepEnd
	for _, lost := range plan.Lost {
		known = max(known, lost.To)
	}
	if plan.Backup != nil && plan.Backup.To > known {
		plan.Lost = append(plan.Lost, adminapi.LostOffsets{From: known, To: plan.Backup.To, Promised: true})
		plan.NothingLost = false
	}
}

func purgeTopic(ctx context.Context, n *cluster.Node, req adminapi.TopicRequest) (*adminapi.Purged, error) {
	deleted, err := inside.Of(n).Backups().Purge(ctx, req.Topic)
	return &adminapi.Purged{Objects: deleted.Objects, Bytes: deleted.Bytes}, err
}

// addBackups adds the age of the last complete point to the status, and the problems of the store.
func addBackups(n *cluster.Node, s *adminapi.Status) {
	b, service := n.State().Backups(), inside.Of(n).Backups()
	if off := service.WhyOff(); off != nil {
		if service.Store != nil || b.Last.ID != 0 {
			s.Backup = "No backups: " + off.Error()
		}
		return
	}
	age := max(service.Clock.Now().Sub(time.UnixMilli(b.Complete.At)), 0)
	if s.Backup = "No complete backup yet"; b.Complete.ID != 0 {
		s.Backup = "Last complete backup: " + phrase.Roughly(age) + " ago"
	}
	s.Problems = append(s.Problems, backupProblems(n.State(), service.Settings, min(age, service.OnFor()))...)
}

// backupProblems describes the failures of backups. waited is how long the node has expected a new point.
func backupProblems(st *fsm.State, settings archive.Settings, waited time.Duration) (out []adminapi.Problem) {
	b, unaffected := st.Backups(), "writes and reads are not affected"
	if st.TieredCount() > 0 {
		unaffected = "writes continue, but only the store has the tiered records"
	}
	add := func(kind, message, hint string) {
		out = append(out, adminapi.Problem{Kind: kind, Subject: "store " + settings.URL, Message: message, Hint: hint})
	}
	switch {
	case strings.HasPrefix(b.Failure, backup.Partial):
		add(kind.BackupFailing, "backups fail: "+b.Failure, "make the ranges available; the backup is then repeated")
	case b.Failure != "":
		add(kind.BackupFailing, "backups fail: "+b.Failure, "run vtopctl store check; "+unaffected)
	case waited > 3*settings.Interval+30*time.Second:
		add(kind.BackupFailing, "no backup was completed for "+phrase.Roughly(waited),
			"the store may be too slow: see vtopctl store status and vtopctl store check")
	}
	if others := otherStores(st); len(others) > 0 && b.Failure == "" {
		add(kind.BackupFailing, fmt.Sprintf("%s cannot find the last backup, such as %s: %s",
			phrase.Counted(len(others), "node"), others[0].Node, others[0].Error),
			"give all nodes the same --store, and run vtopctl backup now; until then, their records stay on the disks")
	}
	if b.Stuck != "" {
		add(kind.BackupsKept, "expired backups are not deleted: "+b.Stuck, "resolve that soon, or the store keeps growing")
	}
	return out
}

func (c *Collector) collectBackups(state *fsm.State, out scrape) {
	b := state.Backups()
	out.gauge("backup_enabled", lookup.Truth(inside.Of(c.node).Backups().Store != nil), "1 if this node has a store for backups.")
	out.gauge("backup_last_point_timestamp_seconds", float64(b.Complete.At)/1000,
		"Time of the last complete backup, or 0 before the first.")
	out.gauge("backup_failing", lookup.Truth(b.Failure != ""), "1 if the last attempt to take a backup failed or was partial.")
	out.gauge("backup_deletion_stuck", lookup.Truth(b.Stuck != ""), "1 if expired backups are not deleted.")
	out.gauge("backup_waiting_bytes", float64(b.Progress.Waiting),
		"Bytes of sealed segments that the running backup has yet to upload.")
}
