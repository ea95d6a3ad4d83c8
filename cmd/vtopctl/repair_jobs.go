package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func repairListCommand(o *options) *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List running repairs",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return show(o, cmd, adminapi.ListRepairs, adminapi.RepairsRequest{All: all}, drawJobs)
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "include finished repairs")
	return cmd
}

func drawJobs(w io.Writer, jobs []adminapi.Repair) {
	table(w, "ID RANGE DESTINATION STATE DONE SOURCES ORIGIN CREATED WHY", jobs, func(j adminapi.Repair) row {
		done := "-"
		if j.BytesTotal > 0 {
			done = fmt.Sprintf("%d%%", 100*j.BytesDone/j.BytesTotal)
		}
		return row{j.ID, j.Range, j.Destination, cmp.Or(j.Outcome, j.Step), done, j.Sources, j.Origin, j.CreatedAt,
			cmp.Or(j.Waiting, j.Cause, j.LastError)}
	})
}

func repairStatusCommand(o *options) *cobra.Command {
	return &cobra.Command{
		Use:   "status ID|TOPIC/N",
		Short: "Show a repair's progress and sources, or why it is waiting",
		Long: `Shows the repair with this ID, or the newest repair of a range. You can ask any node.
The exit code is 0 if the repair exists, whatever its outcome.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			j, err := findRepair(cmd.Context(), o, args[0])
			if err != nil {
				return err
			}
			return o.print(cmd, j, func(w io.Writer) { drawJob(w, j) })
		},
	}
}

// findRepair returns the job with the given ID, or the newest job of a range.
func findRepair(ctx context.Context, o *options, arg string) (*adminapi.Repair, error) {
	if id, err := strconv.ParseUint(arg, 10, 64); err == nil {
		return ask(ctx, o, fleet.AskTime, adminapi.GetRepair, adminapi.RepairID{ID: id})
	}
	r, err := rangeArg(arg)
	if err != nil {
		return nil, usagef("invalid repair %q: want a repair ID or TOPIC/N", arg)
	}
	jobs, err := ask(ctx, o, fleet.AskTime, adminapi.ListRepairs, adminapi.RepairsRequest{All: true})
	if err != nil {
		return nil, err
	}
	name := display.RangeName(r.Topic, r.Range)
	for _, j := range jobs { // the newest comes first
		if j.Range == name {
			return &j, nil
		}
	}
	return nil, adminapi.Errorf(adminapi.CodeNotFound, "no repair of %s found", name).
		WithHint("vtopctl repair list --all shows them")
}

func drawJob(w io.Writer, j *adminapi.Repair) {
	line := func(name, format string, args ...any) { // an empty value gets no line
		if value := fmt.Sprintf(format, args...); value != "" {
			fmt.Fprintf(w, "%-12s %s\n", name, value)
		}
	}
	line("repair", "%d of %s (topic id %s)", j.ID, j.Range, j.TopicID)
	line("destination", "%s", j.Destination)
	line("replaces", "%s", j.Replaces)
	line("asked by", "%s", strings.TrimSuffix(j.Origin+": "+j.Reason, ": "))
	line("step", "%s", j.Step)
	line("waiting", "%s", j.Waiting)
	line("last error", "%s", j.LastError)
	line("sources", "%s", orDash(strings.Join(j.Sources, ", ")))
	for _, d := range j.DroppedSources {
		line("dropped", "%s: %s", d.Node, d.Reason)
	}
	line("sealed", "end %s; %s sealed for it", display.Number(j.SealedEnd), phrase.Counted(j.RecordsSealed, "record"))
	line("bytes", "%s of %s in %s, at %s", display.Size(j.BytesDone), display.Size(j.BytesTotal),
		phrase.Counted(j.Segments, "segment"), rateText(j.MaxRate))
	if !j.Ended() {
		line("speed", "%s/s %s", display.Size(j.BytesPerSecond), display.Left(j.ETAMS))
	}
	if j.Outcome != "" {
		line("outcome", "%s", j.Outcome)
		line("read back", "log end %s, floor %s, gap %s, votes: %t", display.Number(j.LogEnd), display.Number(j.Floor),
			display.Number(j.Gap),
			j.Voter)
	}
	line("cause", "%s", j.Cause)
	line("since", "%s, last update %s", display.Moment(j.CreatedAt), display.Moment(j.UpdatedAt))
}

func repairCancelCommand(o *options) *cobra.Command {
	return &cobra.Command{
		Use:   "cancel ID|TOPIC/N...",
		Short: "Cancel repairs",
		Long: `Cancels repairs. The range keeps its current voters, and a later repair can reuse the data that was copied.
Exit codes: 0 cancelled, 1 a repair had already finished.`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var jobs []adminapi.Repair
			var late error
			for _, arg := range args {
				j, err := findRepair(cmd.Context(), o, arg)
				if err != nil {
					return err
				}
				j, err = ask(cmd.Context(), o, fleet.AskLong, adminapi.CancelRepair, adminapi.RepairID{ID: j.ID})
				if err != nil {
					return err
				}
				if jobs = append(jobs, *j); j.Step != adminapi.StepCancelled {
					late = exitf(exitFailed, "repair %d had ended: %s", j.ID, cmp.Or(j.Outcome, j.Step))
				}
			}
			return o.printJobs(cmd, jobs, len(args) > 1, func(w io.Writer) {
				for i := range jobs {
					fmt.Fprintf(w, "repair %d of %s on %s: %s\n", jobs[i].ID, jobs[i].Range, jobs[i].Destination,
						cmp.Or(jobs[i].Outcome, jobs[i].Step))
				}
			}, late)
		},
	}
}

func repairWatchCommand(o *options) *cobra.Command {
	w := &waiter{options: o}
	cmd := &cobra.Command{
		Use:   "watch [ID|TOPIC/N...]",
		Short: "Wait for repairs to finish",
		Long: `Waits for the given repairs, or for all running repairs. The output and exit codes are the same as for vtopctl repair.
Ctrl-C stops the waiting, not the repairs.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			var jobs []adminapi.Repair
			if len(args) == 0 {
				var err error
				if jobs, err = ask(cmd.Context(), o, fleet.AskTime, adminapi.ListRepairs,
					adminapi.RepairsRequest{}); err != nil {
					return err
				}
			}
			for _, arg := range args {
				j, err := findRepair(cmd.Context(), o, arg)
				if err != nil {
					return err
				}
				jobs = append(jobs, *j)
			}
			if len(jobs) == 0 {
				return o.printJobs(cmd, jobs, true, func(out io.Writer) { fmt.Fprintln(out, "no repair is under way") }, nil)
			}
			return w.follow(cmd, jobs, len(args) != 1)
		},
	}
	w.addFlags(cmd, "")
	return cmd
}
