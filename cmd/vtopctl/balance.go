package main

import (
	"cmp"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/transport/adminapi"
)

func balanceCommand(o *options) *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "balance --dry-run",
		Short: "Show or pause the automatic balancing of replicas and leases",
		Long: `The cluster moves replicas from nodes with more bytes or ranges to nodes with fewer. It moves a few at a time, and only
while no range needs a repair. A range stays in the same number of racks. A new node gets its share automatically.

Pause balancing if you place replicas manually. It stays paused until you resume it. Moves in progress are completed.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !dryRun {
				return usagef("want vtopctl balance --dry-run, or vtopctl balance status, pause or resume")
			}
			return show(o, cmd, adminapi.GetBalance, adminapi.None{}, drawMoves)
		},
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "list the next moves; change nothing")
	cmd.AddCommand(
		pauseCommand(o, "Pause balancing", "reason, shown by vtopctl balance status", adminapi.PauseBalance, drawBalance),
		showCommand(o, "status", "Show what each node holds", adminapi.GetBalance, drawBalance),
		showCommand(o, "resume", "Resume balancing", adminapi.ResumeBalance, drawBalance))
	return cmd
}

// showCommand returns a command without arguments that prints the response to one call.
func showCommand[Resp any](o *options, name, short string, route adminapi.Route[adminapi.None, Resp],
	draw func(io.Writer, Resp)) *cobra.Command {
	return &cobra.Command{Use: name, Short: short, Args: cobra.NoArgs, RunE: func(cmd *cobra.Command, _ []string) error {
		return show(o, cmd, route, adminapi.None{}, draw)
	}}
}

// pauseCommand makes the command that pauses healing or balancing.
func pauseCommand[Resp any](o *options, short, whyHelp string, route adminapi.Route[adminapi.PauseRequest, Resp],
	draw func(io.Writer, Resp)) *cobra.Command {
	var req adminapi.PauseRequest
	cmd := &cobra.Command{Use: "pause", Short: short, Args: cobra.NoArgs}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return show(o, cmd, route, req, draw) }
	cmd.Flags().StringVar(&req.Why, "why", "", whyHelp)
	return cmd
}

func drawBalance(w io.Writer, s *adminapi.BalanceStatus) {
	switch {
	case s.Paused:
		fmt.Fprintf(w, "balancing is paused since %s: %s\n", moment(s.Since), cmp.Or(s.Why, "no reason was given"))
	case len(s.Repairs)+len(s.Moves) == 0:
		fmt.Fprintln(w, "balanced: no replica needs to move")
	default:
		fmt.Fprintf(w, "balancing: %d replicas are on their way; %d more moves are planned (vtopctl balance --dry-run "+
			"lists them)\n", len(s.Repairs), len(s.Moves))
	}
	table(w, "NODE SEALED REPLICAS LEADS", s.Nodes, func(n adminapi.BalanceNode) row {
		return row{n.Node, size(n.Bytes), n.Replicas, n.First}
	})
}

func drawMoves(w io.Writer, s *adminapi.BalanceStatus) {
	if len(s.Moves) == 0 {
		fmt.Fprintln(w, "balanced: no replica needs to move")
		return
	}
	table(w, "RANGE FROM TO COPIES TARGET", s.Moves, func(m adminapi.BalanceMove) row {
		return row{m.Range, m.From, m.To, size(m.Bytes), m.Target}
	})
}
