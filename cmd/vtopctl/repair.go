package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/transport/adminapi"
)

// repairFlags are the flags of vtopctl repair.
type repairFlags struct {
	node, replace string
	all, add      bool
	sealTail      bool
	sources       []string
	maxRate       byteRate
	dryRun        bool
	noWait        bool
	patience      time.Duration
}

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
If you repeat the command, it waits for the running job. On a healthy replica it does nothing.

The result shows the offsets that were read back from the destination. Exit codes:
  0    the replica has all records up to the floor and votes (outcome "healthy"), or needed no repair
  1    records are still missing, or the repair failed or was cancelled; the cause is printed
  2    usage error or no response
  3    refused: fenced, not allowed, the range was never written, or no source is available
  130  stopped waiting; the job continues`

func repairCommand(o *options) *cobra.Command {
	var f repairFlags
	cmd := &cobra.Command{
		Use:   "repair TOPIC/N --node DEST | repair --node DEST --all",
		Short: "Rebuild, move or add a replica",
		Long:  repairHelp,
		Args:  cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			req, err := f.request(args)
			if err != nil {
				return err
			}
			return o.repair(cmd, req, !f.noWait, f.patience)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.node, "node", "", "node to repair the replica on")
	flags.StringVar(&f.replace, "replace", "",
		"node whose replica to remove: after the new replica votes, or before that if the old one is down or lost")
	flags.BoolVar(&f.add, "add", false, "add a replica, and increase the range's replication factor")
	flags.BoolVar(&f.all, "all", false, "repair all unhealthy replicas on the node")
	flags.BoolVar(&f.sealTail, "seal-tail", false, "seal the leader's active segment first")
	flags.StringSliceVar(&f.sources, "source", nil,
		"nodes to copy from, comma-separated or repeated (default: all healthy replicas)")
	flags.Var(&f.maxRate, "max-rate",
		"maximum copy rate, such as 50MB/s or 50MiB/s (default: adapts to client load)")
	flags.BoolVar(&f.dryRun, "dry-run", false, "show the plan, and change nothing")
	flags.BoolVar(&f.noWait, "no-wait", false, "print the repair ID and return")
	patienceFlag(cmd, &f.patience)
	cmd.AddCommand(repairListCommand(o), repairStatusCommand(o), repairCancelCommand(o), repairWatchCommand(o))
	return cmd
}

func patienceFlag(cmd *cobra.Command, d *time.Duration) {
	cmd.Flags().DurationVar(d, "patience", 2*time.Minute, "how long to keep retrying when no node responds")
}

// request builds the request from the flags and arguments.
func (f *repairFlags) request(args []string) (req adminapi.RepairRequest, err error) {
	switch {
	case f.node == "":
		return req, usagef("--node is missing: vtopctl repair TOPIC/N --node DEST")
	case f.all && len(args) > 0:
		return req, usagef("got both %s and --all: name one range, or use only --all", args[0])
	case !f.all && len(args) == 0:
		return req, usagef("the range is missing: use vtopctl repair TOPIC/N --node %s, or --all for all unhealthy "+
			"replicas on that node", f.node)
	case f.replace == f.node:
		return req, usagef("--replace %s: a node cannot replace itself; leave --replace out to repair the replica where "+
			"it is", f.replace)
	}
	req = adminapi.RepairRequest{
		All: f.all, Destination: f.node, Replaces: f.replace, Add: f.add, SealTail: f.sealTail, Sources: f.sources,
		MaxRate: int64(f.maxRate), DryRun: f.dryRun,
	}
	if !f.all {
		r, err := rangeArg(args[0])
		req.Topic, req.Range = r.Topic, r.Range
		return req, err
	}
	return req, nil
}

// repair submits the request, waits, and prints the result. Submitting is idempotent, so it may be retried on any
// node.
func (o *options) repair(cmd *cobra.Command, req adminapi.RepairRequest, wait bool, patience time.Duration) error {
	jobs, err := ask(cmd.Context(), o, askLong, adminapi.SubmitRepairs, req)
	if err != nil {
		return notStarted(err)
	}
	if req.DryRun || !wait {
		return o.printJobs(cmd, jobs, req.All, func(w io.Writer) { drawSubmitted(w, jobs, req) }, repairVerdict(jobs, true))
	}
	if len(jobs) == 0 {
		return o.printJobs(cmd, jobs, req.All, func(w io.Writer) {
			fmt.Fprintf(w, "nothing to repair: every replica of %s is healthy\n", req.Destination)
		}, nil)
	}
	return o.follow(cmd, jobs, req.All, patience)
}

// follow waits for jobs and prints their results.
func (o *options) follow(cmd *cobra.Command, jobs []adminapi.Repair, many bool,
	patience time.Duration) error {
	o.learn(cmd.Context())
	w := watcher{options: o, patience: patience, show: o.progress(cmd)}
	jobs, err := w.wait(cmd.Context(), jobs)
	if err != nil {
		return err
	}
	return o.printJobs(cmd, jobs, many, func(w io.Writer) { drawEnded(w, jobs) }, repairVerdict(jobs, false))
}

// printJobs prints one job as an object, or many as a list. It returns verdict together with any output error.
func (o *options) printJobs(cmd *cobra.Command, jobs []adminapi.Repair, many bool, draw func(io.Writer),
	verdict error) error {
	var v any = jobs
	if jobs == nil {
		v = []adminapi.Repair{}
	}
	if !many && len(jobs) == 1 {
		v = jobs[0]
	}
	return errors.Join(o.print(cmd, v, draw), verdict)
}

// notStarted sets the exit code for a request that failed before any work started. Code 1 is reserved for repairs
// that ran.
func notStarted(err error) error {
	if hasCode(err, adminapi.CodeNotFound, adminapi.CodeNotReady, adminapi.CodeUnavailable, adminapi.CodeTimeout) {
		return &exitError{exitUsage, err}
	}
	return err
}

// repairVerdict returns the error of the job with the highest exit code. If started is true, unfinished jobs count as
// successful.
func repairVerdict(jobs []adminapi.Repair, started bool) error {
	var worst *exitError
	for i := range jobs {
		if e := verdictOfJob(&jobs[i], started); e != nil && (worst == nil || e.code > worst.code) {
			worst = e
		}
	}
	if worst == nil {
		return nil
	}
	return worst
}

// verdictOfJob accepts a successful outcome only if the offsets read back from the destination confirm it (I12).
func verdictOfJob(j *adminapi.Repair, started bool) *exitError {
	fail := func(code int, format string, args ...any) *exitError {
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
			return fail(exitFailed, "found nothing to repair, but it is %s behind the floor", number(j.Gap))
		}
		return nil
	case adminapi.OutcomeHealthy:
		if j.Voter && j.Gap == 0 && j.Floor != adminapi.Unknown && j.LogEnd >= j.Floor {
			return nil
		}
		return fail(exitFailed, "ended, but the replica is not healthy (log end %s, floor %s, gap %s, votes: %t)",
			number(j.LogEnd), number(j.Floor), number(j.Gap), j.Voter)
	case adminapi.OutcomeGap:
		return fail(exitFailed, "ended with a gap of %s offsets", number(j.Gap))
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
func drawSubmitted(w io.Writer, jobs []adminapi.Repair, req adminapi.RepairRequest) {
	if len(jobs) == 0 {
		fmt.Fprintf(w, "nothing to repair: every replica of %s is healthy\n", req.Destination)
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
	fmt.Fprintf(w, "%s on %s: would copy %d segments, %s, from %s, at %s\n", j.Range, j.Destination, j.Segments,
		size(j.BytesTotal), orDash(strings.Join(j.Sources, ",")), rateText(j.MaxRate))
	if j.SealTail {
		fmt.Fprintln(w, "  the leader would seal its tail first")
	}
	fmt.Fprintf(w, "  sealed end %s now; later records come from the leader's log\n", number(j.SealedEnd))
	if j.Replaces != "" {
		fmt.Fprintf(w, "  the replica of %s would be removed\n", j.Replaces)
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
				size(j.Bytes), j.Cause}
		})
}

func drawOutcome(w io.Writer, j *adminapi.Repair) {
	fmt.Fprintf(w, "%s on %s: %s\n", j.Range, j.Destination, cmp.Or(j.Outcome, j.Step))
	votes := "does not vote"
	if j.Voter {
		votes = "votes"
	}
	fmt.Fprintf(w, "  read back: sealed end %s, log end %s, floor %s, gap %s, %s\n", number(j.SealedEnd), number(j.LogEnd),
		number(j.Floor), number(j.Gap), votes)
	if j.Bytes > 0 || j.RecordsSealed > 0 {
		fmt.Fprintf(w, "  copied %d segments, %s, from %s; %d records sealed for it\n", j.Segments, size(j.Bytes),
			orDash(strings.Join(j.Sources, ",")), j.RecordsSealed)
	}
	for _, d := range j.DroppedSources {
		fmt.Fprintf(w, "  source %s was dropped: %s\n", d.Node, d.Reason)
	}
	if j.Cause != "" {
		fmt.Fprintf(w, "  cause: %s\n", j.Cause)
	}
}
