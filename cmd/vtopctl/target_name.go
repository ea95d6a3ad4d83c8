package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/profiles"
	"github.com/vtop-log/vtop/internal/base/plain"
)

// risk says whether a command can lose data, or lock clients out.
type risk int

const (
	harmless risk = iota
	// rarelyLoses is for everyday changes, from which scripts expect nothing on standard error.
	rarelyLoses
	loses
)

// risks has the commands whose risk does not follow from riskyFlags. A subcommand has the risk of its parent.
var risks = map[string]risk{
	"aside prune": loses, "drill": loses, "import cancel": loses, "node remove": loses, "restore": loses,
	"store claim": loses, "txn abort": loses, "upgrade finalize": loses, "user delete": loses,
	"acl add": rarelyLoses, "user password": rarelyLoses,
	"defaults alter": rarelyLoses, "group alter": rarelyLoses, "group offsets reset": rarelyLoses,
	"import move-group": rarelyLoses, "import start": rarelyLoses, "topic alter": rarelyLoses,
	"restore status": harmless,
}

var riskyFlags = []string{"yes", "force", "accept-data-loss"}

func riskOf(cmd *cobra.Command) risk {
	if dryRun, _ := cmd.Flags().GetBool("dry-run"); dryRun {
		return harmless
	}
	if tombstone, _ := cmd.Flags().GetBool("tombstone"); tombstone {
		return rarelyLoses
	}
	for c := cmd; c.HasParent(); c = c.Parent() {
		if r, listed := risks[strings.TrimPrefix(c.CommandPath(), cmd.Root().Name()+" ")]; listed {
			return r
		}
	}
	if slices.ContainsFunc(riskyFlags, func(name string) bool { return cmd.Flags().Lookup(name) != nil }) {
		return loses
	}
	return harmless
}

// nameCluster says once which cluster a command is about to change. A person, and a script with a profile, get that
// line for any risk. Other scripts get it before a loss, unless they read JSON, perhaps from both outputs.
func (o *options) nameCluster(r risk) {
	t := &o.target
	if r == harmless || t.Profile == nil && !terminal(o.cmd.ErrOrStderr()) && (r != loses || o.output == "json") {
		return
	}
	t.announced.Do(func() {
		id, at, from := t.profileCluster(), o.endpoint, "the default endpoint"
		if id == "" {
			id, _ = o.opened.ClusterID(o.context()) // the command's own call reports the error
			at = o.opened.Endpoint()
		}
		switch {
		case t.Sets(profiles.Endpoint) || t.Profile != nil && id != "" && id == t.Profile.ClusterID:
			from = "profile " + t.Profile.Name
		case o.flags.Changed("endpoint"):
			from = "from --endpoint"
		case t.named:
			from = "from the environment"
		}
		line := fmt.Sprintf("%s at %s (%s)", strings.TrimSpace("cluster "+id), at, from)
		fmt.Fprintln(o.cmd.ErrOrStderr(), plain.Line(line))
	})
}
