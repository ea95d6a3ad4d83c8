package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// upgradeAskTimeout limits the wait for one node, which itself waits for those that don't answer.
const upgradeAskTimeout = 5 * time.Second

func upgradeCommand(o *options) *cobra.Command {
	cmd := parentCommand("upgrade", "Show the progress of an upgrade, or finalize it",
		upgradeStatusCommand(o), finalizeCommand(o))
	cmd.Long = `To upgrade a cluster, restart its nodes one by one with the new vtopd, and then finalize. For each node:

  vtopd upgrade-check --data-dir DIR   with the new vtopd, while the old one runs
  vtopctl node safe-to-stop NODE
  stop vtopd, replace it, and start it again

Until you finalize, the cluster writes only what the old version reads, and any node can go back by the same steps.
Release 0.1 is different: all nodes must stop first, and there is no way back.`
	return cmd
}

func upgradeStatusCommand(o *options) *cobra.Command {
	return &cobra.Command{
		Use: "status", Short: "Show each node's version, the cluster's feature level and the next step", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			u, err := call(o, cmd, adminapi.GetUpgrade, adminapi.None{})
			if fleet.HasCode(err, adminapi.CodeNotFound) {
				u, err = upgradeThroughOldNode(o, cmd)
			}
			if err != nil {
				return err
			}
			return o.print(cmd, u, func(w io.Writer) { drawUpgrade(w, u) })
		},
	}
}

// upgradeThroughOldNode asks an upgraded node, because the endpoint runs a build of level 1, which lacks the call.
// Without such a node, it describes the upgrade from the status.
func upgradeThroughOldNode(o *options, cmd *cobra.Command) (*adminapi.Upgrade, error) {
	s, err := once(o, cmd, adminapi.GetStatus, adminapi.None{})
	if err != nil {
		return nil, err
	}
	if !s.Ready {
		return nil, statusError(s)
	}
	f, err := o.fleet()
	if err != nil {
		return nil, err
	}
	u := &adminapi.Upgrade{State: adminapi.UpgradeCurrent, Level: s.FeatureLevel, Target: s.FeatureLevel,
		Pending: []adminapi.Feature{}, NextStep: fmt.Sprintf("to begin an upgrade, run vtopd upgrade-check on %s with the "+
			"new vtopd. If it reports format 1, stop all nodes and start them with the new vtopd. Otherwise run vtopctl "+
			"node safe-to-stop %[1]s, and restart it with the new vtopd", s.Node)}
	for _, n := range s.Nodes {
		if n.State == "gone" {
			continue
		}
		build := adminapi.NodeBuild{Node: n.Name, Version: n.Version, MaxLevel: feature.First}
		if n.Version != s.Version {
			u.State = adminapi.UpgradeMixed
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), upgradeAskTimeout)
		theirs, err := adminapi.GetUpgrade.Call(ctx, f.Client(n.AdminAddr), adminapi.None{})
		cancel()
		switch {
		case err == nil:
			return theirs, nil
		case fleet.HasCode(err, adminapi.CodeNotReady):
			u.State, build.Error = adminapi.UpgradeMixed, "runs a newer vtopd, and has not joined"
			u.NextStep = fmt.Sprintf("wait until %s has joined, or read its log. If the other nodes run release 0.1, "+
				"stop them all, and start them with the new vtopd", n.Name)
		case !n.Alive:
			build.Error = n.Condition
			u.NextStep = fmt.Sprintf("start %s, which does not answer, or replace it", n.Name)
		}
		u.Nodes = append(u.Nodes, build)
	}
	return u, nil
}

func finalizeCommand(o *options) *cobra.Command {
	var req adminapi.FinalizeRequest
	cmd := &cobra.Command{
		Use:   "finalize",
		Short: "Raise the feature level, after which no node can go back",
		Long: `Raises the cluster's feature level to that of the new version, which enables its features. This cannot be undone:
afterwards, an older vtopd can neither join the cluster nor open a node's data directory.

Every node must run the new version and answer. Otherwise nothing changes, and the exit code is 3. If the cluster
already has that level, the command succeeds.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			u, err := call(o, cmd, adminapi.FinalizeUpgrade, req)
			if fleet.HasCode(err, adminapi.CodeNotFound) {
				return adminapi.Errorf(adminapi.CodeConflict, "cannot finalize: the node at the endpoint is not upgraded yet").
					WithHint("vtopctl upgrade status shows the next step")
			} else if err != nil {
				return err
			}
			if err := checkNoneIsNewer(u); err != nil {
				return err
			}
			return o.print(cmd, u, func(w io.Writer) {
				switch {
				case req.DryRun && u.Target > u.Level:
					fmt.Fprintf(w, "the cluster is ready for feature level %d; nothing was changed\n", u.Target)
				case req.DryRun:
					fmt.Fprintf(w, "the cluster is already at feature level %d; nothing was changed\n", u.Level)
				default:
					fmt.Fprintf(w, "finalized: the cluster is at feature level %d\n", u.Level)
				}
				drawUpgradeNotes(w, u)
			})
		},
	}
	cmd.Flags().BoolVar(&req.DryRun, "dry-run", false, "check that every node is ready; change nothing")
	return cmd
}

// checkNoneIsNewer finds an endpoint that is not upgraded yet. Such a node reports success at its own highest level.
func checkNoneIsNewer(u *adminapi.Upgrade) error {
	for _, n := range u.Nodes {
		if n.MaxLevel > u.Target {
			return adminapi.Errorf(adminapi.CodeConflict, "cannot finalize feature level %d: the node at the endpoint is not "+
				"upgraded yet, and the cluster is at level %d", n.MaxLevel, u.Level).WithHint("%s", u.NextStep)
		}
	}
	return nil
}

func drawUpgradeNotes(w io.Writer, u *adminapi.Upgrade) {
	for _, note := range u.Notes {
		fmt.Fprint(w, wrapped("note: ", note))
	}
}

func drawUpgrade(w io.Writer, u *adminapi.Upgrade) {
	fmt.Fprintf(w, "feature level %d\n", u.Level)
	drawUpgradeNotes(w, u)
	fmt.Fprint(w, wrapped("next step: ", u.NextStep), "\n")
	table(w, "NODE VERSION MAX-LEVEL ANSWERS", u.Nodes, func(n adminapi.NodeBuild) row {
		return row{n.Node, orDash(n.Version), n.MaxLevel, cmp.Or(n.Error, "yes")}
	})
	if len(u.Pending) > 0 {
		fmt.Fprintln(w)
		table(w, "NOT-ENABLED LEVEL SUMMARY", u.Pending, func(f adminapi.Feature) row {
			return row{f.Name, f.Level, f.Summary}
		})
	}
}
