package main

import (
	"cmp"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/transport/adminapi"
)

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
		fmt.Fprintf(w, "healing is paused since %s: %s\n", moment(s.Since), cmp.Or(s.Why, "no reason was given"))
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
		fmt.Fprintf(w, "  %s is gone for %s with %d replicas: %s\n", g.Node, milliseconds(g.GoneMS), g.Replicas, due)
	}
	drawReasons(w, "can't be healed:", s.Stuck)
	if len(s.Repairs) > 0 {
		drawJobs(w, s.Repairs)
	}
}
