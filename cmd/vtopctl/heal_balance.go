package main

import (
	"cmp"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/internal/base/phrase"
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

// pauseCommand makes the command that pauses healing or balancing.
func pauseCommand[Resp any](o *options, short, whyHelp string, route adminapi.Route[adminapi.PauseRequest, Resp],
	draw func(io.Writer, Resp)) *cobra.Command {
	var req adminapi.PauseRequest
	cmd := &cobra.Command{Use: "pause", Short: short, Args: cobra.NoArgs}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return show(o, cmd, route, req, draw) }
	cmd.Flags().StringVar(&req.Why, "why", "", whyHelp)
	return cmd
}

func drawPause(w io.Writer, what string, p adminapi.Pause) {
	fmt.Fprintf(w, "%s is paused since %s: %s\n", what, display.Moment(p.Since), cmp.Or(p.Why, "no reason was given"))
}

func drawBalance(w io.Writer, s *adminapi.BalanceStatus) {
	switch {
	case s.Paused:
		drawPause(w, "balancing", s.Pause)
	case len(s.Repairs)+len(s.Moves)+s.StoppedRanges == 0:
		fmt.Fprintln(w, "balanced: no replica needs to move")
	case len(s.Repairs)+len(s.Moves) > 0:
		fmt.Fprintf(w, "balancing: %s; %s planned (vtopctl balance --dry-run lists them)\n",
			phrase.CountedAs(len(s.Repairs), "replica is on its way", "replicas are on their way"),
			phrase.CountedAs(len(s.Moves), "more move is", "more moves are"))
	}
	drawStopped(w, s)
	switch next := s.Waiting; {
	case next == nil:
	case next.LeftMS == adminapi.Unknown:
		fmt.Fprintf(w, "the planned moves wait: %s\n", next.Reason)
	default:
		fmt.Fprintf(w, "the next move starts in about %d s: %s\n", max(1, (next.LeftMS+999)/1000), next.Reason)
	}
	table(w, "NODE SEALED REPLICAS LEADS", s.Nodes, func(n adminapi.BalanceNode) row {
		return row{n.Node, display.Size(n.Bytes), n.Replicas, n.First}
	})
}

// drawStopped announces the moves that are planned only when they start.
func drawStopped(w io.Writer, s *adminapi.BalanceStatus) {
	if s.StoppedRanges == 0 {
		return
	}
	when := "if a suitable node has room"
	if s.Paused {
		when = "only after vtopctl balance resume"
	}
	fmt.Fprintf(w, "full disks stop %s; replicas leave those disks, in moves that are not listed, %s\n",
		phrase.Counted(s.StoppedRanges, "range"), when)
}

func drawMoves(w io.Writer, s *adminapi.BalanceStatus) {
	drawStopped(w, s)
	if len(s.Moves) == 0 {
		if len(s.Repairs) > 0 {
			fmt.Fprintf(w, "%s (vtopctl repair list); no more moves are planned\n",
				phrase.CountedAs(len(s.Repairs), "replica is on its way", "replicas are on their way"))
		} else if s.StoppedRanges == 0 {
			fmt.Fprintln(w, "balanced: no replica needs to move")
		}
		return
	}
	table(w, "RANGE FROM TO COPIES TARGET", s.Moves, func(m adminapi.BalanceMove) row {
		return row{m.Range, m.From, m.To, display.Size(m.Bytes), m.Target}
	})
}

func healCommand(o *options) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "heal",
		Short: "Show or pause automatic repairs",
		Long: `When a node has been down for --heal-after, the cluster rebuilds its replicas on other nodes, a few at a time and in
other racks if possible. Lost replicas and damaged segments are rebuilt on the same node.

Pause healing during planned maintenance. It stays paused until you resume it, and vtopctl status shows that. Repairs
that an operator started continue.`,
	}
	cmd.AddCommand(
		pauseCommand(o, "Stop starting automatic repairs", "reason, shown by vtopctl heal status",
			adminapi.PauseHeal, drawHeal),
		showCommand(o, "resume", "Resume automatic repairs", adminapi.ResumeHeal, drawHeal),
		showCommand(o, "status", "Show missing nodes, and running and blocked repairs", adminapi.GetHeal, drawHeal))
	return cmd
}

func drawHeal(w io.Writer, s *adminapi.HealStatus) {
	if s.Paused {
		drawPause(w, "healing", s.Pause)
	} else {
		most := ""
		if s.Limit > 0 {
			most = fmt.Sprintf(" of at most %d", s.Limit)
		}
		fmt.Fprintf(w, "healing: a node gone for %s is replaced; %d%s repairs under way\n", milliseconds(s.AfterMS),
			s.Running, most)
		if s.Limit < 0 {
			fmt.Fprintln(w, "the Raft leader did not answer: blocked repairs and the repair limit are not known")
		}
	}
	for _, g := range s.Gone {
		due := "due now"
		if g.LeftMS > 0 {
			due = "replaced in " + milliseconds(g.LeftMS)
		}
		if s.Paused {
			due = "paused"
		}
		state := "is gone"
		if g.DiskFull {
			state = "has a full disk, and is out of service"
		}
		fmt.Fprintf(w, "  %s %s for %s with %s: %s\n", g.Node, state, milliseconds(g.GoneMS),
			phrase.Counted(g.Replicas, "replica"), due)
	}
	drawReasons(w, "can't be healed:", s.Stuck)
	if len(s.Repairs) > 0 {
		drawJobs(w, s.Repairs)
	}
}
