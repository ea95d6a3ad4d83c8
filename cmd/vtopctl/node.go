package main

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/transport/adminapi"
)

func drawReasons(w io.Writer, title string, reasons []adminapi.Reason) {
	if len(reasons) > 0 {
		fmt.Fprintln(w, title)
	}
	for _, r := range reasons {
		fmt.Fprintf(w, "  %s: %s\n", r.Subject, r.Message)
		if r.Hint != "" {
			fmt.Fprintf(w, "    %s\n", r.Hint)
		}
	}
}

func nodeDrainCommand(o *options) *cobra.Command {
	var req adminapi.DrainRequest
	var noWait bool
	var patience time.Duration
	cmd := &cobra.Command{
		Use:   "drain NODE",
		Short: "Move all leases and replicas off a node",
		Long: `Marks a node as draining. Its leases move to other voters immediately. Each replica is rebuilt on another node, and is
removed only when the new replica votes, so no range ever has fewer copies. The drain continues if the node restarts or
you interrupt this command. When the node is empty, you can stop and remove it. --cancel makes it active again.

To stop a node temporarily, don't drain it: check node safe-to-stop, then stop it.

Exit codes: 0 the node is empty (with --no-wait: marked), 1 no other node can take a replica, 2 usage error or no
response, 3 refused.`,
		Example: "  vtopctl node drain n2\n  vtopctl node drain n2 --dry-run",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			req.Node = args[0]
			d, err := ask(cmd.Context(), o, askLong, adminapi.DrainNode, req)
			if err != nil {
				return notStarted(err)
			}
			if !req.Cancel && !req.DryRun && !noWait {
				if d, err = o.awaitDrain(cmd, d, patience); err != nil {
					return err
				}
			}
			err = o.print(cmd, d, func(w io.Writer) { drawDrain(w, d) })
			if !req.Cancel && !noWait {
				err = errors.Join(err, drainVerdict(d))
			}
			return err
		},
	}
	cmd.Flags().BoolVar(&req.Cancel, "cancel", false, "make the node active again; this does not undo completed moves")
	cmd.Flags().BoolVar(&req.DryRun, "dry-run", false, "show what would move, and change nothing")
	cmd.Flags().BoolVar(&noWait, "no-wait", false, "mark the node and return")
	patienceFlag(cmd, &patience)
	return cmd
}

// awaitDrain waits until the node is empty, or all its remaining replicas are stuck.
func (o *options) awaitDrain(cmd *cobra.Command, d *adminapi.DrainResult,
	patience time.Duration) (*adminapi.DrainResult, error) {
	stays := fmt.Sprintf("node %s stays draining: `vtopctl node drain %[1]s` waits again, `--cancel` ends it", d.Node)
	return poll(o, cmd, patience, stays, d, drainLine, func() (*adminapi.DrainResult, error) {
		return ask(cmd.Context(), o, askTime, adminapi.GetDrain, adminapi.NodeRequest{Node: d.Node})
	})
}

// drainVerdict returns an error if a replica can't be moved to any node.
func drainVerdict(d *adminapi.DrainResult) error {
	if d.Done || len(d.Stuck) == 0 {
		return nil
	}
	return exitf(exitFailed, "%d replicas of %s have nowhere to go", len(d.Stuck), d.Node)
}

// awaitEmpty waits until a replaced node is empty.
func (o *options) awaitEmpty(cmd *cobra.Command, node string, patience time.Duration) error {
	d, err := ask(cmd.Context(), o, askTime, adminapi.GetDrain, adminapi.NodeRequest{Node: node})
	if err == nil {
		d, err = o.awaitDrain(cmd, d, patience)
	}
	if err != nil {
		return err
	}
	return drainVerdict(d)
}

func drainLine(d *adminapi.DrainResult) string {
	if d.Done || len(d.Repairs) == 0 && max(d.LeasesLeft, d.ReplicasLeft) <= len(d.Stuck) {
		return ""
	}
	line := fmt.Sprintf("%s: %d leases and %d replicas left, %d repairs under way", d.Node, d.LeasesLeft, d.ReplicasLeft,
		len(d.Repairs))
	if len(d.Stuck) > 0 {
		line += fmt.Sprintf(", %d stuck (%s: %s)", len(d.Stuck), d.Stuck[0].Subject, d.Stuck[0].Message)
	}
	return line
}

func drawDrain(w io.Writer, d *adminapi.DrainResult) {
	if d.Done {
		fmt.Fprintf(w, "%s is %s and empty: it may be stopped, and then removed with vtopctl node remove %s\n", d.Node,
			d.State, d.Node)
		return
	}
	fmt.Fprintf(w, "%s is %s: %d leases and %d replicas left, %d repairs under way\n", d.Node, d.State, d.LeasesLeft,
		d.ReplicasLeft, len(d.Repairs))
	if d.State == "draining" {
		drawReasons(w, "nowhere to go:", d.Stuck)
	}
}

func nodeRemoveCommand(o *options) *cobra.Command {
	return &cobra.Command{
		Use:   "remove NODE",
		Short: "Remove an empty node from the cluster",
		Long: `Removes a node from the metadata and from Raft. If the node still has leases or replicas, the command lists them and
refuses, so it can never remove the last copy of a record. Drain the node first. If the node is down, wait for healing
or use repair --replace.

Exit codes: 0 removed, 2 usage error or no response, 3 refused.`,
		Example: "  vtopctl node drain n2 && vtopctl node remove n2",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := call(o, cmd, adminapi.RemoveNode, adminapi.NodeRequest{Node: args[0]})
			if err != nil {
				return notStarted(err)
			}
			err = o.print(cmd, r, func(w io.Writer) {
				if r.Removed {
					fmt.Fprintf(w, "%s is removed; you can delete its data directory\n", r.Node)
					return
				}
				drawReasons(w, r.Node+" still has:", r.Left)
			})
			if !r.Removed {
				err = errors.Join(err, exitf(exitRefused,
					"%s was not removed: it has %d leases and replicas; vtopctl node drain %s moves them", r.Node,
					len(r.Left), r.Node))
			}
			return err
		},
	}
}

func nodeReplaceCommand(o *options) *cobra.Command {
	var req adminapi.ReplaceRequest
	var noWait bool
	var patience time.Duration
	cmd := &cobra.Command{
		Use:   "replace OLD NEW",
		Short: "Replace a node with another node, or with a new disk",
		Long: `Rebuilds every replica of OLD on NEW, and waits until OLD is empty. If OLD is running, its replicas are removed after
the new ones vote; if it is down, before. If NEW already has a replica of a range, a third node gets that of OLD.

To admit a node that has restarted with an empty or different disk, pass its name twice. The replicas on the old disk
then count as lost, and are rebuilt.

  vtopctl node replace n2 n4        move the replicas of n2 to n4; then run vtopctl node remove n2
  vtopctl node replace n2 n2        admit the new machine or disk that uses the name n2

If the old disk may have the last copy of some records, the command lists them and requires --accept-data-loss.
The exit codes are the same as for vtopctl repair.`,
		Args: cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			req.Node, req.With = args[0], args[1]
			r, err := ask(cmd.Context(), o, askLong, adminapi.ReplaceNode, req)
			if err != nil {
				return notStarted(err)
			}
			verdict := repairVerdict(r.Repairs, true)
			if !req.DryRun && !noWait && len(r.Repairs) > 0 {
				o.learn(cmd.Context())
				w := watcher{options: o, patience: patience, show: o.progress(cmd)}
				if r.Repairs, err = w.wait(cmd.Context(), r.Repairs); err != nil {
					return err
				}
				verdict = repairVerdict(r.Repairs, false)
			}
			if verdict == nil && !req.DryRun && !noWait && !r.Admitted {
				verdict = o.awaitEmpty(cmd, r.Node, patience)
			}
			return errors.Join(o.print(cmd, r, func(w io.Writer) { drawReplaced(w, r, req.DryRun, noWait) }), verdict)
		},
	}
	cmd.Flags().BoolVar(&req.DryRun, "dry-run", false, "show what would be rebuilt, and change nothing")
	cmd.Flags().BoolVar(&noWait, "no-wait", false, "print the repair IDs and return")
	cmd.Flags().BoolVar(&req.AcceptDataLoss, "accept-data-loss", false,
		"continue even if the old disk may have the last copy of some records")
	patienceFlag(cmd, &patience)
	return cmd
}

func drawReplaced(w io.Writer, r *adminapi.ReplaceResult, dryRun, noWait bool) {
	switch {
	case r.Admitted && dryRun:
		fmt.Fprintf(w, "the waiting node would be admitted as %s\n", r.With)
	case r.Admitted:
		fmt.Fprintf(w, "the waiting node was admitted as %s\n", r.With)
	}
	for _, c := range r.LastCopies {
		fmt.Fprintf(w, "%s lost its last copy, offsets [%d, %d): start %s with its old disk, or with an empty range: see "+
			"vtopctl range recover --help\n", c.Range, c.From, c.To, r.Node)
	}
	switch {
	case len(r.Repairs) == 0 && r.Admitted:
		fmt.Fprintf(w, "no records need to be copied; the leaders will recreate its empty replicas\n")
	case len(r.Repairs) == 0:
		fmt.Fprintf(w, "%s has no replica\n", r.Node)
	case dryRun || noWait:
		drawSubmitted(w, r.Repairs, adminapi.RepairRequest{Destination: r.With})
	default:
		drawEnded(w, r.Repairs)
	}
}

func nodeSafeToStopCommand(o *options) *cobra.Command {
	return &cobra.Command{
		Use:   "safe-to-stop NODE",
		Short: "Check whether a node can be stopped without losing a majority",
		Long: `Checks that, without this node, every range keeps a majority of running, healthy and up-to-date voters, and Raft keeps
its majority. If anything can't be checked, stopping the node counts as not safe.

Exit codes: 0 safe, 1 not safe (all reasons are listed), 2 usage error or no response. For a rolling restart:

  until vtopctl node safe-to-stop n2; do sleep 1; done`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			s, err := call(o, cmd, adminapi.GetSafeToStop, adminapi.NodeRequest{Node: args[0]})
			if err != nil {
				return notStarted(err)
			}
			err = o.print(cmd, s, func(w io.Writer) {
				if s.Safe {
					fmt.Fprintf(w, "%s may be stopped: every range and the metadata keep their majority\n", s.Node)
				}
				drawReasons(w, s.Node+" must not be stopped now:", s.Reasons)
				drawReasons(w, "could not be checked:", s.Unknown)
			})
			if !s.Safe {
				err = errors.Join(err, exitf(exitFailed,
					"not safe to stop %s: %d reasons, %d unknown", s.Node, len(s.Reasons), len(s.Unknown)))
			}
			return err
		},
	}
}
