package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/cmd/internal/profiles"
	"github.com/vtop-log/vtop/internal/base/plain"
)

// riskyFlags mark the commands that can lose data, or lock clients out. riskyCommands has those without such a flag,
// and includes their subcommands.
var (
	riskyFlags    = []string{"yes", "force", "accept-data-loss"}
	riskyCommands = []string{"aside prune", "drill", "group alter", "group offsets reset", "import cancel",
		"import move-group", "import start", "node remove", "restore cancel", "store claim", "txn abort",
		"upgrade finalize", "user delete"}
)

func isRisky(cmd *cobra.Command) bool {
	path := strings.TrimPrefix(cmd.CommandPath(), cmd.Root().Name()+" ") + " "
	return path == "restore " || // it can replace the offsets of groups
		slices.ContainsFunc(riskyFlags, func(name string) bool { return cmd.Flags().Lookup(name) != nil }) ||
		slices.ContainsFunc(riskyCommands, func(risky string) bool { return strings.HasPrefix(path, risky+" ") })
}

// nameCluster says which cluster a risky command is about to change, before its preview and its question. A script that
// reads JSON may have joined both outputs, so it gets the line only if it uses a profile.
func (o *options) nameCluster(f *fleet.Fleet) {
	t := &o.target
	if o.cmd == nil || !isRisky(o.cmd) || o.output == "json" && t.Profile == nil && !terminal(o.cmd.ErrOrStderr()) {
		return
	}
	id, _ := f.ClusterID(o.context()) // the command's own call reports the error
	from := "the default endpoint"
	switch {
	case t.Sets(profiles.Endpoint) || t.Profile != nil && id != "" && id == t.Profile.ClusterID:
		from = "profile " + t.Profile.Name
	case o.flags.Changed("endpoint"):
		from = "from --endpoint"
	case t.named:
		from = "from the environment"
	}
	fmt.Fprintln(o.cmd.ErrOrStderr(), plain.Line(fmt.Sprintf("%s at %s (%s)", strings.TrimSpace("cluster "+id),
		f.Endpoint(), from)))
}
