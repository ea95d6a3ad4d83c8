package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func nodeCommand(o *options) *cobra.Command {
	return parentCommand("node", "List, drain, replace and remove nodes, and check whether one can be stopped",
		showCommand(o, "list", "List the nodes", adminapi.ListNodes, drawNodes), nodeDrainCommand(o),
		nodeRemoveCommand(o), nodeReplaceCommand(o), nodeSafeToStopCommand(o), nodeHashCommand(o))
}

func drawNodes(w io.Writer, nodes []adminapi.Node) {
	drawNodeStates(w, nodes)
	fmt.Fprintln(w)
	table(w, "NAME KAFKA PEER ADMIN", nodes, func(n adminapi.Node) row {
		return row{n.Name, n.KafkaAddr, n.PeerAddr, n.AdminAddr}
	})
}

func drawNodeStates(w io.Writer, nodes []adminapi.Node) {
	table(w, "NAME ID STATE ALIVE INCARNATION RAFT LEASES REPLICAS SLOTS RACK DISK", nodes,
		func(n adminapi.Node) row {
			alive := "no"
			switch {
			case n.Alive:
				alive = "yes"
			case n.Starting:
				alive = "starting"
			case n.Condition != "" && n.Condition != adminapi.NodeDown:
				alive = n.Condition
			}
			return row{n.Name, n.ID, n.State, alive, n.Incarnation, n.RaftRole, n.Leases, n.Replicas, n.CoordinatorSlots,
				n.Rack, n.DiskState}
		})
}

func nodeDrainCommand(o *options) *cobra.Command {
	var req adminapi.DrainRequest
	w := &waiter{options: o}
	cmd := &cobra.Command{
		Use:   "drain NODE",
		Short: "Move all leases and replicas off a node",
		Long: `Marks a node as draining. Its leases move to other voters immediately. Each replica is rebuilt on another node, and is
removed only when the new replica votes, so no range ever has fewer copies. The drain continues if the node restarts or
you interrupt this command. The empty node then gives up its Raft vote, unless fewer than three voters would remain.
When the command has succeeded, you can stop and remove the node. --cancel makes it active again.

Repairs that add or move a replica to the node are cancelled. The drain waits for those that replace a missing copy, and
for a restore that writes to the node.

To stop a node temporarily, don't drain it: check node safe-to-stop, then stop it.

Exit codes: 0 the node may be stopped (with --no-wait: it is marked), 1 no other node can take a replica, or a vote that
Raft needs, 2 usage error or no response, 3 refused.`,
		Example: "  vtopctl node drain n2\n  vtopctl node drain n2 --dry-run",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			req.Node = args[0]
			d, err := ask(cmd.Context(), o, fleet.AskLong, adminapi.DrainNode, req)
			if err != nil {
				return notStarted(err)
			}
			if !req.Cancel && !req.DryRun && !w.noWait {
				if err := w.awaitDrain(cmd, d); err != nil {
					return err
				}
			}
			err = o.print(cmd, d, func(out io.Writer) { drawDrain(out, d) })
			if !req.Cancel && !w.noWait {
				err = errors.Join(err, drainVerdict(d))
			}
			return err
		},
	}
	cmd.Flags().BoolVar(&req.Cancel, "cancel", false, "make the node active again; this does not undo completed moves")
	cmd.Flags().BoolVar(&req.DryRun, "dry-run", false, "show what would move, and change nothing")
	w.addFlags(cmd, "mark the node and return")
	return cmd
}

// awaitDrain updates d until the drain is done, or all that remains is stuck.
func (w *waiter) awaitDrain(cmd *cobra.Command, d *adminapi.DrainResult) error {
	stays := fmt.Sprintf("node %s stays draining: `vtopctl node drain %[1]s` waits again, `--cancel` ends it", d.Node)
	return awaitLine(w, cmd, d, drainLine, stays, func(ctx context.Context) (*adminapi.DrainResult, error) {
		return ask(ctx, w.options, fleet.AskTime, adminapi.GetDrain, adminapi.NodeRequest{Node: d.Node})
	})
}

// drainVerdict returns an error if a replica, or a Raft vote that is needed, can't be moved to any node.
func drainVerdict(d *adminapi.DrainResult) error {
	if d.Done || len(d.Stuck) == 0 {
		return nil
	}
	if d.RaftVote != "" {
		return exitf(exitFailed, "%s must keep running, because Raft needs its vote", d.Node)
	}
	var stays string
	if d.State == "draining" { // a dry run leaves the node active
		stays = fmt.Sprintf("; it takes no leases until you run vtopctl node drain %s --cancel", d.Node)
	}
	return exitf(exitFailed, "%s of %s %s nowhere to go%s", phrase.Counted(len(d.Stuck), "replica"), d.Node,
		phrase.Plural(len(d.Stuck), "has", "have"), stays)
}

// awaitEmpty waits until a replaced node is empty.
func (w *waiter) awaitEmpty(cmd *cobra.Command, node string) error {
	d, err := ask(cmd.Context(), w.options, fleet.AskTime, adminapi.GetDrain, adminapi.NodeRequest{Node: node})
	if err != nil {
		return err
	}
	if err := w.awaitDrain(cmd, d); err != nil {
		return err
	}
	return drainVerdict(d)
}

func drainLine(d *adminapi.DrainResult) string {
	if d.RaftVote == "moving" {
		return d.Node + ": no replicas left, waiting for its Raft vote to move"
	}
	if d.Done || len(d.Repairs) == 0 && max(d.LeasesLeft, d.ReplicasLeft) <= len(d.Stuck) {
		return ""
	}
	line := fmt.Sprintf("%s: %s and %s left, %s under way", d.Node, phrase.Counted(d.LeasesLeft, "lease"),
		phrase.Counted(d.ReplicasLeft, "replica"), phrase.Counted(len(d.Repairs), "repair"))
	if len(d.Stuck) > 0 {
		line += fmt.Sprintf(", %d stuck (%s: %s)", len(d.Stuck), d.Stuck[0].Subject, d.Stuck[0].Message)
	}
	return line
}

func drawDrain(w io.Writer, d *adminapi.DrainResult) {
	if d.Done {
		fmt.Fprintf(w, "%s is %s and empty: it may be stopped, and then removed with vtopctl node remove %s\n", d.Node,
			d.State, d.Node)
		if d.RaftVote != "" {
			fmt.Fprintf(w, "%s is still a Raft voter, because its vote cannot move now. Without it, one more "+
				"failure may stop all writes\n", d.Node)
		}
		return
	}
	if d.RaftVote != "" {
		fmt.Fprintf(w, "%s is %s and empty, but still a Raft voter: don't stop it yet\n", d.Node, d.State)
	} else {
		fmt.Fprintf(w, "%s is %s: %s and %s left, %s under way\n", d.Node, d.State, phrase.Counted(d.LeasesLeft, "lease"),
			phrase.Counted(d.ReplicasLeft, "replica"), phrase.Counted(len(d.Repairs), "repair"))
	}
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
			req := adminapi.NodeRequest{Node: args[0]}
			return notStarted(showAndCheck(o, cmd, adminapi.RemoveNode, req, drawRemoval, removalVerdict))
		},
	}
}

func drawRemoval(w io.Writer, r *adminapi.RemoveResult) {
	if r.Removed {
		fmt.Fprintf(w, "%s is removed; you can delete its data directory\n", r.Node)
	}
	drawReasons(w, r.Node+" still has:", r.Left)
}

func removalVerdict(r *adminapi.RemoveResult) error {
	if r.Removed {
		return nil
	}
	return exitf(exitRefused, "%s was not removed: it has %s; vtopctl node drain %s moves %s", r.Node,
		phrase.CountedAs(len(r.Left), "lease or replica", "leases and replicas"), r.Node,
		phrase.Plural(len(r.Left), "it", "them"))
}

func nodeReplaceCommand(o *options) *cobra.Command {
	var req adminapi.ReplaceRequest
	w := &waiter{options: o}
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
			r, err := ask(cmd.Context(), o, fleet.AskLong, adminapi.ReplaceNode, req)
			if err != nil {
				return notStarted(err)
			}
			waits := !req.DryRun && !w.noWait
			if waits && len(r.Repairs) > 0 {
				if r.Admitted {
					fmt.Fprintf(cmd.ErrOrStderr(), "note: the new disk of %s is admitted. The node counts as not alive until it "+
						"has joined, which takes a few seconds\n", r.With)
				}
				if err := w.awaitRepairs(cmd, r.Repairs); err != nil {
					return err
				}
			}
			verdict := repairVerdict(r.Repairs, !waits)
			if verdict == nil && waits && !r.Admitted {
				verdict = w.awaitEmpty(cmd, r.Node)
			}
			return errors.Join(o.print(cmd, r, func(out io.Writer) { drawReplaced(out, r, req.DryRun, w.noWait) }), verdict)
		},
	}
	cmd.Flags().BoolVar(&req.DryRun, "dry-run", false, "show what would be rebuilt, and change nothing")
	cmd.Flags().BoolVar(&req.AcceptDataLoss, "accept-data-loss", false,
		"continue even if the old disk may have the last copy of some records")
	w.addFlags(cmd, "print the repair IDs and return")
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
		drawSubmitted(w, r.Repairs, r.With)
	default:
		drawEnded(w, r.Repairs)
	}
}

func nodeHashCommand(o *options) *cobra.Command {
	return &cobra.Command{
		Use:     "hash",
		Aliases: []string{"hashkv"},
		Short:   "Compare the metadata that the nodes have applied",
		Long: `Compares the hashes of all nodes' metadata at the same Raft index. It changes nothing and does not block writes.
A node is reported as unknown if it does not respond or can't reach that index. Different versions of vtopd may hash
differently, so a mismatch between them does not count as a difference. To verify records, use vtopctl scrub.

Exit codes: 0 all are the same, 1 some are unknown and none differs, 2 usage error or no response, 3 some differ.`,
		Example: "  vtopctl node hash\n  vtopctl node hash -o json",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return showAndCheck(o, cmd, adminapi.CompareStates, adminapi.None{}, drawHashes, hashVerdict)
		},
	}
}

func hashVerdict(h *adminapi.StateHashes) error {
	switch h.Verdict {
	case adminapi.StateSame:
		return nil
	case adminapi.StateDiffers:
		return exitf(exitRefused, "the metadata of the nodes differs at index %d: keep the raft directories of all of "+
			"them, and report it", h.Index)
	}
	return exitf(exitFailed, "not all nodes could be compared")
}

func drawHashes(w io.Writer, h *adminapi.StateHashes) {
	table(w, "NODE VERDICT INDEX HASH VERSION REASON", h.Nodes, func(n adminapi.StateHash) row {
		return row{n.Node, n.Verdict, n.Index, n.Hash, n.Version, n.Reason}
	})
}
