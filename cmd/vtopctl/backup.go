package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func backupCommand(o *options) *cobra.Command {
	return parentCommand("backup", "Take, list, verify and purge backups", backupNowCommand(o), backupListCommand(o),
		backupVerifyCommand(o), backupPurgeCommand(o), backupSafeCommand(o))
}

const backupNowHelp = `Takes a backup that has every record acknowledged before this command, and waits until the store has it.

Exit codes: 0 complete, 1 failed or partial, 2 usage error or no response, 3 refused: the cluster takes no backups.`

func backupNowCommand(o *options) *cobra.Command {
	w := &waiter{options: o}
	cmd := &cobra.Command{
		Use: "now", Short: "Take a backup, and wait until the store has it", Long: backupNowHelp, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return takeBackup(w, cmd) },
	}
	w.addFlags(cmd, "")
	return cmd
}

func takeBackup(w *waiter, cmd *cobra.Command) error {
	asked, err := call(w.options, cmd, adminapi.RequestPoint, adminapi.None{})
	if err != nil {
		return err
	}
	b := new(adminapi.Backups)
	taken := func() bool { return b.Last != nil && b.Last.Index > asked.Index }
	if err := awaitLine(w, cmd, b, func(*adminapi.Backups) string {
		if taken() || b.Failure != "" && b.FailedIndex >= asked.Index {
			return ""
		}
		if strings.Contains(b.Failure, objstore.ErrUnavailable.Error()) {
			return backupProgress(b) + "; " + plain.Line(b.Failure)
		}
		return backupProgress(b)
	}, "the backup continues: see vtopctl store status", func(ctx context.Context) (*adminapi.Backups, error) {
		return ask(ctx, w.options, fleet.AskLong, adminapi.GetBackups, adminapi.None{})
	}); err != nil {
		return err
	}
	if taken() {
		err = w.print(cmd, b.Last, func(out io.Writer) { drawPoints(out, []adminapi.Point{*b.Last}) })
	}
	if !taken() || b.Last.StaleRanges > 0 {
		return exitf(exitFailed, "the backup failed: %s", b.Failure)
	}
	return err
}

func backupProgress(b *adminapi.Backups) string {
	text := "taking a backup"
	if b.UploadedBytes+b.WaitingBytes > 0 {
		text += fmt.Sprintf(": uploaded %s of at least %s", display.Size(b.UploadedBytes),
			display.Size(b.UploadedBytes+b.WaitingBytes))
	}
	return text
}

func backupListCommand(o *options) *cobra.Command {
	var f storeFlags
	cmd := &cobra.Command{
		Use: "list", Short: "List the backups, oldest first", Args: cobra.NoArgs,
		Long: "Lists the points that the cluster keeps, without reading the store. With --from, it lists those in a store.",
		Example: `  vtopctl backup list
  vtopctl backup list --from s3://backups/vtop    # needs no cluster`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if f.given(cmd) {
				return listStored(o, cmd, f)
			}
			b, err := call(o, cmd, adminapi.GetBackups, adminapi.None{})
			if err != nil {
				return err
			}
			if b.Off != "" {
				fmt.Fprintln(cmd.ErrOrStderr(), "no backups are taken:", b.Off)
			}
			return o.print(cmd, b.Points, func(w io.Writer) { drawPoints(w, b.Points) })
		},
	}
	f.add(cmd)
	return cmd
}

// listStored prints the points of a store that can be read, and returns an error for the others.
func listStored(o *options, cmd *cobra.Command, f storeFlags) error {
	store, keys, err := f.open(cmd)
	if err != nil {
		return err
	}
	summaries, err := archive.ReadSummaries(cmd.Context(), store, keys)
	points := archive.DescribeStored(cmd.Context(), store, summaries)
	return cmp.Or(o.print(cmd, points, func(w io.Writer) { drawPointsByCluster(w, points) }), storeExit(err))
}

const sameKeyAdvice = "Start every vtopd with the same --backup-key-file"

func drawPoints(w io.Writer, points []adminapi.Point) {
	table(w, "POINT TIME STATE TOPICS SIZE", points, func(p adminapi.Point) row {
		return row{p.Name, pointTime(p), p.State, p.Topics, display.Size(p.Bytes)}
	})
	for _, state := range []string{archive.StateNoPasswords, archive.StateKeysDiffer} {
		if slices.ContainsFunc(points, func(p adminapi.Point) bool { return p.State == state }) {
			fmt.Fprintf(w, "%s: the point has all records, but a restore may not bring the users back. %s\n", state,
				sameKeyAdvice)
		}
	}
}

func drawPointsByCluster(w io.Writer, points []adminapi.Point) {
	clusters := map[string][]adminapi.Point{}
	for _, p := range points {
		clusters[p.ClusterID] = append(clusters[p.ClusterID], p)
	}
	for _, id := range slices.Sorted(maps.Keys(clusters)) {
		fmt.Fprintln(w, "cluster", id)
		drawPoints(w, clusters[id])
	}
}

func pointTime(p adminapi.Point) string { return archive.TimeText(p.Time.UnixMilli()) }

func backupPurgeCommand(o *options) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use: "purge TOPIC", Short: "Remove the records of a deleted topic from all backups", Args: cobra.ExactArgs(1),
		Long: `Removes all deleted topics with this name permanently from all backups. A topic that exists is not affected.
If standard input is a terminal, you must type the name to confirm, unless you pass --yes.

Exit codes: 0 purged, 1 the store failed or has locked some objects, 2 usage error or no response, 3 refused: nothing was purged.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if !yes && terminal(cmd.InOrStdin()) {
				fmt.Fprintf(cmd.ErrOrStderr(), "This permanently removes the deleted topic %s from all backups.\n",
					plain.Line(args[0]))
				if err := confirmByName(cmd, args[0]); err != nil {
					return err
				}
			}
			gone, err := call(o, cmd, adminapi.PurgeTopic, adminapi.TopicRequest{Topic: args[0]})
			if err != nil {
				return err
			}
			return o.print(cmd, gone, func(w io.Writer) {
				fmt.Fprintf(w, "purged %s (%s)\n", display.Counted(int64(gone.Objects), "object"), display.Size(gone.Bytes))
			})
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "don't ask for confirmation")
	return cmd
}
