package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/cmd/vtopctl/internal/restoredrill"
	"github.com/vtop-log/vtop/internal/service/archive"
)

const drillRestoreHelp = `Proves that the last complete backup restores. The drill starts a scratch cluster on this machine's loopback address,
restores the point into it, and hashes every segment again. It compares these roots and all group offsets with the
point, reports the recovery point and the recovery time, and removes the scratch cluster.

It only reads the store. With --from, it needs no cluster. Only the drill has the keys to the scratch cluster's ports,
and only your user can read its files.

A point without records proves nothing. Neither does one that lacks all of the cluster's topics, or restored ones.

Exit codes: 0 passed, 1 the backup did not restore, differs or proves nothing, 2 the drill could not begin,
130 interrupted.`

// maxScratchNodes is enough for the usual replication factors.
const maxScratchNodes = 5

// drillRestoreCommand shadows the flags that the other drills share, and refuses those that it does not have.
func drillRestoreCommand(o *options, shared *pflag.FlagSet) *cobra.Command {
	var cfg restoredrill.Config
	var store storeFlags
	var html string
	cmd := &cobra.Command{
		Use: "restore", Short: "Restore the last backup into a scratch cluster, and compare it", Long: drillRestoreHelp,
		Example: "  vtopctl drill restore\n  vtopctl drill restore --from /mnt/backups --dir /mnt/scratch --html report.html",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			cmd.Flags().Visit(func(f *pflag.Flag) {
				if f.Hidden && shared.Lookup(f.Name) != nil {
					err = usagef("drill restore has no flag --%s", f.Name)
				}
			})
			if err = cmp.Or(err, refuseEmpty(cmd, "topic")); err != nil {
				return err
			}
			if err := prepareRestoreDrill(o, cmd, &cfg, store); err != nil {
				return err
			}
			return runRestoreDrill(o, cmd, cfg, html)
		},
	}
	store.add(cmd)
	f := cmd.Flags()
	f.StringSliceVar(&cfg.Topics, "topic", nil, "restore only these topics")
	f.StringVar(&cfg.KeyFile, "backup-key-file", "", "the nodes' key, to test that it opens the passwords")
	f.StringVar(&cfg.Vtopd, "vtopd", "", "path of vtopd (default: next to vtopctl, or in PATH)")
	f.IntVar(&cfg.Nodes, "nodes", 1, "number of nodes of the scratch cluster")
	f.StringVar(&cfg.Dir, "dir", "", "where to create the scratch cluster's directory (default: the temporary directory)")
	f.BoolVar(&cfg.Keep, "keep", false, "don't remove that directory")
	f.StringVar(&html, "html", "", "write the report to this file, as a self-contained HTML page")
	shared.VisitAll(func(inherited *pflag.Flag) {
		if hidden := *inherited; f.Lookup(hidden.Name) == nil {
			hidden.Hidden = true
			f.AddFlag(&hidden)
		}
	})
	return cmd
}

// prepareRestoreDrill finds the store and vtopd.
func prepareRestoreDrill(o *options, cmd *cobra.Command, cfg *restoredrill.Config, f storeFlags) (err error) {
	if cfg.Nodes < 1 || cfg.Nodes > maxScratchNodes {
		return usagef("--nodes %d: want 1 to %d", cfg.Nodes, maxScratchNodes)
	}
	if cfg.Vtopd, err = findVtopd(cfg.Vtopd); err != nil {
		return usagef("the drill needs vtopd: put it next to vtopctl or into PATH, or name it with --vtopd: %w", err)
	}
	if !f.given(cmd) {
		if cfg.Live, err = askLive(o, cmd); err != nil {
			return notStarted(err)
		}
		b := cfg.Live.Backups
		if f.from, f.cluster = b.Store, b.ClusterID; b.Store == "" {
			return usagef("the cluster has no store: name one with --from")
		}
	}
	store, keys, err := f.open(cmd)
	if err != nil {
		return err
	}
	cfg.Store = store
	if slices.ContainsFunc(keys, func(k archive.PointKey) bool { return k.Cluster != keys[0].Cluster }) {
		return usagef("the store has the backups of several clusters: choose one of those in vtopctl backup list --from " +
			"with --cluster")
	}
	cfg.From, cfg.Cluster, cfg.Credentials, cfg.Identity = f.from, f.cluster, f.credentials, f.identity
	return nil
}

func findVtopd(given string) (string, error) {
	if given != "" {
		return exec.LookPath(given)
	}
	if self, err := os.Executable(); err == nil {
		if path, err := exec.LookPath(filepath.Join(filepath.Dir(self), "vtopd")); err == nil {
			return path, nil
		}
	}
	return exec.LookPath("vtopd")
}

func runRestoreDrill(o *options, cmd *cobra.Command, cfg restoredrill.Config, html string) error {
	page, err := openPage(html)
	if err != nil {
		return err
	}
	defer page.discard()
	out, _ := o.progressOut(cmd)
	cfg.Progress = func(line string) { fmt.Fprintln(out, line) }
	report, err := restoredrill.Run(cmd.Context(), cfg)
	if cmd.Context().Err() != nil {
		return exitf(exitInterrupted, "interrupted; the scratch cluster is stopped")
	} else if err != nil {
		return usagef("%w", err)
	}
	if err = errors.Join(o.print(cmd, report, report.Draw), page.write(report.HTML)); !report.Passed {
		err = errors.Join(fmt.Errorf("the drill failed: %s", report.Failures[0]), err)
	}
	if err != nil {
		return &exitError{exitFailed, err}
	}
	return nil
}
