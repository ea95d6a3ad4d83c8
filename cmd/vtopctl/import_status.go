package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const importStatusHelp = `Shows the imports with their topics, their problems, and what keeps them from finishing.
-o json has every range.

  LAG     offsets that the source has, and the copy lacks
  AGE     the copy has all that a read_committed consumer could read at the source so long ago
  MISSED  offsets that the source deleted before they were copied

--wait returns once the copy has all topics and records that such a consumer could read when the command began, or at
the first problem.

Exit codes: 0 no problem, 1 a problem, a client that has stayed behind or an unknown import, 2 usage error or no
response, 130 stopped waiting.`

func importStatusCommand(o *options) *cobra.Command {
	w := &waiter{options: o}
	var wait bool
	cmd := &cobra.Command{
		Use: "status [IMPORT]", Short: "Show the lag and the problems of imports", Long: importStatusHelp,
		Aliases: []string{"list"}, Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			began := time.Now()
			all, err := listImports(o, cmd)
			if err != nil {
				return err
			}
			if len(args) > 0 {
				one, err := findImport(all, args[0])
				if all.Imports = []adminapi.Import{one}; err != nil {
					return err
				}
			}
			if wait && len(all.Imports) == 0 {
				return exitf(exitFailed, "no import is running: see vtopctl import start --help")
			}
			for i := 0; wait && i < len(all.Imports); i++ {
				if err := awaitImport(w, cmd, &all.Imports[i], began); err != nil {
					return err
				}
			}
			return cmp.Or(o.print(cmd, all, func(w io.Writer) { drawImports(w, all) }), importProblem(all.Imports...),
				stayedBehind(all.Imports))
		},
	}
	cmd.Flags().BoolVar(&wait, "wait", false, "show the progress until the copy has caught up")
	w.addFlags(cmd, "")
	return cmd
}

func importProblem(all ...adminapi.Import) error {
	for _, i := range all {
		if len(i.Problems) > 0 {
			return exitf(exitFailed, "import %s has %s, and copies what it can: see vtopctl import status", i.Name,
				phrase.Counted(len(i.Problems), "problem"))
		}
	}
	return nil
}

func stayedBehind(all []adminapi.Import) error {
	if slices.ContainsFunc(all, func(i adminapi.Import) bool { return len(i.StayedBehind) > 0 }) {
		return exitf(exitFailed, "clients have stayed at the source")
	}
	return nil
}

func drawImports(w io.Writer, all *adminapi.Imports) {
	if len(all.Imports) == 0 {
		fmt.Fprintln(w, "no import is running")
	}
	for _, i := range all.Imports {
		s := i.Settings
		fmt.Fprint(w, wrapped("import "+i.Name+" ", fmt.Sprintf("from cluster %s at %s; login %s; topics %s; excluded %s; "+
			"rate %s", i.SourceCluster, strings.Join(s.From, ","), orDash(s.Login), s.Topics, orDash(s.Exclude),
			rateText(s.MaxRate))))
		if i.WatchedUntil.IsZero() {
			drawCopies(w, i)
		} else {
			fmt.Fprintf(w, "finished; it watches the source until %s\n", i.WatchedUntil.Format(time.RFC3339))
		}
		if drawNames(w, "open to producers: ", i.OpenedTopics); i.Unwatched != "" && len(i.OpenedTopics) > 0 {
			fmt.Fprint(w, wrapped("it cannot see all clients now: ", i.Unwatched))
		}
		drawReasons(w, "clients that have stayed at the source:", i.StayedBehind)
		drawReasons(w, "problems:", i.Problems)
	}
	drawIdleTopics(w, all.IdleTopics)
}

func drawCopies(w io.Writer, i adminapi.Import) {
	table(w, "TOPIC RANGES LAG AGE MISSED ERROR", i.Topics, func(t adminapi.ImportedTopic) row {
		sum := display.SumOfImported(t)
		return row{t.Name, len(t.Ranges), sum.Lag, milliseconds(sum.AgeMS), sum.Missed, sum.Error}
	})
	drawUndecided(w, display.SumOfImported(i.Topics...).Undecided)
	if !i.Searched {
		fmt.Fprintln(w, "the search for topics has not finished, so some may be missing")
	}
	drawNames(w, "moved groups: ", i.MovedGroups)
	fmt.Fprint(w, wrapped("for finish --force: ", display.StagedOffsets(i.OffsetsAt, i.OffsetsExcept)))
	if drawReasons(w, "before it can finish:", i.Obstacles); i.Checked && len(i.Obstacles)+len(i.Problems) == 0 {
		fmt.Fprintf(w, "no obstacle was found; vtopctl import finish %s --dry-run makes all checks\n", i.Name)
	}
}

func drawUndecided(w io.Writer, offsets int64) {
	if offsets > 0 {
		fmt.Fprintf(w, "not copied until open transactions end at the source: %s\n", display.Counted(offsets, "offset"))
	}
}

// followImport waits until the topics of a new import exist or, with catchUp, have their records.
func followImport(w *waiter, cmd *cobra.Command, started *adminapi.ImportStart, catchUp bool) error {
	i, goal, end := adminapi.Import{Name: started.Name}, time.Time{}, "copying: see vtopctl import status"
	if catchUp {
		goal, end = time.Now(), "the copy has caught up, and keeps following the source"
	}
	if err := awaitImport(w, cmd, &i, goal); err != nil {
		return err
	}
	if !i.WatchedUntil.IsZero() {
		end = "the import has finished, and watches the source"
	}
	if drawReasons(cmd.ErrOrStderr(), "problems:", i.Problems); len(i.Problems) == 0 && w.output != "json" {
		fmt.Fprintln(cmd.OutOrStdout(), end)
		drawUndecided(cmd.OutOrStdout(), display.SumOfImported(i.Topics...).Undecided)
	}
	return importProblem(i)
}

// awaitImport updates an import until it has a problem, or all that the source had at the time goal. With a zero goal,
// it needs only its topics.
func awaitImport(w *waiter, cmd *cobra.Command, i *adminapi.Import, goal time.Time) error {
	shown := newWorkBar(w.options, cmd)
	defer shown.close()
	var asked time.Time // ages are measured after it, so no clocks are compared
	var most int64
	seen := time.Now()
	return w.await(cmd.Context(), task{
		show: func() bool {
			sum := display.SumOfImported(i.Topics...)
			reached := sum.AgeMS != adminapi.Unknown && asked.Sub(goal).Milliseconds() > sum.AgeMS
			if len(i.Problems) > 0 || i.Searched && (goal.IsZero() || reached) {
				return true
			}
			most = max(most, sum.Lag)
			shown.show(importProgress(i, sum), display.IfKnown(sum.Lag, 0, most-sum.Lag), most)
			return false
		},
		refresh: func(ctx context.Context) error {
			began, req := time.Now(), adminapi.ImportsRequest{}
			if !goal.IsZero() {
				req.SearchWithinMS = began.Sub(goal).Milliseconds() + 1
			}
			all, err := ask(ctx, w.options, fleet.AskLong, adminapi.ListImports, req)
			if err != nil {
				return err
			}
			if now, err := findImport(all, i.Name); err == nil {
				*i, asked, seen = now, began, time.Now()
			} else if time.Since(seen) > lateNode {
				return exitf(exitFailed, "import %s was cancelled", i.Name)
			}
			return nil
		},
		meanwhile: func() string { return "the import continues: see vtopctl import status" },
		note:      shown.note,
	})
}

func importProgress(i *adminapi.Import, sum adminapi.ImportedRange) string {
	switch {
	case !i.Searched:
		return "searching the source for topics; so far: " + fmt.Sprint(len(i.Topics))
	case sum.Lag == adminapi.Unknown, sum.Lag == 0 && sum.Error != "":
		return "waiting for " + plain.Line(cmp.Or(sum.Error, "the source"))
	}
	behind := slices.DeleteFunc(slices.Clone(i.Topics),
		func(t adminapi.ImportedTopic) bool { return display.SumOfImported(t).Lag == 0 })
	return fmt.Sprintf("%s left in %s", display.Counted(sum.Lag, "offset"), phrase.Counted(len(behind), "topic"))
}
