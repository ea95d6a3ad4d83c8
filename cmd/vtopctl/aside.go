package main

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const asideRule = `A node sets a replica aside when it was moved away or replaced. Its files may go once a majority of the range's present
voters has synced every committed record in them. Records that were deleted on purpose don't count. What cannot be
checked stays.`

// The verdicts that the commands act on.
const verdictMayGo, verdictUnchecked = "may_go", "unchecked"

func asideCommand(o *options) *cobra.Command {
	return parentCommand("aside", "Show and delete the files that nodes have set aside", asideListCommand(o),
		asidePruneCommand(o))
}

func asideListCommand(o *options) *cobra.Command {
	var req adminapi.SetAsideRequest
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List what the nodes have set aside, and whether it may go",
		Long: asideRule + ` The verdicts are:

  may go     the node deletes it by itself, unless an earlier release has set it aside: see aside prune
  waits      it is needed now, for example because voters are down
  stays      it has records that the cluster lacks, or cannot be checked. Export what you need, and delete it by hand
  unchecked  the node has not read it yet

Exit codes: 0 all nodes answered, 1 some did not, 2 usage error or no response.`,
		Example: "  vtopctl aside list\n  vtopctl aside list --node n2 -o json",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			list, err := call(o, cmd, adminapi.ListSetAside, req)
			if err != nil {
				return notStarted(err)
			}
			return errors.Join(o.print(cmd, list, func(w io.Writer) { drawSetAsideList(w, list) }), unanswered(list))
		},
	}
	cmd.Flags().StringVar(&req.Node, "node", "", "list only what this node has set aside")
	return cmd
}

func asidePruneCommand(o *options) *cobra.Command {
	var req adminapi.SetAsideRequest
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "prune",
		Short: "Delete all that was set aside and may go",
		Long: asideRule + `

Nodes apply this rule by themselves, except to the files that an earlier release has set aside. This command applies it
to all. It checks each item again, and never deletes one that waits or stays.

Exit codes: 0 all that may go is deleted, 1 a node did not answer or could not delete something, 2 usage error or no
response.`,
		Example: "  vtopctl aside prune --dry-run\n  vtopctl aside prune --node n2",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			route := adminapi.PruneSetAside
			if dryRun {
				route = adminapi.ListSetAside
			}
			list, err := pruneAll(cmd, func() (*adminapi.SetAsideList, error) { return call(o, cmd, route, req) }, dryRun)
			if list == nil {
				return notStarted(err)
			}
			return errors.Join(o.print(cmd, list, func(w io.Writer) { drawPruned(w, list, dryRun) }), err,
				pruneVerdict(list))
		},
	}
	cmd.Flags().StringVar(&req.Node, "node", "", "delete only on this node")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show what would be deleted")
	return cmd
}

// pruneAll repeats a call while it makes progress and leaves work, because a node limits the time of each. After an
// error, it also returns the result of the earlier calls.
func pruneAll(cmd *cobra.Command, prune func() (*adminapi.SetAsideList, error),
	dryRun bool) (all *adminapi.SetAsideList, err error) {
	var deleted []adminapi.SetAside
	for before := int64(-1); ; {
		list, err := prune()
		if err != nil {
			return all, err
		}
		var left int64
		for _, item := range list.Items {
			if item.Verdict == verdictUnchecked || !dryRun && item.Verdict == verdictMayGo && !item.Deleted {
				left += max(item.Bytes, 1)
			}
		}
		all = &adminapi.SetAsideList{Items: append(slices.Clone(list.Items), deleted...), Unanswered: list.Unanswered}
		if left == 0 || before >= 0 && left >= before {
			return all, nil
		}
		deleted = slices.DeleteFunc(slices.Clone(all.Items), func(i adminapi.SetAside) bool { return !i.Deleted })
		before = left
		fmt.Fprintf(cmd.ErrOrStderr(), "%s left to check or delete\n", display.Size(left))
	}
}

func unanswered(list *adminapi.SetAsideList) error {
	var errs []error
	for _, node := range slices.Sorted(maps.Keys(list.Unanswered)) {
		errs = append(errs, exitf(exitFailed, "node %s did not answer, so its files are left out: %s. It must run, and "+
			"have vtop 0.6 or later", node, list.Unanswered[node]))
	}
	return errors.Join(errs...)
}

func pruneVerdict(list *adminapi.SetAsideList) error {
	for _, item := range list.Items {
		if item.Error != "" {
			return errors.Join(unanswered(list), exitf(exitFailed, "node %s could not delete %s: %s. Check its disk, and "+
				"run the command again", item.Node, item.Path, item.Error))
		} else if item.Verdict == verdictUnchecked {
			return errors.Join(unanswered(list), exitf(exitFailed, "node %s has not read %s yet: run the command again "+
				"later", item.Node, item.Path))
		}
	}
	return unanswered(list)
}

func drawSetAside(w io.Writer, items []adminapi.SetAside) {
	table(w, "NODE RANGE SIZE CAUSE VERDICT REASON PATH", items, func(i adminapi.SetAside) row {
		verdict := i.Verdict
		if i.Deleted {
			verdict = "deleted"
		}
		return row{i.Node, i.Range, display.Size(i.Bytes), spaced(i.Cause), spaced(verdict), i.Reason, i.Path}
	})
}

func spaced(word string) string { return strings.ReplaceAll(word, "_", " ") }

// sumSetAside returns the bytes of all items, of the files that may go, and of those that were deleted.
func sumSetAside(items []adminapi.SetAside) (all, deletable, deleted int64) {
	for _, i := range items {
		if all += i.Bytes; i.Deleted {
			deleted += i.DeletableBytes
		} else {
			deletable += i.DeletableBytes
		}
	}
	return all, deletable, deleted
}

func drawSetAsideList(w io.Writer, list *adminapi.SetAsideList) {
	if len(list.Items) == 0 {
		fmt.Fprintln(w, "The nodes that answered have set nothing aside.")
		return
	}
	drawSetAside(w, list.Items)
	all, deletable, _ := sumSetAside(list.Items)
	fmt.Fprintf(w, "\n%s in %s", display.Size(all), phrase.Counted(len(list.Items), "item"))
	if deletable > 0 {
		fmt.Fprintf(w, "; vtopctl aside prune deletes the %s that may go", display.Size(deletable))
	}
	fmt.Fprintln(w)
}

func drawPruned(w io.Writer, list *adminapi.SetAsideList, dryRun bool) {
	if len(list.Items) == 0 {
		drawSetAsideList(w, list)
		return
	}
	drawSetAside(w, list.Items)
	_, deletable, deleted := sumSetAside(list.Items)
	if dryRun {
		fmt.Fprintf(w, "\nwould delete %s; nothing was changed\n", display.Size(deletable))
	} else {
		fmt.Fprintf(w, "\ndeleted %s\n", display.Size(deleted))
	}
}
