package main

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const importPlanHelp = `Lists the topics and groups that would move, the permissions that the login lacks, transactions that stay open, and
what cannot be carried over. It changes nothing in either cluster, and takes at least five seconds.

Exit codes: 0 no obstacle, 1 an obstacle, 2 usage error or no response, 3 the source cannot be used.`

func importPlanCommand(o *options) *cobra.Command {
	given := new(importFlags)
	cmd := &cobra.Command{
		Use: "plan", Short: "Show what a move from another cluster involves", Long: importPlanHelp, Args: cobra.NoArgs,
		Example: "  vtopctl import plan --from kafka1:9092 --topics 'orders,billing-.*'",
		RunE: func(cmd *cobra.Command, _ []string) error {
			req := given.ImportSettings
			req.Topics, req.Exclude = cmp.Or(strings.Join(given.topics, ","), ".*"), strings.Join(given.exclude, ",")
			if _, err := listImports(o, cmd); err != nil {
				return err
			}
			if err := sourceAddresses(req.From); err != nil {
				return err
			}
			return showAndCheck(o, cmd, adminapi.PlanImport, req, drawImportPlan, func(p *adminapi.ImportPlan) error {
				if len(p.Obstacles) > 0 {
					return exitf(exitFailed, "the move has %s", phrase.Counted(len(p.Obstacles), "obstacle"))
				}
				return nil
			})
		},
	}
	given.addSourceFlags(cmd)
	cmd.Flags().StringArrayVar(&given.exclude, "exclude", nil, "topics to leave out, as for --topics")
	return cmd
}

func drawImportPlan(w io.Writer, p *adminapi.ImportPlan) {
	var total int64
	table(w, "TOPIC RANGES SIZE COMPACTED", p.Topics, func(t adminapi.PlannedTopic) row {
		return row{t.Name, t.Ranges, display.Size(t.Bytes), t.Compacted}
	})
	for _, t := range p.Topics {
		total = display.IfKnown(total, t.Bytes, total+t.Bytes)
	}
	fmt.Fprintf(w, "size of one replica, without tiered records: %s. Allow twice that: retention counts from the copy\n",
		display.Size(total))
	if len(p.Groups) > 0 {
		table(w, "GROUP TOPICS MEMBERS", p.Groups, func(g adminapi.PlannedGroup) row {
			return row{g.Group, phrase.SomeOf(g.Topics), phrase.SomeOf(g.Clients)}
		})
	}
	drawReasons(w, "notes:", p.Notes)
	drawReasons(w, "obstacles:", p.Obstacles)
}

const copyRulesHelp = `Adds all %s of the source once, whichever topics the import has. It removes and replaces nothing,
and lists what it leaves out. Run it again for later additions.

Exit codes: 0 copied, 1 unknown import, 2 usage error or no response, 3 refused.`

// importRulesCommand returns copy-acls or copy-quotas.
func importRulesCommand(o *options, noun string,
	route adminapi.Route[adminapi.CopyRulesRequest, *adminapi.ImportedRules]) *cobra.Command {
	var req adminapi.CopyRulesRequest
	cmd := &cobra.Command{
		Use: "copy-" + strings.ToLower(noun) + "s IMPORT", Short: "Add the source's " + noun + "s to this cluster",
		Long: fmt.Sprintf(copyRulesHelp, noun+"s"), Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			req.Name = args[0]
			return show(o, cmd, route, req, func(w io.Writer, r *adminapi.ImportedRules) { drawImportedRules(w, noun, r) })
		},
	}
	cmd.Flags().BoolVar(&req.DryRun, "dry-run", false, "list them, and change nothing")
	return cmd
}

func drawImportedRules(w io.Writer, noun string, r *adminapi.ImportedRules) {
	for _, rule := range r.Added {
		fmt.Fprintln(w, "+", plain.Line(rule))
	}
	drawReasons(w, "left out:", r.Skipped)
	fmt.Fprintf(w, "%s: %d new, %d already here, %d left out\n", noun+"s", len(r.Added), r.Existing, len(r.Skipped))
	for _, note := range r.Notes {
		fmt.Fprint(w, wrapped("note: ", note))
	}
	if r.DryRun {
		fmt.Fprintln(w, "dry run: nothing was changed")
	}
}
