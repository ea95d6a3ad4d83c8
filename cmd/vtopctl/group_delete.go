package main

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const groupDeleteHelp = `Deletes groups that have no members, with their offsets. That cannot be undone. Their settings stay.

--idle-for selects the groups that have had no member and no commit for that long, and have no open transaction. Each
coordinator checks that again as it deletes a group. With names, it selects only among those. Without names, you must
type the number of groups on a terminal, or pass --yes.

Exit codes: 0 success, also if --idle-for without names finds no group or keeps some; 1 a named group was not found, or
a deletion failed; 2 usage error or no response; 3 a named group was kept. --dry-run has the same codes.`

// groupDeleteFlags are the flags of group delete.
type groupDeleteFlags struct {
	idleFor            time.Duration
	prefix             string
	force, dryRun, yes bool
}

func groupDeleteCommand(o *options) *cobra.Command {
	var f groupDeleteFlags
	cmd := &cobra.Command{
		Use:   "delete [GROUP...]",
		Short: "Delete groups that have no members, and their offsets",
		Long:  groupDeleteHelp,
		Example: `  vtopctl group delete billing audit
  vtopctl group delete --idle-for 24h --dry-run
  vtopctl group delete --idle-for 24h --prefix job- --yes`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.check(cmd, args); err != nil {
				return err
			}
			if len(args) == 1 && f.idleFor == 0 && !f.dryRun {
				return deleteOneGroup(o, cmd, args[0], f.force)
			}
			return deleteManyGroups(o, cmd, args, f)
		},
	}
	cmd.Flags().Var(input.DurationFlag(&f.idleFor), "idle-for", "only groups that have been unused this long, such as 24h")
	cmd.Flag("idle-for").DefValue = "0" // so that the help omits it
	// The prefix is not cleaned: without a blank at its end, it would select more groups.
	cmd.Flags().StringVar(&f.prefix, "prefix", "", "with --idle-for: only groups whose id begins with this")
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "show the groups without deleting them")
	cmd.Flags().BoolVar(&f.force, "force", false, forceBacklogHelp)
	cmd.Flags().BoolVarP(&f.yes, "yes", "y", false, "don't ask for confirmation")
	return cmd
}

func (f groupDeleteFlags) check(cmd *cobra.Command, args []string) error {
	switch {
	case cmd.Flags().Changed("idle-for") && f.idleFor < time.Second:
		return usagef("--idle-for %s: want at least 1s, such as 24h", f.idleFor)
	case len(args) == 0 && f.idleFor == 0:
		return usagef("no group is selected: name groups, or try: vtopctl group delete --idle-for 24h --dry-run")
	case len(args) > 0 && f.prefix != "":
		return usagef("--prefix cannot be combined with names: use it with --idle-for alone")
	case len(args) > 1 && slices.Contains(args, ""):
		return usagef("one of the group names is empty: nothing was changed")
	}
	return refuseEmpty(cmd, "prefix")
}

func deleteOneGroup(o *options, cmd *cobra.Command, id string, force bool) error {
	if err := refuseLosingBacklog(o, cmd, id, adminapi.RangeRequest{}, force); err != nil {
		return err
	}
	if _, err := call(o, cmd, adminapi.DeleteGroup, adminapi.GroupRequest{ID: id}); err != nil {
		return err
	}
	gone := struct {
		Group   string `json:"group"`
		Deleted bool   `json:"deleted"`
	}{id, true}
	return o.print(cmd, gone, func(w io.Writer) { fmt.Fprintf(w, "group %s deleted\n", plain.Text(id)) })
}

func deleteManyGroups(o *options, cmd *cobra.Command, ids []string, f groupDeleteFlags) error {
	nodes, err := o.fleet()
	if err != nil {
		return err
	}
	named := len(ids) > 0
	if !named {
		if ids, err = selectIdleGroups(cmd, nodes, f); err != nil {
			return err
		}
	}
	bar := newWorkBar(o, cmd)
	d := groupDeleter{nodes: nodes, show: bar.show,
		req: adminapi.DeleteGroupsRequest{IdleMS: f.idleFor.Milliseconds(), Force: f.force, DryRun: f.dryRun}}
	results, err := d.run(cmd.Context(), slices.Compact(slices.Sorted(slices.Values(ids))))
	bar.close()
	if err != nil && !d.answered && cmd.Context().Err() == nil {
		return explainOldNode(err)
	}
	if err := o.print(cmd, results, func(w io.Writer) { drawGroupResults(w, results, named, f.dryRun) }); err != nil {
		return err
	}
	if cmd.Context().Err() != nil {
		return exitf(exitInterrupted, "interrupted: run the command again for the remaining groups")
	}
	return groupVerdict(results, named)
}

// selectIdleGroups lists the groups that the flags select, and asks for confirmation.
func selectIdleGroups(cmd *cobra.Command, nodes *fleet.Fleet, f groupDeleteFlags) (ids []string, _ error) {
	found, err := fleet.Ask(cmd.Context(), nodes, fleet.AskLong, adminapi.DeleteGroups,
		adminapi.DeleteGroupsRequest{IdleMS: f.idleFor.Milliseconds(), DryRun: true})
	if err != nil {
		return nil, explainOldNode(err)
	}
	for _, g := range found {
		if id := string(g.Group); strings.HasPrefix(id, f.prefix) {
			ids = append(ids, id)
		}
	}
	if len(ids) == 0 && f.prefix != input.Clean(f.prefix) {
		fmt.Fprintf(cmd.ErrOrStderr(), "no idle group begins with %q: blanks and quotes are part of --prefix\n", f.prefix)
	}
	if len(ids) == 0 || f.yes || f.dryRun {
		return ids, nil
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "This permanently deletes up to %s, with all offsets. --dry-run lists them.\n",
		display.Counted(int64(len(ids)), "group"))
	return ids, requireConsent(cmd, strconv.Itoa(len(ids)))
}

// explainOldNode replaces the error of a node that does not have the call DeleteGroups.
func explainOldNode(err error) error {
	if fleet.HasCode(err, adminapi.CodeNotFound) {
		return usagef("the node runs an older release: upgrade it, or delete one group at a time, without --idle-for and " +
			"--dry-run")
	}
	return err
}

// drawGroupResults ends with the totals. It omits the deleted groups of a selection, which may be very many.
func drawGroupResults(w io.Writer, results []groupResult, named, dryRun bool) {
	shown := slices.DeleteFunc(slices.Clone(results), func(r groupResult) bool { return r.Deleted && !named })
	if len(shown) > 0 {
		table(w, "GROUP IDLE-SINCE OUTCOME REASON", shown, func(r groupResult) row {
			return row{r.Group, r.IdleSince, strings.ReplaceAll(r.Outcome, "_", " "), r.Reason}
		})
	}
	counts := countOutcomes(results)
	text := display.Counted(counts[groupDeleted], "group") + " deleted"
	if dryRun {
		text = display.Counted(counts[groupWouldGo], "group") + " would be deleted"
	}
	for _, outcome := range []string{groupKept, groupNotFound, groupFailed} {
		if n := counts[outcome]; n > 0 {
			text += fmt.Sprintf(", %d %s", n, strings.ReplaceAll(outcome, "_", " "))
		}
	}
	fmt.Fprintln(w, text)
	if dryRun {
		fmt.Fprintln(w, "nothing was changed (--dry-run)")
	}
}

func countOutcomes(results []groupResult) map[string]int64 {
	counts := map[string]int64{}
	for _, r := range results {
		counts[r.Outcome]++
	}
	return counts
}

// groupVerdict returns the error with the exit code that groupDeleteHelp documents.
func groupVerdict(results []groupResult, named bool) error {
	switch counts := countOutcomes(results); {
	case counts[groupFailed] > 0:
		return exitf(exitFailed, "failed for %s: see vtopctl status, and run the command again",
			display.Counted(counts[groupFailed], "group"))
	case named && counts[groupNotFound] > 0:
		return exitf(exitFailed, "%s not found: vtopctl group list shows the groups",
			display.Counted(counts[groupNotFound], "group"))
	case named && counts[groupKept] > 0:
		return exitf(exitRefused, "%s kept: vtopctl group describe shows how a group is used",
			display.Counted(counts[groupKept], "group"))
	}
	return nil
}
