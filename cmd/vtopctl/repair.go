package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const repairHelp = `Rebuilds a replica that is missing, wiped, damaged or far behind. The destination node copies the sealed segments from
healthy replicas and verifies every chunk. It then fetches newer records from the leader, and becomes a voter. You don't
have to stop anything or delete files. Intact data on the destination is not copied again.

  vtopctl repair orders/0 --node n2                      repair the replica on n2
  vtopctl repair orders/0 --node n4 --replace n2         move the replica from n2 to n4
  vtopctl repair orders/0 --node n4 --add                add a replica on n4
  vtopctl repair orders/0 --node n2 --seal-tail          seal first, so that fewer records come from the leader
  vtopctl repair --node n2 --all                         repair all unhealthy replicas on n2
  vtopctl repair orders/0 --node n2 --dry-run            show what would be copied, and from where

A repair is a job in the cluster. It survives a crash of vtopctl, the destination, a source or the leader. vtopctl waits
for it, and switches to another node if its endpoint fails. Ctrl-C stops the waiting, never the job: use repair cancel.
If you repeat the command, it waits for the running job. It also waits for a job that the cluster has started, which
continues without --seal-tail, --source and --max-rate. It first checks the files of an existing replica, and waits up
to ten seconds while the node verifies its records. On a healthy replica it does nothing.

The result shows the offsets that were read back from the destination. Exit codes:
  0    the replica has all records up to the floor and votes (outcome "healthy"), or needed no repair
  1    records are still missing, or the repair failed or was cancelled; the cause is printed
  2    usage error or no response
  3    refused: fenced, not allowed, the range was never written, or no source is available
  130  stopped waiting; the job continues`

func repairCommand(o *options) *cobra.Command {
	var req adminapi.RepairRequest
	w := &waiter{options: o}
	cmd := &cobra.Command{
		Use:   "repair TOPIC/N --node DEST | repair --node DEST --all",
		Short: "Rebuild, move or add a replica",
		Long:  repairHelp,
		Args:  cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := completeRepair(&req, args); err != nil {
				return err
			}
			return w.repair(cmd, req)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&req.Destination, "node", "", "node to repair the replica on")
	flags.StringVar(&req.Replaces, "replace", "",
		"node whose replica to remove: after the new replica votes, or before that if the old one is down or lost")
	flags.BoolVar(&req.Add, "add", false, "add a replica, and increase the range's replication factor")
	flags.BoolVar(&req.All, "all", false, "repair all unhealthy replicas on the node")
	flags.BoolVar(&req.SealTail, "seal-tail", false, "seal the leader's active segment first")
	flags.StringSliceVar(&req.Sources, "source", nil,
		"nodes to copy from, comma-separated or repeated (default: all healthy replicas)")
	flags.Var((*byteRate)(&req.MaxRate), "max-rate",
		"maximum copy rate, such as 50MB/s or 50MiB/s (default: adapts to client load)")
	flags.BoolVar(&req.DryRun, "dry-run", false, "show the plan, and change nothing")
	w.addFlags(cmd, "print the repair ID and return")
	cmd.AddCommand(repairListCommand(o), repairStatusCommand(o), repairCancelCommand(o), repairWatchCommand(o))
	return cmd
}

// completeRepair checks the flags, and adds the range to the request.
func completeRepair(req *adminapi.RepairRequest, args []string) error {
	switch {
	case req.Destination == "":
		return usagef("--node is missing: vtopctl repair TOPIC/N --node DEST")
	case req.All && len(args) > 0:
		return usagef("got both %s and --all: name one range, or use only --all", args[0])
	case !req.All && len(args) == 0:
		return usagef("the range is missing: use vtopctl repair TOPIC/N --node %s, or --all for all unhealthy "+
			"replicas on that node", req.Destination)
	case req.Replaces == req.Destination:
		return usagef("--replace %s: a node cannot replace itself; leave --replace out to repair the replica where "+
			"it is", req.Replaces)
	case req.All:
		return nil
	}
	r, err := rangeArg(args[0])
	req.Topic, req.Range = r.Topic, r.Range
	return err
}

// repair submits the request, waits, and prints the result. Submitting is idempotent, so it may be retried on any
// node.
func (w *waiter) repair(cmd *cobra.Command, req adminapi.RepairRequest) error {
	jobs, err := ask(cmd.Context(), w.options, fleet.AskLong, adminapi.SubmitRepairs, req)
	if err != nil {
		return notStarted(err)
	}
	warned := map[string]bool{"": true}
	for _, job := range jobs {
		if !warned[job.Warning] {
			warned[job.Warning] = true
			fmt.Fprintln(cmd.ErrOrStderr(), "warning:", job.Warning)
		}
	}
	if len(jobs) == 0 || jobs[0].Outcome == adminapi.OutcomeNothingToRepair {
		fmt.Fprintln(cmd.ErrOrStderr(), "note: a repair searches the node's records for damage for up to ten seconds. To",
			"wait for a longer search, run vtopctl scrub")
	}
	if req.DryRun || w.noWait || len(jobs) == 0 {
		draw := func(out io.Writer) { drawSubmitted(out, jobs, req.Destination) }
		return w.printJobs(cmd, jobs, req.All, draw, repairVerdict(jobs, true))
	}
	return w.follow(cmd, jobs, req.All)
}

// follow waits for jobs and prints their results.
func (w *waiter) follow(cmd *cobra.Command, jobs []adminapi.Repair, many bool) error {
	if err := w.awaitRepairs(cmd, jobs); err != nil {
		return err
	}
	return w.printJobs(cmd, jobs, many, func(out io.Writer) { drawEnded(out, jobs) }, repairVerdict(jobs, false))
}

// printJobs prints one job as an object, or many as a list. It returns verdict together with any output error.
func (o *options) printJobs(cmd *cobra.Command, jobs []adminapi.Repair, many bool, draw func(io.Writer),
	verdict error) error {
	var v any = jobs
	if !many && len(jobs) == 1 {
		v = jobs[0]
	}
	return errors.Join(o.print(cmd, v, draw), verdict)
}

// repairVerdict returns the error of the job with the highest exit code. If started is true, unfinished jobs count as
// successful.
func repairVerdict(jobs []adminapi.Repair, started bool) (worst error) {
	for i := range jobs {
		if err := verdictOfJob(&jobs[i], started); exitCode(err) > exitCode(worst) {
			worst = err
		}
	}
	return worst
}

// verdictOfJob accepts a successful outcome only if the offsets read back from the destination confirm it (I12).
func verdictOfJob(j *adminapi.Repair, started bool) error {
	fail := func(code int, format string, args ...any) error {
		text := fmt.Sprintf("repair of %s on %s ", j.Range, j.Destination) + fmt.Sprintf(format, args...)
		if cause := cmp.Or(j.Cause, j.LastError); cause != "" {
			text += ": " + cause
		}
		return &exitError{code, errors.New(text)}
	}
	switch j.Outcome {
	case adminapi.OutcomePlanned:
		return nil
	case adminapi.OutcomeNothingToRepair:
		if j.Gap > 0 {
			return fail(exitFailed, "found nothing to repair, but it is %s behind the floor", display.Number(j.Gap))
		}
		return nil
	case adminapi.OutcomeHealthy:
		if j.Voter && j.Gap == 0 && j.Floor != adminapi.Unknown && j.LogEnd >= j.Floor {
			return nil
		}
		return fail(exitFailed, "ended, but the replica is not healthy (log end %s, floor %s, gap %s, votes: %t)",
			display.Number(j.LogEnd), display.Number(j.Floor), display.Number(j.Gap), j.Voter)
	case adminapi.OutcomeGap:
		return fail(exitFailed, "ended with a gap of %s %s", display.Number(j.Gap),
			phrase.Plural(j.Gap, "offset", "offsets"))
	case adminapi.OutcomeRefused:
		return fail(exitRefused, "was refused")
	case adminapi.OutcomeCancelled:
		return fail(exitFailed, "was cancelled")
	}
	if started && !j.Ended() {
		return nil
	}
	return fail(exitFailed, "failed")
}

// drawSubmitted prints the plan, or the IDs of the jobs.
func drawSubmitted(w io.Writer, jobs []adminapi.Repair, destination string) {
	if len(jobs) == 0 {
		fmt.Fprintf(w, "nothing to repair: every replica of %s is healthy\n", destination)
	}
	for i := range jobs {
		j := &jobs[i]
		switch {
		case j.Outcome == adminapi.OutcomeNothingToRepair:
			fmt.Fprintf(w, "%s on %s: nothing to repair: %s\n", j.Range, j.Destination,
				cmp.Or(j.Cause, "the replica is healthy"))
		case j.Outcome == adminapi.OutcomeRefused:
			fmt.Fprintf(w, "%s on %s: would be refused: %s\n", j.Range, j.Destination, j.Cause)
		case j.Outcome == adminapi.OutcomePlanned:
			drawPlan(w, j)
		default:
			fmt.Fprintf(w, "repair %d: %s on %s is %s\n", j.ID, j.Range, j.Destination, j.Step)
		}
	}
}

func drawPlan(w io.Writer, j *adminapi.Repair) {
	fmt.Fprintf(w, "%s on %s: would copy %s, %s, from %s, at %s\n", j.Range, j.Destination,
		phrase.Counted(j.Segments, "segment"), display.Size(j.BytesTotal), orDash(strings.Join(j.Sources, ",")),
		rateText(j.MaxRate))
	if j.SealTail {
		fmt.Fprintln(w, "  the leader would seal its tail first")
	}
	fmt.Fprintf(w, "  sealed end %s now; later records come from the leader's log\n", display.Number(j.SealedEnd))
	if j.Replaces != "" {
		fmt.Fprintf(w, "  the replica of %s would be removed, once the new one is complete and votes\n", j.Replaces)
	}
	if j.Reason != "" {
		fmt.Fprintf(w, "  %s\n", j.Reason)
	}
}

// drawEnded prints the results of finished jobs.
func drawEnded(w io.Writer, jobs []adminapi.Repair) {
	if len(jobs) == 1 {
		drawOutcome(w, &jobs[0])
		return
	}
	table(w, "RANGE DESTINATION OUTCOME SEALED-END LOG-END FLOOR GAP VOTER BYTES CAUSE", jobs,
		func(j adminapi.Repair) row {
			return row{j.Range, j.Destination, cmp.Or(j.Outcome, j.Step), j.SealedEnd, j.LogEnd, j.Floor, j.Gap, j.Voter,
				display.Size(j.Bytes), j.Cause}
		})
}

func drawOutcome(w io.Writer, j *adminapi.Repair) {
	fmt.Fprintf(w, "%s on %s: %s\n", j.Range, j.Destination, cmp.Or(j.Outcome, j.Step))
	votes := "does not vote"
	if j.Voter {
		votes = "votes"
	}
	fmt.Fprintf(w, "  read back: sealed end %s, log end %s, floor %s, gap %s, %s\n", display.Number(j.SealedEnd),
		display.Number(j.LogEnd),
		display.Number(j.Floor), display.Number(j.Gap), votes)
	if j.Bytes > 0 || j.RecordsSealed > 0 {
		fmt.Fprintf(w, "  copied %s, %s, from %s; %s sealed for it\n", phrase.Counted(j.Segments, "segment"),
			display.Size(j.Bytes), orDash(strings.Join(j.Sources, ",")), phrase.Counted(j.RecordsSealed, "record"))
	}
	for _, d := range j.DroppedSources {
		fmt.Fprintf(w, "  source %s was dropped: %s\n", d.Node, d.Reason)
	}
	if j.Cause != "" {
		fmt.Fprintf(w, "  cause: %s\n", j.Cause)
	}
}
