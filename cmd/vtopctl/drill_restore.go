package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/cmd/internal/restoredrill"
	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/internal/input"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const drillRestoreHelp = `Restores the last complete backup into a scratch cluster, and compares the result with the backup:

  R1  the bytes of every segment have the root hash that the point lists
  R2  every range serves, with the offsets and the settings of the point
  R3  every group has exactly the committed offsets of the point
  R4  the users, the ACLs, their mode and the quotas are those of the point; users need --backup-key-file

It reports the recovery point (the age of the backup) and the recovery time. It asks the cluster only where the
store is; with --from, it needs no cluster. Like any restore, it writes nothing to the store but a temporary hold.

The scratch cluster is one vtopd on this machine, which needs room for one copy of all records. It listens on loopback
without TLS, so other users of this machine can read the records. It is removed at the end, also after Ctrl-C.

Exit codes: 0 restored and all checks passed, 1 the restore or a check failed, or the store has no complete point,
2 usage error, no response, or the scratch cluster did not start, 130 interrupted.`

// drillRestoreCommand shares only --html and --patience with the drills that inject faults.
func drillRestoreCommand(o *options, shared *drillFlags, parent *cobra.Command) *cobra.Command {
	var store storeFlags
	var cfg restoredrill.Config
	unused := func(do func(*pflag.Flag)) {
		parent.PersistentFlags().VisitAll(func(f *pflag.Flag) {
			if f.Name != "html" && f.Name != "patience" && parent.Root().PersistentFlags().Lookup(f.Name) == nil {
				do(f)
			}
		})
	}
	cmd := &cobra.Command{
		Use: "restore", Short: "Restore the last backup into a scratch cluster, and compare it", Long: drillRestoreHelp,
		Example: `  vtopctl drill restore --html report.html
  vtopctl drill restore --from s3://backups/vtop --store-credentials keys --dir /mnt/scratch`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			unused(func(f *pflag.Flag) {
				if f.Changed {
					err = usagef("--%s does not apply to drill restore", f.Name)
				}
			})
			if cfg.Patience = cmp.Or(shared.cfg.Patience, 2*time.Minute); cfg.Patience < 0 {
				err = usagef("--patience %s: want more than 0", cfg.Patience)
			}
			if err != nil {
				return err
			}
			return o.drillRestore(cmd, cfg, &store, shared.html)
		},
	}
	cmd.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		unused(func(f *pflag.Flag) { f.Hidden = true })
		parent.HelpFunc()(cmd, args)
	})
	store.add(cmd)
	cmd.Flags().Var(input.PathFlag(&cfg.KeyFile), "backup-key-file", "the cluster's key, to restore the users too")
	cmd.Flags().StringVar(&cfg.Dir, "dir", "", "where to put the scratch cluster (default: the temporary directory)")
	cmd.Flags().StringVar(&cfg.Vtopd, "vtopd", "", "path of vtopd (default: next to vtopctl, or else in PATH)")
	return cmd
}

func (o *options) drillRestore(cmd *cobra.Command, cfg restoredrill.Config, store *storeFlags, html string) error {
	page, err := openPage(html)
	if err != nil {
		return err
	}
	defer page.discard()
	if cfg.Vtopd, err = findVtopd(cfg.Vtopd); err != nil {
		return err
	}
	if err := o.findLastPoint(cmd, &cfg, store); err != nil {
		return err
	}
	out, _ := o.progressOut(cmd)
	last, shown := "", time.Now()
	cfg.Progress = func(step string, r *adminapi.Restore) {
		if step != last {
			fmt.Fprintln(out, step)
		} else if r != nil && time.Since(shown) >= statusEvery {
			fmt.Fprintln(out, restoreProgress(r))
		} else {
			return
		}
		last, shown = step, time.Now()
	}
	report, err := restoredrill.Run(cmd.Context(), cfg)
	if err != nil && cmd.Context().Err() != nil {
		return exitf(exitInterrupted, "interrupted")
	} else if err != nil {
		return usagef("%w", err)
	}
	err = errors.Join(o.print(cmd, report, report.Draw), page.write(report))
	switch {
	case report.Interrupted:
		return errors.Join(exitf(exitInterrupted, "%s", report.Verdict()), err)
	case !report.Held():
		return errors.Join(exitf(exitFailed, "%s", report.Verdict()), err)
	case err != nil:
		return &exitError{exitFailed, err}
	}
	return nil
}

// findLastPoint sets the store and the point of a drill.
func (o *options) findLastPoint(cmd *cobra.Command, cfg *restoredrill.Config, f *storeFlags) error {
	if f.from == "" {
		b, err := call(o, cmd, adminapi.GetBackups, adminapi.None{})
		if err != nil {
			return err
		} else if b.Store == "" {
			return usagef("the cluster has no store: name one with --from")
		}
		f.from, f.cluster = b.Store, cmp.Or(f.cluster, b.ClusterID)
	}
	store, keys, err := f.open(cmd.Context())
	if err != nil {
		return err
	}
	cfg.Store, cfg.URL, cfg.Credentials = store, f.from, f.credentials
	if cfg.Point, err = archive.Choose(keys, "", time.Time{}); err != nil {
		return &exitError{exitFailed, err}
	}
	return nil
}

// findVtopd prefers the vtopd that was installed with this program.
func findVtopd(given string) (string, error) {
	if own, err := os.Executable(); err == nil && given == "" {
		if path, err := exec.LookPath(filepath.Join(filepath.Dir(own), "vtopd")); err == nil {
			return path, nil
		}
	}
	path, err := exec.LookPath(cmp.Or(given, "vtopd"))
	if err != nil {
		return "", usagef("the scratch cluster needs vtopd: %w; give its path with --vtopd", err)
	}
	return path, nil
}
