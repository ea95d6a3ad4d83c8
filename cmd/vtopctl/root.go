package main

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/cli"
	"github.com/vtop-log/vtop/cmd/vtopctl/internal/habits"
)

func rootCommand() *cobra.Command { return newRoot(new(options)) }

func newRoot(o *options) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "vtopctl",
		Short: "Inspect and manage a vtop cluster",
		Long: `Inspects and manages a vtop cluster through the admin port of any node.
A range (orders/0) is a Kafka partition. The node that holds its lease is its leader.

--endpoint or VTOPCTL_ENDPOINT names the cluster. To switch between clusters, save each with vtopctl profile create.
Exit codes: 0 success, 1 failed, 2 usage error or no response, 3 refused or data is damaged.`,
		Example: `  vtopctl status                                    # the cluster's health, and what to do about problems
  vtopctl topic produce orders --create --value hi  # write a record; topic consume reads and searches
  vtopctl lease show orders/0                       # the leader, replicas and history of one range`,
		Version:       cli.Version(),
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	o.bind(cmd)
	cmd.AddCommand(statusCommand(o), nodeCommand(o), topicCommand(o), groupCommand(o), leaseCommand(o), segmentCommand(o),
		defaultsCommand(o), txnCommand(o), clientCommand(o), quotaCommand(o), certCommand(o), userCommand(o), aclCommand(o),
		sealCommand(o), repairCommand(o), healCommand(o), balanceCommand(o), scrubCommand(o), rangeCommand(o),
		backupCommand(o), restoreCommand(o), storeCommand(o), gossipCommand(o), drillCommand(o), upgradeCommand(o),
		asideCommand(o), importCommand(o), consoleCommand(o), kubeCommand(o), profileCommand(o),
		clusterCommand(o), versionCommand(o))
	cmd.InitDefaultCompletionCmd()
	habits.AcceptFlagNames(cmd)
	helpLayout.Install(cmd)
	cli.ReadAllAsTyped(cmd)
	cli.WatchRepeats(cmd)
	explainUsageErrors(cmd)
	o.addCompletion(cmd)
	return cmd
}

func versionCommand(o *options) *cobra.Command {
	return &cobra.Command{
		Use: "version", Short: "Print the version of vtopctl (vtopctl status shows the version of vtopd)", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return o.print(cmd, map[string]string{"version": cli.Version()}, func(w io.Writer) {
				fmt.Fprintln(w, "vtopctl version", cli.Version())
			})
		},
	}
}

// explainUsageErrors improves the usage errors of cmd and all commands below it. An unknown subcommand becomes an
// error: by default cobra prints the help and exits with 0, which looks like success to a script.
func explainUsageErrors(cmd *cobra.Command) {
	for _, sub := range cmd.Commands() {
		explainUsageErrors(sub)
	}
	explainArgs(cmd)
	if !cmd.HasSubCommands() {
		return
	}
	if !cmd.Runnable() {
		cmd.RunE = func(c *cobra.Command, _ []string) error { return c.Help() }
	}
	check := cmd.Args
	cmd.Args = func(c *cobra.Command, args []string) error {
		if err := unknownSubcommand(c, args); err != nil || check == nil {
			return err
		}
		return check(c, args)
	}
	// After a mistyped subcommand, that subcommand's flags are unknown too. Report the cause.
	cmd.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		return cmp.Or(unknownSubcommand(c, c.Flags().Args()), cli.FlagError(c, err))
	})
}

// unknownSubcommand returns an error if the first argument was meant as a subcommand. For a command that takes a range
// as well as subcommands, that is assumed only if the argument resembles one of them.
func unknownSubcommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 || !cmd.HasSubCommands() {
		return nil
	}
	if placeholder(cmd.Use, 0) != "" && (strings.Contains(args[0], "/") || len(cli.SimilarCommands(cmd, args[0])) == 0) {
		return nil
	}
	return usagef("%w", cli.UnknownCommand(cmd, args[0], similarRecordCommands(cmd, args[0])...))
}

// similarRecordCommands suggests topic consume and topic produce for a typo in their short forms.
func similarRecordCommands(cmd *cobra.Command, word string) (similar []string) {
	if topic, _, _ := cmd.Find([]string{"topic"}); topic != cmd {
		for _, name := range cli.SimilarCommands(topic, word) {
			if name == "consume" || name == "produce" {
				similar = append(similar, "topic "+name)
			}
		}
	}
	return similar
}

// explainArgs adds the usage line and an example to the error for a wrong number of arguments.
func explainArgs(cmd *cobra.Command) {
	check := cmd.Args
	if check == nil {
		return
	}
	cmd.Args = func(c *cobra.Command, args []string) error {
		err := check(c, args)
		if err == nil {
			return nil
		}
		example, _, _ := strings.Cut(strings.TrimSpace(c.Example), "\n")
		if example == "" {
			example = c.CommandPath() + " --help"
		}
		return usagef("%w: want %s; try: %s", err, c.UseLine(), example)
	}
}
