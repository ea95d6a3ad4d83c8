package inspect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/kind"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/inspect/internal/phrase"
	"github.com/vtop-log/vtop/cluster/internal/backup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/internal/feature"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func (a *Admin) handleBackups(mux *adminapi.Server) {
	adminapi.GetBackups.Handle(mux, whenReady(a, getBackups))
	adminapi.RequestPoint.Handle(mux, withBackups(a, requestPoint))
	adminapi.CheckStore.Handle(mux, withBackups(a, checkStore))
	adminapi.ClaimStore.Handle(mux, withBackups(a, claimStore))
	adminapi.PurgeTopic.Handle(mux, withBackups(a, purgeTopic))
	adminapi.StartRestore.Handle(mux, withBackups(a, startRestore))
	adminapi.GetRestore.Handle(mux, whenReady(a, getRestore))
	adminapi.CancelRestore.Handle(mux, withBackups(a, cancelRestore))
	adminapi.UndeleteTopic.Handle(mux, withBackups(a, undeleteTopic))
	adminapi.DeleteTopicNow.Handle(mux, whenReady(a, deleteTopicNow))
}

// withBackups wraps a handler that needs the feature level of backups, and converts its errors.
func withBackups[Req, Resp any](a *Admin,
	answer func(context.Context, *cluster.Node, Req) (Resp, error)) func(context.Context, Req) (Resp, error) {
	return whenReady(a, func(ctx context.Context, n *cluster.Node, req Req) (out Resp, err error) {
		if err := feature.Require(feature.Backups, n.State().Cluster().Level, "a backup or a restore"); err != nil {
			return out, adminapi.Errorf(adminapi.CodeConflict, "%v", err)
		}
		out, err = answer(ctx, n, req)
		switch {
		case errors.Is(err, backup.ErrRefused), errors.Is(err, backup.ErrNoStore), errors.Is(err, backup.ErrNoPurge):
			return out, adminapi.Errorf(adminapi.CodeConflict, "%v", err)
		case archive.Lost(err):
			return out, adminapi.Errorf(adminapi.CodeNotFound, "%v", err).
				WithHint("vtopctl backup verify names the points that are broken; choose another with --point")
		}
		return out, lookup.Refusal(err)
	})
}

func describePoint(cluster vtop.ClusterID, p fsm.Point) adminapi.Point {
	return adminapi.Point{Name: archive.KeyOf(cluster, p).Name(), ClusterID: cluster.String(), Time: time.UnixMilli(p.At),
		Topics: p.Topics, Bytes: p.Bytes, StaleRanges: p.Stale, Deleted: p.Deleted}
}

func getBackups(_ context.Context, n *cluster.Node, _ adminapi.None) (*adminapi.Backups, error) {
	st, settings := n.State(), n.Backups().Settings
	b := st.Backups()
	out := &adminapi.Backups{
		Store: settings.URL, ClusterID: st.Cluster().ID.String(), IntervalMS: settings.Interval.Milliseconds(),
		KeepMS: settings.Keep.Milliseconds(), Points: []adminapi.Point{}, Running: b.Open.ID != 0, Finished: b.Last.Index,
		Failure: b.Failure, Failed: b.Failed, Stuck: b.Stuck, Enabled: n.TakesBackups(),
	}
	for _, p := range b.Points {
		out.Points = append(out.Points, describePoint(st.Cluster().ID, p))
	}
	slices.SortStableFunc(out.Points, func(a, b adminapi.Point) int { return a.Time.Compare(b.Time) })
	if r := st.Restore(); r.Step == fsm.RestoreOwning {
		out.Borrowed = &adminapi.Borrowed{From: r.Key, Bytes: r.Tier.Bytes, Total: r.Tier.Total, Waiting: r.Tier.Waiting}
	}
	for rg := range st.Ranges() {
		out.TieredSegments, out.TieredBytes = out.TieredSegments+int(rg.Tier.Segments), out.TieredBytes+rg.Tier.Bytes
	}
	for _, id := range b.Deleting {
		t, _ := st.Topic(id)
		out.Deleting = append(out.Deleting, t.Name)
	}
	return out, nil
}

func requestPoint(ctx context.Context, n *cluster.Node, _ adminapi.None) (*adminapi.PointRequested, error) {
	if !n.TakesBackups() {
		return nil, backup.ErrNoStore
	}
	out, err := n.Propose(ctx, &fsm.RequestPoint{})
	return &adminapi.PointRequested{Index: out.Index}, err
}

func checkStore(ctx context.Context, n *cluster.Node, _ adminapi.None) (out []adminapi.StoreCheck, _ error) {
	ctx, cancel := context.WithTimeout(ctx, 45*time.Second)
	defer cancel()
	var nodes []vtop.NodeName
	for node := range n.State().Nodes() {
		if node.State != fsm.NodeGone {
			nodes = append(nodes, node.Name)
		}
	}
	errs, err := n.Backups().Check(ctx, nodes)
	for i, failed := range errs {
		if out = append(out, adminapi.StoreCheck{Node: string(nodes[i])}); failed != nil {
			out[i].Error = failed.Error()
		}
	}
	return out, err
}

func claimStore(ctx context.Context, n *cluster.Node, _ adminapi.None) (*adminapi.StoreClaim, error) {
	points, err := n.Backups().Claim(ctx)
	return &adminapi.StoreClaim{Points: points}, err
}

func purgeTopic(ctx context.Context, n *cluster.Node, req adminapi.TopicRequest) (*adminapi.Purged, error) {
	objects, bytes, err := n.Backups().Purge(ctx, req.Topic)
	return &adminapi.Purged{Objects: objects, Bytes: bytes}, err
}

func deleteTopicNow(ctx context.Context, n *cluster.Node, req adminapi.TopicRequest) (none adminapi.None, _ error) {
	t, err := lookup.TopicNamed(n.State(), req.Topic)
	if err != nil {
		return none, err
	}
	return none, lookup.Refusal(n.DeleteTopicNow(ctx, t.ID))
}

// backupNote says in one line how old the last complete point is. It is empty without a store.
func backupNote(n *cluster.Node) string {
	if !n.TakesBackups() {
		return ""
	}
	if p, ok := n.State().Backups().LastComplete(); ok {
		return fmt.Sprintf("last complete backup: %s ago", phrase.Roughly(max(time.Since(time.UnixMilli(p.At)), 0)))
	}
	return "no complete backup yet"
}

// backupProblems are reported by the Raft leader, which takes the points.
func backupProblems(n *cluster.Node, st *fsm.State) (out []adminapi.Problem) {
	b := st.Backups()
	if !n.Meta().IsLeader() {
		return nil
	}
	failing := func(message, hint string) {
		out = append(out, adminapi.Problem{Kind: kind.BackupFailing, Subject: "backup", Message: message, Hint: hint})
	}
	age := time.Since(time.UnixMilli(b.Last.At))
	switch {
	case !n.TakesBackups() && len(b.Deleting) == 0:
	case b.Failure != "":
		failing("backups fail: "+b.Failure, "run vtopctl store check; writes and reads are not affected")
	case b.Last.Stale > 0:
		failing(fmt.Sprintf("the last backup is partial: %d of its ranges could not be read", b.Last.Stale),
			"make the ranges available; the log of this node names them")
	case b.Last.ID != 0 && age > 3*n.Backups().Interval+time.Minute:
		failing("the last backup began "+phrase.Roughly(age)+" ago", "check whether the store is slower than the producers")
	}
	if len(out) > 0 && len(b.Deleting) > 0 {
		t, _ := st.Topic(b.Deleting[0])
		out[0].Hint += fmt.Sprintf("; but topic %s takes no records, and is deleted after the next backup", t.Name)
	}
	if b.Stuck != "" && n.TakesBackups() {
		out = append(out, adminapi.Problem{Kind: kind.BackupsKept, Subject: "store",
			Message: "expired backups are not deleted: " + b.Stuck, Hint: "the store grows until this is resolved"})
	}
	return out
}

func (c *Collector) collectBackups(state *fsm.State, out scrape) {
	b := state.Backups()
	last, _ := b.LastComplete()
	out.gauge("backup_enabled", lookup.Truth(c.node.TakesBackups()), "1 if this node has a store and may use it.")
	out.gauge("backup_last_point_timestamp_seconds", float64(last.At)/1000,
		"Time of the last complete backup, or 0 before the first.")
	out.gauge("backup_failing", lookup.Truth(b.Failure != "" || b.Last.Stale > 0),
		"1 if the last attempt to take a backup failed or was partial.")
	c.collectTiers(state, out)
}
