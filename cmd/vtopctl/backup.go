package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/internal/input"
	"github.com/vtop-log/vtop/internal/objstore"
	"github.com/vtop-log/vtop/internal/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func backupCommand(o *options) *cobra.Command {
	return parentCommand("backup", "Take, list, verify and purge backups", backupNowCommand(o), backupListCommand(o),
		backupVerifyCommand(o), backupPurgeCommand(o))
}

func backupPurgeCommand(o *options) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use: "purge TOPIC", Short: "Remove the records of a deleted topic from all backups", Args: cobra.ExactArgs(1),
		Long: `Removes all deleted topics with this name from all backups, so that they cannot be restored. A topic that exists is
not affected. If standard input is a terminal, you must type the name to confirm, unless you pass --yes.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if !yes && terminal(cmd.InOrStdin()) {
				fmt.Fprintf(cmd.ErrOrStderr(), "This permanently removes the deleted topic %s from all backups.\n", args[0])
				if err := confirmByName(cmd, args[0]); err != nil {
					return err
				}
			}
			gone, err := call(o, cmd, adminapi.PurgeTopic, adminapi.TopicRequest{Topic: args[0]})
			if err != nil {
				return err
			}
			return o.print(cmd, gone, func(w io.Writer) {
				fmt.Fprintf(w, "purged %s (%s)\n", counted(int64(gone.Objects), "object"), size(gone.Bytes))
			})
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "don't ask for confirmation")
	return cmd
}

func backupNowCommand(o *options) *cobra.Command {
	w := &waiter{options: o}
	cmd := &cobra.Command{
		Use: "now", Short: "Take a backup, and wait until the store has it", Args: cobra.NoArgs,
		Long: `Takes a backup that has every record acknowledged before this command, and waits until the store has it.

Exit codes: 0 complete, 1 failed or partial, 2 usage error or no response, 3 refused: the cluster has no store.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			asked, err := call(o, cmd, adminapi.RequestPoint, adminapi.None{})
			if err != nil {
				return err
			}
			b := new(adminapi.Backups)
			if err := awaitLine(w, cmd, b, func(b *adminapi.Backups) string {
				if max(b.Finished, b.Failed) > asked.Index {
					return ""
				}
				return "taking a backup"
			}, "the backup continues: see vtopctl store status", func(ctx context.Context) (*adminapi.Backups, error) {
				return ask(ctx, o, askLong, adminapi.GetBackups, adminapi.None{})
			}); err != nil {
				return err
			}
			if b.Finished < asked.Index {
				return exitf(exitFailed, "the backup failed: %s", b.Failure)
			}
			p := b.Points[len(b.Points)-1]
			err = o.print(cmd, p, func(w io.Writer) { drawPoints(w, []adminapi.Point{p}, false) })
			if p.StaleRanges > 0 {
				return exitf(exitFailed, "the backup is partial: %s could not be read; see vtopctl status",
					counted(int64(p.StaleRanges), "range"))
			}
			return err
		},
	}
	w.addFlags(cmd, "")
	return cmd
}

// storeFlags name a store that vtopctl reads itself.
type storeFlags struct{ from, cluster, credentials string }

func (f *storeFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.from, "from", "", "read this store instead of asking a cluster")
	cmd.Flags().StringVar(&f.cluster, "cluster", "", "with --from: only the points of the cluster with this id")
	cmd.Flags().Var(input.PathFlag(&f.credentials), "store-credentials",
		"file with the bucket's keys, as for vtopd (default: AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY)")
}

// open returns the store and its points.
func (f *storeFlags) open(ctx context.Context) (objstore.Store, []archive.PointKey, error) {
	store, err := objstore.Open(f.from,
		objstore.Options{CredentialsFile: f.credentials, Keys: objstore.KeysFrom(os.Getenv)})
	if err != nil {
		return nil, nil, usagef("--from: %w", err)
	}
	var cluster vtop.ClusterID
	if f.cluster != "" {
		if cluster, err = vtop.ParseUUID(f.cluster); err != nil {
			return nil, nil, usagef("--cluster: %w", err)
		}
	}
	keys, err := archive.ListPoints(ctx, store, cluster)
	if err != nil {
		return nil, nil, exitf(exitFailed, "%w", err)
	}
	return store, keys, nil
}

func backupListCommand(o *options) *cobra.Command {
	var f storeFlags
	cmd := &cobra.Command{
		Use: "list", Short: "List the points that can be restored", Args: cobra.NoArgs,
		Example: `  vtopctl backup list
  vtopctl backup list --from s3://backups/vtop    # needs no cluster`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if f.from != "" {
				points, err := f.points(cmd.Context())
				return errors.Join(o.print(cmd, points, func(w io.Writer) { drawPoints(w, points, true) }), err)
			}
			b, err := call(o, cmd, adminapi.GetBackups, adminapi.None{})
			if err != nil {
				return err
			}
			return o.print(cmd, b.Points, func(w io.Writer) { drawPoints(w, b.Points, false) })
		},
	}
	f.add(cmd)
	return cmd
}

// points returns the points that can be read, and an error for the others.
func (f *storeFlags) points(ctx context.Context) ([]adminapi.Point, error) {
	points := []adminapi.Point{}
	store, keys, failed := f.open(ctx)
	for _, key := range keys {
		switch p, err := archive.ReadPoint(ctx, store, key); {
		case err == nil:
			points = append(points, adminapi.Point{Name: key.Name(), ClusterID: p.Cluster.String(),
				Time: time.UnixMilli(p.At), Topics: p.Topics, Bytes: p.Bytes, StaleRanges: p.Stale, Deleted: p.Deleted})
		case !errors.Is(err, objstore.ErrNotFound):
			failed = exitf(exitFailed, "%w", errors.Join(failed, err))
		}
	}
	return points, failed
}

func drawPoints(w io.Writer, points []adminapi.Point, withCluster bool) {
	header := "POINT TIME TOPICS SIZE DELETED-AFTER"
	if withCluster {
		header += " CLUSTER"
	}
	table(w, header, points, func(p adminapi.Point) row {
		if withCluster {
			return row{p.Name, pointTime(p), p.Topics, size(p.Bytes), p.Deleted, p.ClusterID}
		}
		return row{p.Name, pointTime(p), p.Topics, size(p.Bytes), p.Deleted}
	})
}

const backupVerifyHelp = `Checks that every object of every point exists with its size. With --deep, it also downloads each object once and
checks every hash. vtopctl reads the store itself, so it needs access to it. With --from, it needs no cluster.

Exit codes: 0 all points can be restored, 1 the store has no point or could not be read, 2 usage error or no response,
3 an object is missing or damaged.`

func backupVerifyCommand(o *options) *cobra.Command {
	var f storeFlags
	var deep bool
	cmd := &cobra.Command{
		Use: "verify", Short: "Check that the store has everything that its points need", Long: backupVerifyHelp,
		Example: "  vtopctl backup verify --deep", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			v, err := f.verify(o, cmd, deep)
			if err != nil {
				return err
			}
			err = o.print(cmd, v, func(w io.Writer) {
				for _, problem := range v.Problems {
					fmt.Fprintln(w, plain.Line(problem))
				}
				for _, name := range v.Broken {
					fmt.Fprintln(w, "broken point", name)
				}
				fmt.Fprintf(w, "checked %s with %s (%s): %d broken\n", counted(int64(v.Points), "point"),
					counted(int64(v.Objects), "object"), size(v.Bytes), len(v.Broken))
			})
			if len(v.Broken) > 0 {
				return exitf(exitRefused, "%s cannot be restored completely. Delete the damaged objects: the next backup "+
					"uploads again what the cluster still has", counted(int64(len(v.Broken)), "point"))
			}
			return err
		},
	}
	f.add(cmd)
	cmd.Flags().BoolVar(&deep, "deep", false, "download every object and check its hashes")
	return cmd
}

func (f *storeFlags) verify(o *options, cmd *cobra.Command, deep bool) (*archive.Verdict, error) {
	var newest []adminapi.Point
	if f.from == "" {
		b, err := call(o, cmd, adminapi.GetBackups, adminapi.None{})
		if err != nil {
			return nil, err
		}
		if b.Store == "" {
			return nil, usagef("the cluster has no store: name one with --from")
		}
		f.from, f.cluster, newest = b.Store, b.ClusterID, b.Points[max(len(b.Points)-1, 0):]
	}
	store, keys, err := f.open(cmd.Context())
	if err != nil {
		return nil, err
	}
	if len(keys) == 0 {
		return nil, exitf(exitFailed, "the store has no point")
	}
	out, _ := o.progressOut(cmd)
	shown := time.Now()
	v, err := archive.Verify(cmd.Context(), store, keys, deep, func(done, total int64) {
		if time.Since(shown) > 5*time.Second {
			shown = time.Now()
			fmt.Fprintf(out, "read %s of %s\n", size(done), size(total))
		}
	})
	if err != nil {
		return nil, exitf(exitFailed, "%w", err)
	}
	for _, p := range newest { // older ones may have expired meanwhile
		if !slices.ContainsFunc(keys, func(k archive.PointKey) bool { return k.At >= p.Time.UnixMilli() }) {
			v.Problems, v.Broken = append(v.Problems, "the store lacks the cluster's last point"), append(v.Broken, p.Name)
		}
	}
	return v, nil
}

func storeCommand(o *options) *cobra.Command {
	check := &cobra.Command{
		Use: "check", Short: "Write, read, list and delete a test object from every node", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return showAndCheck(o, cmd, adminapi.CheckStore, adminapi.None{}, func(w io.Writer, all []adminapi.StoreCheck) {
				table(w, "NODE RESULT", all, func(c adminapi.StoreCheck) row { return row{c.Node, cmp.Or(c.Error, "ok")} })
			}, func(all []adminapi.StoreCheck) error {
				if slices.ContainsFunc(all, func(c adminapi.StoreCheck) bool { return c.Error != "" }) {
					return exitf(exitFailed, "not every node can use the store")
				}
				return nil
			})
		},
	}
	return parentCommand("store", "Check the object store that has the backups", check,
		showCommand(o, "status", "Show the store, the last backup and the last failure", adminapi.GetBackups, drawBackups),
		showCommand(o, "claim", "Let the points of a stopped copy of this cluster expire", adminapi.ClaimStore,
			func(w io.Writer, c *adminapi.StoreClaim) {
				fmt.Fprintf(w, "claimed %s\n", counted(int64(c.Points), "point"))
			}))
}

// pointTime is exact, so that restore --at with that time selects this point and not the one before.
func pointTime(p adminapi.Point) string { return p.Time.UTC().Format("2006-01-02T15:04:05.000Z") }

func drawBackups(w io.Writer, b *adminapi.Backups) {
	if b.Store == "" {
		fmt.Fprintln(w, "this node has no store, so it takes no backups: start every vtopd with --store")
		return
	}
	fmt.Fprintf(w, "store %s\ncluster %s\na backup every %s, kept for %s: %s\n", plain.Line(b.Store), b.ClusterID,
		milliseconds(b.IntervalMS), milliseconds(b.KeepMS), counted(int64(len(b.Points)), "point"))
	if !b.Enabled {
		fmt.Fprintln(w, "no backup is taken before vtopctl upgrade finalize")
	}
	for _, p := range slices.Backward(b.Points) {
		if p.StaleRanges == 0 {
			fmt.Fprintf(w, "last complete point %s (%s ago), %s\n", pointTime(p), time.Since(p.Time).Round(time.Second),
				size(p.Bytes))
			break
		}
	}
	if b.TieredSegments > 0 {
		fmt.Fprintf(w, "tiered: %s in %s\n", size(b.TieredBytes), counted(int64(b.TieredSegments), "segment"))
	}
	if l := b.Borrowed; l != nil {
		fmt.Fprintf(w, "keep %s: its tiered records are being copied\n", l.From)
		if l.Total > 0 {
			fmt.Fprintf(w, "%s of %s are done\n", size(l.Bytes), size(l.Total))
		}
		if l.Waiting != "" {
			fmt.Fprint(w, wrapped("the copy waits: ", plain.Line(l.Waiting)))
		}
	}
	if b.Failure != "" {
		fmt.Fprint(w, wrapped("the last attempt failed: ", plain.Line(b.Failure)))
	}
	if b.Stuck != "" {
		fmt.Fprint(w, wrapped("nothing is deleted: ", plain.Line(b.Stuck)))
	}
	for _, name := range b.Deleting {
		fmt.Fprintf(w, "topic %s is deleted after the next backup\n", name)
	}
}
