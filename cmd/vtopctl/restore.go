package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/internal/input"
	"github.com/vtop-log/vtop/internal/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const restoreHelp = `Restores a backup into this cluster, which must have no topics yet. With --topic, it restores one topic into any
cluster. The nodes read the store with their own credentials. No topic appears before all nodes have their records, and
the restore continues if nodes or vtopctl restart.

Exit codes: 0 restored, 1 failed, 2 usage error or no response, 3 refused.`

func restoreCommand(o *options) *cobra.Command {
	var req adminapi.RestoreRequest
	var at string
	w := &waiter{options: o}
	cmd := &cobra.Command{
		Use: "restore", Short: "Restore a cluster or one topic from a backup", Long: restoreHelp, Args: cobra.NoArgs,
		Example: `  vtopctl restore --from s3://backups/vtop --dry-run
  vtopctl restore --topic orders --as orders-before --at 2026-12-24T09:00:00Z`,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if cmd.Flags().Changed("at") {
				if req.At, err = input.Time(at, time.Now()); err != nil {
					return usagef("--at: %w", err)
				}
			}
			plan, err := call(o, cmd, adminapi.StartRestore, req)
			if err != nil {
				return err
			}
			return w.followRestore(cmd, plan)
		},
	}
	f := cmd.Flags()
	f.StringVar(&req.From, "from", "", "the store that has the backup (default: the cluster's own)")
	f.StringVar(&req.Cluster, "cluster", "", "id of the cluster that took the backup, if the store has several")
	f.StringVar(&at, "at", "", "restore the last complete point that is not after this time (default: the last)")
	f.StringVar(&req.Point, "point", "", "restore the point with this name, even if it is partial")
	f.StringVar(&req.Topic, "topic", "", "restore only this topic")
	f.StringVar(&req.As, "as", "", "with --topic: the name that it gets")
	f.BoolVar(&req.Groups, "groups", false, "with --topic: also restore the offsets that groups had committed for it")
	f.BoolVar(&req.DryRun, "dry-run", false, "show what would be restored, and change nothing")
	w.addFlags(cmd, "return once the restore has begun")
	cmd.AddCommand(showCommand(o, "status", "Show the running or last restore", adminapi.GetRestore, drawRestore),
		showCommand(o, "cancel", "Cancel the running restore", adminapi.CancelRestore, drawRestore))
	return cmd
}

func topicUndeleteCommand(o *options) *cobra.Command {
	var req adminapi.UndeleteRequest
	w := &waiter{options: o}
	cmd := &cobra.Command{
		Use: "undelete TOPIC", Short: "Bring back a deleted topic from its last backup", Args: cobra.ExactArgs(1),
		Long: `Brings back a deleted topic with its records, its settings and the offsets of its groups. It needs a cluster that had
a store when the topic was deleted, and works for --backup-keep.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			req.Topic = args[0]
			plan, err := call(o, cmd, adminapi.UndeleteTopic, req)
			if err != nil {
				return err
			}
			return w.followRestore(cmd, plan)
		},
	}
	cmd.Flags().StringVar(&req.As, "as", "", "the name that it gets, if its own is in use again")
	cmd.Flags().BoolVar(&req.DryRun, "dry-run", false, "show what would be restored, and change nothing")
	w.addFlags(cmd, "return once the restore has begun")
	return cmd
}

// followRestore prints the plan, and waits until the restored ranges serve.
func (w *waiter) followRestore(cmd *cobra.Command, plan *adminapi.RestorePlan) error {
	if err := w.print(cmd, plan, func(out io.Writer) { drawRestorePlan(out, plan) }); err != nil || plan.ID == "" ||
		w.noWait {
		return err
	}
	began, r := time.Now(), &adminapi.Restore{ID: plan.ID, State: adminapi.RestoreRunning, Step: "starting"}
	err := awaitLine(w, cmd, r, restoreProgress, "the restore continues: see vtopctl restore status",
		func(ctx context.Context) (*adminapi.Restore, error) {
			now, err := ask(ctx, w.options, askLong, adminapi.GetRestore, adminapi.None{})
			switch {
			case err != nil || now.ID == plan.ID:
				return now, err
			case time.Since(began) < lateNode:
				return r, nil
			}
			return &adminapi.Restore{State: adminapi.RestoreFailed, Failure: "its result is unknown: another one has begun"}, nil
		})
	switch {
	case err != nil:
		return err
	case r.State == adminapi.RestoreFailed:
		return exitf(exitFailed, "the restore failed: %s", r.Failure)
	}
	out, _ := w.progressOut(cmd)
	fmt.Fprintf(out, "restored %s in %s\n", counted(int64(len(plan.Topics)), "topic"),
		time.Since(began).Round(100*time.Millisecond))
	return nil
}

// restoreProgress describes a restore in one line, which is empty once it has failed or all its ranges serve.
func restoreProgress(r *adminapi.Restore) string {
	if r.State == adminapi.RestoreDone && r.Leaderless > 0 {
		return "waiting for leaders"
	} else if r.State != adminapi.RestoreRunning {
		return ""
	}
	var bytes, total int64
	for _, n := range r.Nodes {
		if n.Waiting != "" {
			return fmt.Sprintf("%s: waiting for node %s: %s", r.Step, n.Name, plain.Line(n.Waiting))
		}
		bytes, total = bytes+n.Bytes, total+n.Total
	}
	if bytes == total {
		return r.Step
	}
	return fmt.Sprintf("%s: %d%% of %s on %s", r.Step, 100*bytes/total, size(total), counted(int64(len(r.Nodes)), "node"))
}

func drawRestorePlan(w io.Writer, plan *adminapi.RestorePlan) {
	fmt.Fprintf(w, "point %s of cluster %s\n", plan.Point.Name, plan.Point.ClusterID)
	table(w, "TOPIC RANGES OFFSETS SIZE GROUPS", plan.Topics, func(t adminapi.RestoredTopic) row {
		return row{t.Name, t.Ranges, t.Offsets, size(t.Bytes + t.TieredBytes), t.Groups}
	})
	for _, note := range plan.Notes {
		fmt.Fprint(w, wrapped("note: ", plain.Line(note)))
	}
	if plan.ID == "" {
		fmt.Fprintln(w, "dry run: nothing was changed")
	}
}

func drawRestore(w io.Writer, r *adminapi.Restore) {
	if r.State == adminapi.RestoreNone {
		fmt.Fprintln(w, "this cluster has never had a restore")
		return
	}
	fmt.Fprintf(w, "restore of point %s, begun %s: %s\n", r.Point, moment(r.Began), r.State)
	if r.Failure != "" {
		fmt.Fprint(w, wrapped("", plain.Line(r.Failure)))
	}
	table(w, "NODE COPIED TOTAL WAITING", r.Nodes, func(n adminapi.RestoreNode) row {
		return row{n.Name, size(n.Bytes), size(n.Total), n.Waiting}
	})
}

func deletionWarning(o *options, cmd *cobra.Command, topic string, noBackup bool) string {
	if noBackup {
		return display.DeletionWarning(topic, nil, nil)
	}
	b, err := call(o, cmd, adminapi.GetBackups, adminapi.None{})
	return display.DeletionWarning(topic, b, err)
}
