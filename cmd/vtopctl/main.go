// Command vtopctl inspects and manages a vtop cluster.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/cmd/internal/cli"
	"github.com/vtop-log/vtop/cmd/internal/clientflags"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// Exit codes of vtopctl. Their comments are the table in docs/reference.md.
const (
	exitOK          = 0   // success
	exitFailed      = 1   // the operation failed, or a check did not pass
	exitUsage       = 2   // wrong usage, or no node could be reached
	exitRefused     = 3   // the request, a login or a certificate was refused, or a segment is damaged
	exitInterrupted = 130 // interrupted; an operation that has started continues in the cluster
	defaultPort     = "9642"
	defaultEndpoint = "127.0.0.1:" + defaultPort
)

// exitError is an error with an exit code.
type exitError struct {
	code int
	err  error
}

func (e *exitError) Error() string { return e.err.Error() }
func (e *exitError) Unwrap() error { return e.err }

func exitf(code int, format string, args ...any) error {
	return &exitError{code, fmt.Errorf(format, args...)}
}

func usagef(format string, args ...any) error { return exitf(exitUsage, format, args...) }

func main() {
	cli.PreventCoreDumps()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	root := rootCommand()
	err := cli.CheckDashes(root, os.Args[1:])
	if err == nil {
		err = root.ExecuteContext(ctx)
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "vtopctl:", plain.Lines(err.Error()))
		var refusal *adminapi.Error
		if errors.As(err, &refusal) && refusal.Hint != "" {
			fmt.Fprintln(os.Stderr, "hint:", plain.Line(refusal.Hint))
		}
	}
	os.Exit(exitCode(err))
}

// exitCode maps an error to an exit code. For an error from a node, its code decides. Any other error that is not an
// exitError counts as a usage error or an unreachable endpoint.
func exitCode(err error) int {
	var marked *exitError
	var refusal *adminapi.Error
	switch {
	case err == nil:
		return exitOK
	case errors.As(err, &marked):
		return marked.code
	case errors.Is(err, clientflags.ErrInterrupted):
		return exitInterrupted
	case errors.As(err, &refusal):
		switch refusal.Code {
		case adminapi.CodeInvalid, adminapi.CodeUnreachable:
			return exitUsage
		case adminapi.CodeNotAllowed, adminapi.CodeCertificate, adminapi.CodeConflict, adminapi.CodeFenced,
			adminapi.CodeNeverWritten, adminapi.CodeNoSource:
			return exitRefused
		}
		return exitFailed
	}
	return exitUsage
}

// options are the flags that every command has.
type options struct {
	endpoint string
	output   string
	tls      tlsid.Files
	// variables are the environment variables that set any of the options above.
	variables []string
	flags     *pflag.FlagSet

	open    sync.Once
	opened  *fleet.Fleet
	openErr error
}

func rootCommand() *cobra.Command {
	o := &options{output: "table"}
	cmd := &cobra.Command{
		Use:   "vtopctl",
		Short: "Inspect and manage a vtop cluster",
		Long: `Inspects and manages a vtop cluster through the admin port of any node.
A range (orders/0) is a Kafka partition. The node that holds its lease is its leader.

  vtopctl status                           show the cluster's health, and what to do about problems
  vtopctl console                          see and manage the cluster in a browser
  vtopctl topic list --sort bytes          list the topics, the largest first
  vtopctl topic consume orders --key K     find records; topic produce writes them
  vtopctl client list --topic orders       show who writes and reads a topic
  vtopctl group describe billing           show a consumer group's lag, and why it is stuck
  vtopctl lease list                       list the leader and offsets of each range
  vtopctl lease show orders/0              show the replicas and history of one range
  vtopctl lease transfer orders/0 --to n2  make n2 the leader
  vtopctl node safe-to-stop n2             check whether n2 can be restarted now
  vtopctl repair orders/0 --node n4        rebuild a missing, damaged or lagging replica
  vtopctl node drain n2                    move everything off a node before you remove it
  vtopctl user create alice                create a user for Kafka clients
  vtopctl acl status                       list the requests that the ACLs would refuse
  vtopctl scrub                            verify all sealed segments
  vtopctl drill leader-kill                kill leaders under load, and check that no record is lost

VTOPCTL_ENDPOINT, VTOPCTL_TLS_CERT, VTOPCTL_TLS_KEY and VTOPCTL_TLS_CA set the defaults of the corresponding flags.
Exit codes: 0 success, 1 failed, 2 usage error or no response, 3 refused or data is damaged.`,
		Version:       cli.Version(),
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	f := cmd.PersistentFlags()
	o.flags = f
	f.StringVar(&o.endpoint, "endpoint", cmp.Or(os.Getenv(variableFor("endpoint")), defaultEndpoint),
		"admin address of any node, HOST[:PORT]; with a comma-separated list, the first node that responds is used")
	f.VarP(input.KeywordFlag(&o.output), "output", "o", "output format: table or json")
	f.StringVar(&o.tls.Cert, "tls-cert", os.Getenv(variableFor("tls-cert")),
		"operator's certificate (from vtopctl cert issue --operator)")
	f.StringVar(&o.tls.Key, "tls-key", os.Getenv(variableFor("tls-key")), "private key for --tls-cert")
	f.StringVar(&o.tls.CA, "tls-ca", os.Getenv(variableFor("tls-ca")), "certificate of the cluster's CA")
	cmd.PersistentPreRunE = o.prepare
	cmd.AddCommand(statusCommand(o), nodeCommand(o), topicCommand(o), groupCommand(o), leaseCommand(o), segmentCommand(o),
		defaultsCommand(o), txnCommand(o), clientCommand(o), quotaCommand(o), certCommand(o), userCommand(o), aclCommand(o),
		sealCommand(o), repairCommand(o), healCommand(o), balanceCommand(o), scrubCommand(o), rangeCommand(o),
		backupCommand(o), restoreCommand(o), storeCommand(o), gossipCommand(o), drillCommand(o), upgradeCommand(o),
		asideCommand(o), importCommand(o), consoleCommand(o), kubeCommand(o), versionCommand(o))
	cmd.InitDefaultCompletionCmd()
	acceptKafkaNames(cmd)
	cli.ReadAllAsTyped(cmd)
	cli.WatchRepeats(cmd)
	explainUsageErrors(cmd)
	o.addCompletion(cmd)
	return cmd
}

// prepare runs before every command.
func (o *options) prepare(cmd *cobra.Command, args []string) error {
	for _, repeat := range cli.Repeats(cmd.Flags()) {
		warnf(cmd, "%s", repeat)
	}
	for _, flag := range []string{"endpoint", "tls-cert", "tls-key", "tls-ca"} {
		if !o.flags.Changed(flag) && os.Getenv(variableFor(flag)) != "" {
			o.variables = append(o.variables, variableFor(flag))
		}
	}
	if o.output != "table" && o.output != "json" {
		return usagef("-o %s: want table or json", o.output)
	}
	if err := cleanFlags(cmd.Flags()); err != nil {
		return err
	}
	o.cleanArgs(cmd, args)
	warnOfStrayVariables(cmd)
	return nil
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
	return usagef("%w", cli.UnknownCommand(cmd, args[0]))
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

// variableFor returns the environment variable that sets a flag.
func variableFor(flag string) string { return cli.Variable(variablePrefix, flag) }

const variablePrefix = clientflags.VariablePrefix
