package inspect

import (
	"context"
	"fmt"
	"path"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/internal/backup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func startRestore(ctx context.Context, n *cluster.Node, req adminapi.RestoreRequest) (*adminapi.RestorePlan, error) {
	r := backup.Request{From: req.From, Point: req.Point, At: req.At, Topic: req.Topic, As: req.As, Groups: req.Groups}
	if req.Cluster != "" {
		var err error
		if r.Cluster, err = vtop.ParseUUID(req.Cluster); err != nil {
			return nil, adminapi.Errorf(adminapi.CodeInvalid, "cluster id: %v", err)
		}
	}
	return restore(ctx, n, r, req.DryRun)
}

func undeleteTopic(ctx context.Context, n *cluster.Node, req adminapi.UndeleteRequest) (*adminapi.RestorePlan, error) {
	if !n.TakesBackups() {
		return nil, backup.ErrNoStore
	}
	return restore(ctx, n, backup.Request{Topic: req.Topic, As: req.As, Groups: true, Undelete: true}, req.DryRun)
}

func restore(ctx context.Context, n *cluster.Node, req backup.Request, dryRun bool) (*adminapi.RestorePlan, error) {
	plan, err := n.Backups().Plan(ctx, req)
	if err != nil {
		return nil, err
	}
	out := &adminapi.RestorePlan{Point: describePoint(plan.Point.Cluster, plan.Point.Point), Notes: plan.Notes,
		Topics: []adminapi.RestoredTopic{}}
	for i, t := range plan.Point.Contents {
		topic, groups := adminapi.RestoredTopic{Name: plan.Names[i], Ranges: len(t.Ranges)}, map[string]bool{}
		for _, r := range t.Ranges {
			topic.Offsets, topic.Bytes = topic.Offsets+int64(r.End()-r.Start()), topic.Bytes+r.Bytes()
			topic.TieredBytes += r.TieredBytes()
			for _, o := range r.Offsets {
				groups[o.Group] = true
			}
		}
		if plan.Command.Restore.Groups {
			topic.Groups = len(groups)
		}
		out.Topics = append(out.Topics, topic)
	}
	if dryRun {
		return out, nil
	}
	out.ID = restoreID(plan.Command.Restore)
	err = n.Backups().Begin(ctx, plan)
	out.Notes = plan.Notes
	return out, err
}

func restoreID(r fsm.Restore) string { return fmt.Sprintf("%016x", r.ID) }

func getRestore(_ context.Context, n *cluster.Node, _ adminapi.None) (*adminapi.Restore, error) {
	st := n.State()
	r := st.Restore()
	if r.ID == 0 {
		return &adminapi.Restore{State: adminapi.RestoreNone}, nil
	}
	out := &adminapi.Restore{ID: restoreID(r), State: adminapi.RestoreDone, Step: r.Step.String(), Point: path.Base(r.Key),
		Began: time.UnixMilli(r.At), Failure: r.Failure}
	if r.Running() && r.Step != fsm.RestoreOwning { // the topics serve during that step
		out.State = adminapi.RestoreRunning
	} else if r.Failure != "" {
		out.State = adminapi.RestoreFailed
	}
	for _, node := range r.Nodes {
		if out.State == adminapi.RestoreRunning && node.Done < r.Step && !n.Alive(node.Name) {
			node.Waiting = "the node is down"
		}
		out.Nodes = append(out.Nodes, adminapi.RestoreNode{Name: string(node.Name), Bytes: node.Bytes, Total: node.Total,
			Waiting: node.Waiting})
	}
	for _, t := range r.Topics {
		for rg := range st.RangesOfTopic(t.ID) {
			if !rg.Started {
				out.Leaderless++
			}
		}
	}
	return out, nil
}

func cancelRestore(ctx context.Context, n *cluster.Node, _ adminapi.None) (*adminapi.Restore, error) {
	r := n.State().Restore()
	if !r.Running() {
		return nil, adminapi.Errorf(adminapi.CodeConflict, "no restore is running")
	}
	cancel := &fsm.UpdateRestore{ID: r.ID, Failure: "an operator cancelled it", Cancel: true}
	if _, err := n.Propose(ctx, cancel); err != nil {
		return nil, err
	}
	return getRestore(ctx, n, adminapi.None{})
}
