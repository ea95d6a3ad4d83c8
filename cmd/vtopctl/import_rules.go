package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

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
