package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const restoreHelp = `Restores a backup into an empty cluster of any size or, with --topic, single topics into a running one. Nothing is
overwritten. The topics appear together, once all their records are on the disks.

It takes the last complete point; with --topic, the last one in which those topics are complete. Its notes say what
other points have in addition, so begin with --dry-run.

A topic that keeps its name gets the offsets of its groups back. Its new records begin after a gap, so that no offset
that a client has seen gets another record.

The nodes read the store with their own credentials and --backup-key-file, so all must see a directory. They
continue after a crash, and without vtopctl. To wait again, repeat the command, or run restore status --wait.

` + restoreExitHelp

const restoreExitHelp = `Exit codes: 0 restored, 1 failed or cancelled, 2 usage error or no response, 3 refused before it began,
130 stopped waiting. After 1 and 3, nothing was created.`

func restoreCommand(o *options) *cobra.Command {
	w := &waiter{options: o}
	req := adminapi.RestoreRequest{JoinSlices: true}
	var config []string
	cmd := &cobra.Command{
		Use: "restore", Short: "Restore a cluster or single topics from a backup", Long: restoreHelp, Args: cobra.NoArgs,
		Example: `  vtopctl restore --from s3://backups/vtop --dry-run
  vtopctl restore --from s3://backups/vtop --at 2026-02-14T08:00:00Z
  vtopctl restore --topic orders --as orders-before --at -1h`,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if req.Config, err = parseSettings(config); err != nil {
				return err
			}
			if err := checkRestoreFlags(cmd, &req); err != nil {
				return err
			}
			req.WithoutGroups = req.WithoutGroups || cmd.Flags().Changed("groups") && !req.Groups
			plan, err := call(o, cmd, adminapi.BeginRestore, req)
			result := restoreResult{RestorePlan: plan, DryRun: req.DryRun}
			if req.As == "" {
				result.NextSteps = applicationSteps
			}
			return followRestore(w, cmd, result, err)
		},
	}
	f := cmd.Flags()
	f.StringVar(&req.From, "from", "", "the store with the backups (default: the nodes' --store)")
	f.Var(input.TextFlag(&req.Cluster), "cluster", "id of the cluster that was backed up, if the store has several")
	f.Var(input.TimeFlag(&req.At), "at", "take the last complete point up to this time, such as -1h (default: now)")
	f.Var(input.TextFlag(&req.Point), "point", "take the point with this name, even if it is partial")
	f.StringSliceVar(&req.Topics, "topic", nil, "restore only these topics, and no users, ACLs, quotas or defaults")
	f.Var(input.TextFlag(&req.As), "as", "with one --topic: its new name")
	f.BoolVar(&req.Groups, "groups", false, "with --as: also restore the groups' offsets, as under the topic's own name")
	f.BoolVar(&req.WithoutGroups, "without-groups", false, "leave out the groups' offsets")
	f.BoolVar(&req.WithoutGap, "without-gap", false, "give new records the next offsets, which clients may have seen")
	f.StringArrayVar(&config, "config", nil, "replace a setting of every restored topic, as NAME=VALUE; may be repeated")
	f.IntVar(&req.Replicas, "replicas", 0, "replication factor of every restored topic (default: as in the backup)")
	f.BoolVar(&req.WithoutPasswords, "without-passwords", false, "leave out the users, if their key is lost")
	f.BoolVar(&req.DryRun, "dry-run", false, "check the point, and show what would be restored")
	w.addFlags(cmd, "return once the restore has begun")
	cmd.AddCommand(restoreStatusCommand(o), showCommand(o, "cancel",
		"End the running restore, and delete what it has copied", adminapi.CancelRestore, drawRestore))
	return cmd
}

// refuseEmpty refuses flags without a value, which are probably unset variables, and would select something else.
func refuseEmpty(cmd *cobra.Command, names ...string) error {
	for _, name := range names {
		if f := cmd.Flag(name); f.Changed && strings.Trim(f.Value.String(), "[]") == "" { // a list has brackets
			return usagef("--%s is empty", name)
		}
	}
	return nil
}

// checkRestoreFlags also makes a directory absolute, because the nodes have other working directories.
func checkRestoreFlags(cmd *cobra.Command, req *adminapi.RestoreRequest) error {
	if err := refuseEmpty(cmd, "topic", "as", "point", "cluster"); err != nil || !cmd.Flags().Changed("from") {
		return err
	}
	at, err := objstore.Parse(req.From)
	if req.From = at.String(); err != nil {
		return usagef("--from: %w", err)
	}
	return nil
}

// restoreResult is the JSON of a command that begins a restore. Restore is set if it has waited for one.
type restoreResult struct {
	*adminapi.RestorePlan
	DryRun  bool              `json:"dry_run"`
	Restore *adminapi.Restore `json:"restore,omitempty"`
	// NextSteps is empty for an undelete and for a new name, which take nothing from an application.
	NextSteps []string `json:"next_steps,omitempty"`
	undelete  bool
}

// applicationSteps reset what applications remember from after the point. The cluster cannot see that state.
var applicationSteps = []string{
	"Kafka Streams: stop all instances, and delete the application's folder in state.dir on each. Unless its internal " +
		"topics and offsets are from this point too, run kafka-streams-application-reset",
	"Flink: start from a savepoint or checkpoint from before the point, or without state",
	"Kafka Connect: restart all workers. Reset offsets that are not from this point, such as a standalone worker's file",
	"other clients: restart them, and move positions that they store outside of vtop back to the point",
}

func drawNextSteps(w io.Writer, steps []string) {
	if len(steps) > 0 {
		fmt.Fprintf(w, "reset the applications that used these topics after the point, or their results can be wrong:\n"+
			"  %s\n", strings.Join(steps, "\n  "))
	}
}

// followRestore prints the answer to a request for a restore, and waits for the restore.
func followRestore(w *waiter, cmd *cobra.Command, result restoreResult, refusal error) error {
	if fleet.HasCode(refusal, adminapi.CodeExists) {
		return &exitError{exitRefused, refusal}
	} else if refusal != nil {
		return notStarted(refusal)
	}
	plan := result.RestorePlan
	if w.output != "json" {
		drawRestorePlan(plain.Writer{Out: cmd.OutOrStdout()}, plan)
	}
	if plan.ID != "" && !w.noWait {
		result.Restore = &adminapi.Restore{ID: plan.ID, State: adminapi.RestoreCopying, Bytes: plan.Bytes}
		if err := awaitRestore(w, cmd, result.Restore); err != nil {
			return err
		}
	}
	if err := w.print(cmd, result, result.drawEnd); err != nil || result.Restore == nil {
		return err
	}
	return restoreFailure(result.Restore)
}

func (r restoreResult) drawEnd(w io.Writer) {
	switch {
	case r.DryRun:
		fmt.Fprintln(w, "dry run: nothing was changed")
	case r.ID == "":
		fmt.Fprintf(w, "topic %s is back\n", r.Topics[0].Name)
	case r.Restore == nil:
		fmt.Fprintln(w, "the restore has begun: see vtopctl restore status")
		drawNextSteps(w, r.NextSteps)
	case r.Restore.State == adminapi.RestoreDone:
		fmt.Fprintln(w, restoreSummary(r.Restore))
		if r.undelete {
			fmt.Fprintf(w, "topic %s is back\n", r.Topics[0].Name)
		}
		if r.Cluster != nil {
			fmt.Fprintln(w, "keep the old backups until vtopctl backup safe-to-delete agrees")
		}
		drawNextSteps(w, r.NextSteps)
	}
}

func drawRestorePlan(w io.Writer, plan *adminapi.RestorePlan) {
	if p := plan.Point; p != nil {
		fmt.Fprintf(w, "point %s of cluster %s, taken %s\n", p.Name, p.ClusterID, pointTime(*p))
		table(w, "TOPIC RANGES REPLICAS OFFSETS SIZE GROUPS", plan.Topics, func(t adminapi.RestoredTopic) row {
			return row{t.Name, t.Ranges, t.Replicas, t.Offsets, display.Size(t.Bytes), t.Groups}
		})
	} else {
		fmt.Fprintln(w, "the topic is still on the nodes' disks, so nothing is downloaded")
	}
	if c := plan.Cluster; c != nil {
		fmt.Fprintf(w, "%s, %s (mode %s), %s, %s\n", display.Counted(int64(c.Users), "user"),
			display.Counted(int64(c.ACLs), "ACL"),
			c.ACLMode, display.Counted(int64(c.Quotas), "quota"), display.Counted(int64(c.Defaults), "cluster default"))
	}
	if slices.ContainsFunc(plan.Topics, func(t adminapi.RestoredTopic) bool { return t.Gap }) {
		fmt.Fprintln(w, "new records begin after a gap in the offsets")
	}
	for _, note := range plan.Notes {
		fmt.Fprintln(w, "note:", plain.Line(note))
	}
}

// awaitRestore updates a restore until it has ended. An empty one becomes the cluster's last.
func awaitRestore(w *waiter, cmd *cobra.Command, r *adminapi.Restore) error {
	id, seen := r.ID, time.Now()
	return awaitLine(w, cmd, r, display.RestoreProgress, "the restore continues: see vtopctl restore status",
		func(ctx context.Context) (*adminapi.Restore, error) {
			now, err := ask(ctx, w.options, fleet.AskTime, adminapi.GetRestore, adminapi.None{})
			switch {
			case err != nil:
				seen = time.Now()
				return nil, err
			case now.ID == id || id == "":
				id, seen = now.ID, time.Now()
				return now, nil
			case time.Since(seen) > lateNode:
				return nil, usagef("another restore has followed this one, so its result is unknown: see vtopctl topic list")
			}
			return r, nil // this node's metadata may be behind
		})
}

func restoreSummary(r *adminapi.Restore) string {
	return fmt.Sprintf("restored %s as of %s in %s", display.Counted(int64(len(r.Topics)), "topic"), pointTime(*r.Point),
		max(r.EndedAt.Sub(r.StartedAt), 0).Round(100*time.Millisecond))
}

func restoreFailure(r *adminapi.Restore) error {
	switch r.State {
	case adminapi.RestoreNone:
		return exitf(exitFailed, "no restore has begun, so nothing was restored: run vtopctl restore")
	case adminapi.RestoreFailed:
		return exitf(exitFailed, "the restore has created nothing: %s", r.Failure)
	}
	return nil
}

func restoreStatusCommand(o *options) *cobra.Command {
	w := &waiter{options: o}
	var wait bool
	cmd := &cobra.Command{
		Use: "status", Short: "Show the running or last restore", Args: cobra.NoArgs,
		Long: "Shows the running or last restore.\n\n" +
			"With --wait, the exit code is that of vtopctl restore, or 1 if none has begun.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			r, err := call(o, cmd, adminapi.GetRestore, adminapi.None{})
			if wait && fleet.RetryElsewhere(err) {
				r, err = new(adminapi.Restore), nil
			}
			if err == nil && wait {
				err = awaitRestore(w, cmd, r)
			}
			if err != nil {
				return notStarted(err)
			}
			if err := o.print(cmd, r, func(w io.Writer) { drawRestore(w, r) }); err != nil || !wait {
				return err
			}
			return restoreFailure(r)
		},
	}
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until the restore has ended")
	w.addFlags(cmd, "")
	return cmd
}

func drawRestore(w io.Writer, r *adminapi.Restore) {
	if r.State == adminapi.RestoreNone {
		fmt.Fprintln(w, "the cluster has had no restore")
		return
	}
	fmt.Fprintf(w, "point %s in %s\nstarted %s\n", r.Point.Name, plain.Line(r.Store), display.Moment(r.StartedAt))
	switch r.State {
	case adminapi.RestoreDone:
		fmt.Fprintln(w, restoreSummary(r))
		fmt.Fprint(w, "unless this was an undelete or had --as, ")
		drawNextSteps(w, applicationSteps)
	case adminapi.RestoreFailed:
		fmt.Fprintln(w, "it has created nothing:", plain.Line(r.Failure))
	case adminapi.RestoreStarting:
		fmt.Fprintln(w, "the topics exist, but", r.Waiting)
	default:
		fmt.Fprintln(w, display.RestoreProgress(r))
	}
}
