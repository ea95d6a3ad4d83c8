package main

import (
	"cmp"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/dustin/go-humanize"
	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/cmd/vtopd/internal/dev"
	"github.com/vtop-log/vtop/internal/base/diskreserve"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/node"
	"github.com/vtop-log/vtop/storage/vfs"
)

const devHelp = `Starts three nodes on loopback, each in its own process. A node that exits is restarted after two seconds, so you can
experiment with kill -9 and vtopctl drill.

The first node uses the default ports: kcat -b 127.0.0.1:9092 and vtopctl without flags connect to it. If the ports are
in use, move them with --port-base. Ctrl-C shuts the cluster down. The next vtopd dev continues with the same data.
The cluster keeps its backups in the directory backups, next to those of the nodes. The printed link opens
the console, which shows the cluster in a browser.

A test starts its own cluster like this, and reads the addresses from the one line on standard output:
  vtopd dev --port-base 0 --ephemeral --exit-with-parent -o json

The flags of vtopd work too, such as --config and --kafka-sasl-mechanisms, and apply to every node. Names, addresses and
directories are the exception. --kafka-user, --schema-registry and the flags next to them are for the console.`

func devCommand() *cobra.Command {
	cfg, output := dev.Config{DataDir: "./vtop-data", Client: new(dev.Client)}, "text"
	var settings devSettings
	cmd := &cobra.Command{
		Use: "dev", Short: "Start a local cluster to try vtop, or for a test", Long: devHelp, Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			// A script may stop reading at "ready". Unlike signal.Ignore, this is not passed on to the nodes.
			signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
			if cfg.Ephemeral && cmd.Flags().Changed("data-dir") {
				return fmt.Errorf("%w: --ephemeral deletes its data, so it takes no --data-dir; TMPDIR says where the "+
					"temporary directory is", errUsage)
			}
			switch cfg.Out = cmd.OutOrStdout(); output {
			case "json":
				cfg.Out, cfg.JSON = cmd.ErrOrStderr(), cmd.OutOrStdout()
			case "text":
			default:
				return fmt.Errorf("%w: --output %q: want text or json", errUsage, output)
			}
			if err := cfg.Validate(); err != nil {
				return err
			}
			if err := prepareDev(cmd, &cfg, &settings); err != nil {
				return err
			}
			return dev.Run(cmd.Context(), cfg)
		},
	}
	f := cmd.Flags()
	f.Var(input.PathFlag(&cfg.DataDir), "data-dir", "parent of the nodes' data directories")
	f.IntVar(&cfg.Nodes, "nodes", 3, "number of nodes")
	f.IntVar(&cfg.PortBase, "port-base", dev.DefaultPortBase,
		"Kafka port of the first node; all other ports move by the same amount (0: free ports)")
	f.BoolVar(&cfg.Ephemeral, "ephemeral", false, "keep the data in a temporary directory, which is deleted at the end")
	f.BoolVar(&cfg.ExitWithParent, "exit-with-parent", false, "stop when the process that started this one ends")
	f.VarP(input.KeywordFlag(&output), "output", "o", "text, or json for one line with the addresses when ready")
	cfg.Client.Bind(cmd)
	settings.bind(f)
	cmd.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		settings.flags.VisitAll(func(f *pflag.Flag) { f.Hidden = true }) // only now, so that typos get suggestions
		cmd.Root().HelpFunc()(cmd, args)
	})
	return cmd
}

// prepareDev checks the settings of the nodes and of the console, and adds them to cfg.
func prepareDev(cmd *cobra.Command, cfg *dev.Config, settings *devSettings) error {
	first, err := settings.apply(cfg, cmd.ErrOrStderr())
	if err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	if cfg.Ephemeral {
		if err := checkRoom(os.TempDir(), cfg.Nodes, first); err != nil {
			return fmt.Errorf("%w: %w", errUsage, err)
		}
	}
	listeners, err := first.LoadListeners()
	if err != nil {
		return first.sources.explain(err)
	}
	if err := first.CheckFiles(hclog.NewNullLogger()); err != nil { // a node starts in spite of what remains
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", strings.TrimPrefix(err.Error(), errUsage.Error()+": "))
	}
	if err := cfg.Client.Open(cmd, listeners[0]); err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	return nil
}

// checkRoom refuses a temporary directory in which new nodes would become ready, but take no record.
func checkRoom(dir string, nodes int, c config) error {
	free, total, err := vfs.OS().Free(dir)
	if err != nil {
		return nil // creating the directory fails with a better error
	}
	each := uint64(cmp.Or(c.JournalSize, node.MinJournal)) + diskreserve.RaftLog + diskreserve.Start
	if need := uint64(nodes)*each + cmp.Or(c.DiskReserve, diskreserve.Default(total)); free < need {
		return fmt.Errorf("--ephemeral: %s has %s free, want at least %s: free some space, set TMPDIR, or lower "+
			"--disk-reserve", dir, humanize.IBytes(free), humanize.IBytes(need))
	}
	return nil
}

// janitorCommand is the internal command that deletes the data of vtopd dev --ephemeral.
func janitorCommand() *cobra.Command {
	return &cobra.Command{
		Use: dev.JanitorCommand, Hidden: true, Args: noArgs,
		RunE: func(*cobra.Command, []string) error { return dev.RunJanitor(os.Stdin, os.Stdout) },
	}
}
