// Command vtopd runs one node of a vtop cluster, or with dev a whole cluster on loopback.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/child"
	"github.com/vtop-log/vtop/cmd/internal/cli"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/internal/node"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/transport"
)

var errUsage = node.ErrUsage

func main() {
	abortOnCrash()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	err := executeArgs(ctx, os.Args[1:])
	stop()
	switch {
	case err == nil:
		os.Exit(exitOK)
	case errors.Is(err, errUsage), errors.Is(err, transport.ErrWrongGeneration), errors.Is(err, storage.ErrBadDirectory),
		errors.Is(err, feature.ErrNewer):
		fmt.Fprintln(os.Stderr, "vtopd:", plain.Lines(err.Error()))
		os.Exit(exitUsage)
	default:
		fmt.Fprintln(os.Stderr, "vtopd:", plain.Lines(err.Error()))
		os.Exit(exitFailed)
	}
}

func executeArgs(ctx context.Context, args []string) error {
	root := rootCommand()
	if err := cli.CheckDashes(root, args); err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	return root.ExecuteContext(ctx)
}

// noArgs rejects positional arguments with a usage error.
func noArgs(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		return fmt.Errorf("%w: %w", errUsage, cli.UnknownCommand(cmd, args[0]))
	}
	return nil
}

func rootCommand() *cobra.Command {
	c := defaults()
	var checkOnly bool
	cmd := &cobra.Command{
		Use:   "vtopd",
		Short: "Run one node of a vtop cluster",
		Long: `Runs one node of a vtop cluster: a replicated commit log for any Kafka client.

Run the same command on every machine, with that machine's name and addresses:
  vtopd --node-id n1 --peer-addr 10.0.0.1:9640 ... --join 10.0.0.1:9640,10.0.0.2:9640,10.0.0.3:9640
Empty nodes wait until you create the cluster with vtopctl cluster init. vtopctl cluster plan writes their settings.

Flags override environment variables (--node-id is VTOP_NODE_ID), which override the file given by --config.
On SIGTERM the node transfers its leases and exits without losing data, normally within ten seconds.

Exit codes: 0 stopped on request, 1 failed, 2 invalid settings or damaged data directory,
5 the disk hung for longer than --disk-stall-limit. A crash ends the process with a signal.`,
		Version:       cli.Version(),
		Args:          noArgs,
		SilenceUsage:  true,
		SilenceErrors: true,
		PersistentPreRun: func(cmd *cobra.Command, _ []string) {
			if cmd.HasParent() { // a node warns once it knows the format of its log
				warnOfRepeats(c.Logs.Audit(cmd.ErrOrStderr()), cli.Repeats(cmd.Flags()))
			}
		},
		RunE: func(cmd *cobra.Command, _ []string) error {
			repeats := cli.Repeats(cmd.Flags())
			err := merge(cmd.Flags(), &c, os.LookupEnv)
			if c.WithoutSecrets = checkOnly && os.Getenv(withoutSecretsVariable) != ""; err == nil {
				err = errors.Join(c.validate(), c.explained(c.Hazards()))
			}
			// A mistyped variable may be the cause of an error. --log-level does not hide the warnings.
			log := c.Logs.Audit(cmd.ErrOrStderr())
			warnOfStrayVariables(log, os.Environ())
			warnOfRepeats(log, append(repeats, repeatedListenerSettings(c.ListenerSettings)...))
			if err != nil {
				return fmt.Errorf("%w: %w", errUsage, err)
			}
			if checkOnly {
				return checkConfig(cmd, c, log)
			}
			return run(child.UntilParentEnds(cmd.Context()), c)
		},
	}
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return fmt.Errorf("%w: %w", errUsage, cli.FlagError(cmd, err))
	})
	cmd.Flags().BoolVar(&checkOnly, "check-config", false, "check the settings and certificates, then exit")
	if os.Getenv(withoutSecretsVariable) != "" {
		cmd.Version = ""
		cmd.Flags().Bool("version", false, "ignored, because "+withoutSecretsVariable+" is set")
	}
	bindFlags(cmd.Flags(), &c)
	cmd.AddCommand(devCommand(), recoverCommand(), markRestoredCommand(), upgradeCheckCommand(), helperCommand(),
		janitorCommand())
	cli.ReadAllAsTyped(cmd)
	cli.WatchRepeats(cmd)
	return cmd
}

// withoutSecretsVariable is for the chart: Argo CD checks the settings before it applies the Secrets that they need. The
// chart also passes --version, with which an earlier vtopd succeeds instead of missing those Secrets.
const withoutSecretsVariable = "CHART_WITHOUT_SECRETS"

// checkConfig finishes the checks of a normal start without opening a port or writing a file, so it is safe to use
// while the node runs.
func checkConfig(cmd *cobra.Command, c config, log hclog.Logger) error {
	if c.WithoutSecrets {
		fmt.Fprintln(cmd.OutOrStdout(), "the settings are valid; their keys and files were not checked")
		return nil
	}
	if err := c.CheckFiles(log); err != nil {
		return c.sources.explain(err)
	}
	fmt.Fprintf(cmd.OutOrStdout(), "configuration is valid: node %s, data directory %s\n", c.Name, c.DataDir)
	return nil
}
