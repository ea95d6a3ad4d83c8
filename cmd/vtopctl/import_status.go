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
	"github.com/vtop-log/vtop/internal/phrase"
	"github.com/vtop-log/vtop/internal/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const importStatusHelp = `Shows the imports with their topics and problems; -o json has every range.

  LAG     offsets that the source has, and the copy lacks
  AGE     the copy has all that a read_committed consumer could read at the source so long ago
  MISSED  offsets that the source deleted before they were copied

--wait returns once the copy has all topics and records that such a consumer could read when the command began, or at
the first problem.

Exit codes: 0 no problem, 1 a problem or an unknown import, 2 usage error or no response, 130 stopped waiting.`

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
			return cmp.Or(o.print(cmd, all, func(w io.Writer) { drawImports(w, all) }), importProblem(all.Imports...))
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

// sumOf adds up the ranges of topics. It has their first error, and the highest age.
func sumOf(topics ...adminapi.ImportedTopic) (sum adminapi.ImportedRange) {
	for _, t := range topics {
		for _, r := range t.Ranges {
			sum.Lag, sum.AgeMS = ifKnown(sum.Lag, r.Lag, sum.Lag+r.Lag), ifKnown(sum.AgeMS, r.AgeMS, max(sum.AgeMS, r.AgeMS))
			sum.Undecided, sum.Missed = sum.Undecided+r.Undecided, sum.Missed+r.Missed
			if sum.Error == "" && r.Error != "" {
				sum.Error = fmt.Sprintf("%s/%d: %s", t.Name, r.Range, r.Error)
			}
		}
	}
	return sum
}

func ifKnown(a, b, result int64) int64 {
	if a == adminapi.Unknown || b == adminapi.Unknown {
		return adminapi.Unknown
	}
	return result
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
		table(w, "TOPIC RANGES LAG AGE MISSED ERROR", i.Topics, func(t adminapi.ImportedTopic) row {
			sum := sumOf(t)
			return row{t.Name, len(t.Ranges), sum.Lag, milliseconds(sum.AgeMS), sum.Missed, sum.Error}
		})
		drawUndecided(w, sumOf(i.Topics...).Undecided)
		if !i.Searched {
			fmt.Fprintln(w, "the search for topics has not finished, so some may be missing")
		}
		drawReasons(w, "problems:", i.Problems)
	}
	drawIdleTopics(w, all.IdleTopics)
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
	if drawReasons(cmd.ErrOrStderr(), "problems:", i.Problems); len(i.Problems) == 0 && w.output != "json" {
		fmt.Fprintln(cmd.OutOrStdout(), end)
		drawUndecided(cmd.OutOrStdout(), sumOf(i.Topics...).Undecided)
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
			sum := sumOf(i.Topics...)
			reached := sum.AgeMS != adminapi.Unknown && asked.Sub(goal).Milliseconds() > sum.AgeMS
			if len(i.Problems) > 0 || i.Searched && (goal.IsZero() || reached) {
				return true
			}
			most = max(most, sum.Lag)
			shown.show(importProgress(i, sum), ifKnown(sum.Lag, 0, most-sum.Lag), most)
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
	case sum.Lag == adminapi.Unknown:
		return "waiting for " + plain.Line(cmp.Or(sum.Error, "the source"))
	}
	behind := slices.DeleteFunc(slices.Clone(i.Topics), func(t adminapi.ImportedTopic) bool { return sumOf(t).Lag == 0 })
	return fmt.Sprintf("%s left in %s", display.Counted(sum.Lag, "offset"), phrase.Counted(len(behind), "topic"))
}
