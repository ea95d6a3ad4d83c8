package main

import (
	"cmp"
	"context"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/cmd/internal/cli"
	"github.com/vtop-log/vtop/cmd/internal/clientflags"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/cmd/internal/profiles"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// options are the flags that every command has.
type options struct {
	endpoint string
	output   string
	tls      tlsid.Files
	timeout  time.Duration
	flags    *pflag.FlagSet

	// cmd is the command that runs, and watch observes its waits. Both are nil during shell completion.
	cmd    *cobra.Command
	watch  *watch
	risk   risk
	target target

	open    sync.Once
	opened  *fleet.Fleet
	openErr error
	// usesAdmin says that the command's cluster is the one at the admin endpoint.
	usesAdmin atomic.Bool
}

// bind adds the options to the root command.
func (o *options) bind(cmd *cobra.Command) {
	f := cmd.PersistentFlags()
	o.flags, o.output = f, "table"
	f.String(profiles.Flag, "", "use the cluster of this profile, and ignore the variables (default: VTOPCTL_PROFILE)")
	f.StringVar(&o.endpoint, "endpoint", cmp.Or(os.Getenv(variableFor("endpoint")), defaultEndpoint),
		"admin address of any node, HOST[:PORT]; with a comma-separated list, the first node that responds is used")
	f.VarP(input.KeywordFlag(&o.output), "output", "o", "output format: table or json")
	f.DurationVar(&o.timeout, "timeout", 0, "stop the command after this long, such as 10s, and say what it waited for")
	f.StringVar(&o.tls.Cert, "tls-cert", os.Getenv(variableFor("tls-cert")),
		"operator's certificate (from vtopctl cert issue --operator)")
	f.StringVar(&o.tls.Key, "tls-key", os.Getenv(variableFor("tls-key")), "private key for --tls-cert")
	f.StringVar(&o.tls.CA, "tls-ca", os.Getenv(variableFor("tls-ca")), "certificate of the cluster's CA")
	completeFlag(cmd, profiles.Flag, completeProfiles)
	cmd.PersistentPreRunE = o.prepare
}

// overridable are the flags that an alias or a wrapper sets, and its caller may set again. For any other flag, two
// values may both be meant.
var overridable = append([]string{"output", "timeout", profiles.Flag}, profiles.Settings...)

// prepare runs before every command.
func (o *options) prepare(cmd *cobra.Command, args []string) error {
	if cmd.Name() == cobra.ShellCompRequestCmd { // its flags are not parsed yet
		return nil
	}
	for _, repeat := range cli.Repeats(cmd.Flags()) {
		if !slices.Contains(overridable, repeat.Flag) {
			return usagef("%s", repeat.Refusal())
		}
		warnf(cmd, "%s", repeat)
	}
	if o.output != "table" && o.output != "json" {
		return usagef("-o %s: want table or json", o.output)
	}
	if o.timeout < 0 {
		return usagef("--timeout %s: want a time such as 10s, or 0 for none", o.timeout)
	}
	if err := cleanFlags(cmd.Flags()); err != nil {
		return err
	}
	o.cmd, o.risk = cmd, riskOf(cmd)
	if o.chooseTarget(cmd.Flags()); o.target.err != nil && o.flags.Changed(profiles.Flag) {
		return o.target.err
	}
	ctx := clientflags.WithEnvironment(cmd.Context(), o.target.Getenv)
	ctx, o.watch = startWatch(ctx, cmd.ErrOrStderr(), o.timeout, o.diagnose)
	cmd.SetContext(ctx)
	o.cleanArgs(cmd, args)
	warnOfStrayVariables(cmd)
	return nil
}

// finish ends the watch, and returns the command's error with all that is known about its cause.
func (o *options) finish(err error) error {
	if o.watch != nil {
		err = o.watch.finish(err)
	}
	return o.target.explain(err)
}

// context returns the context of the command that runs.
func (o *options) context() context.Context {
	if o.cmd == nil {
		return context.Background()
	}
	return o.cmd.Context()
}

// variableFor returns the environment variable that sets a flag.
func variableFor(flag string) string { return cli.Variable(variablePrefix, flag) }

const variablePrefix = clientflags.VariablePrefix
