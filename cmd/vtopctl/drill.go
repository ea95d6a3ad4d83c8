package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/drill"
	"github.com/vtop-log/vtop/internal/base/input"
)

// drillFlags are the flags that all drills share.
type drillFlags struct {
	cfg   drill.Config
	html  string
	login kafkaLogin
}

const drillHelp = `Injects faults into the cluster under load. At the end it reads all records again, and checks that
every acknowledged record is at the offset it was acknowledged at, and that vtop's other guarantees hold.

` + drillRules

const drillRules = `All drills except leader-transfer, repair and restore require vtopd --allow-drills, which vtopd dev sets.
After Ctrl-C it injects no more faults, waits for the cluster to recover, and prints the report.

Exit codes: 0 faults were injected and all checks passed, 1 a check failed (the topic is kept) or the cluster did not
recover, 2 usage error or no response, 3 refused, 130 interrupted, but the cluster recovered and all checks passed.`

func drillCommand(o *options) *cobra.Command {
	var f drillFlags
	cmd := &cobra.Command{Use: "drill", Short: "Inject faults under load, and check that no record is lost",
		Long: drillHelp, Example: "  vtopctl drill leader-kill"}
	for _, kind := range drill.Kinds() {
		long := "Drill: " + drill.About(kind) + ".\nIt runs under load, and checks that no record is lost.\n\n" + drillRules
		cmd.AddCommand(&cobra.Command{
			Use: kind, Short: strings.ToUpper(drill.About(kind)[:1]) + drill.About(kind)[1:], Long: long,
			Example: fmt.Sprintf("  vtopctl drill %[1]s\n  vtopctl drill %[1]s --duration 10m --interval 30s --html report.html",
				kind),
			Args: cobra.NoArgs,
			RunE: func(cmd *cobra.Command, _ []string) error {
				f.cfg.Kind = kind
				return o.drill(cmd, &f)
			},
		})
	}
	flags := cmd.PersistentFlags()
	flags.StringVar(&f.cfg.Topic, "topic", "",
		"use this topic; the test records stay in it (default: a temporary topic)")
	flags.BoolVar(&f.cfg.Keep, "keep", false, "don't delete the temporary topic")
	flags.DurationVar(&f.cfg.Duration, "duration", 0, "inject faults for this long (default 2m)")
	flags.DurationVar(&f.cfg.Interval, "interval", 0, "minimum time between faults (default 10s)")
	flags.DurationVar(&f.cfg.Pause, "pause", 0,
		"how long a fault lasts: leader-pause (default 5s), slow-disk (default 30s) or cut-off (default 15s)")
	flags.DurationVar(&f.cfg.SyncDelay, "sync-delay", 0, "how much longer each sync takes in slow-disk (default 500ms)")
	flags.DurationVar(&f.cfg.Patience, "patience", 0,
		"how long to wait for the cluster to become healthy, or safe for the next fault (default 2m)")
	flags.IntVar(&f.cfg.Parallel, "parallel", 0,
		"number of simultaneous faults; only the first is checked for safety (default 1)")
	flags.IntVar(&f.cfg.Ranges, "ranges", 0, "number of ranges of the temporary topic (default 3)")
	flags.IntVar(&f.cfg.Replicas, "replicas", 0,
		"replication factor of the temporary topic (default 3, at most the number of nodes)")
	flags.IntVar(&f.cfg.PerSecond, "rate", 0, "records to produce per second (default 500)")
	flags.Var(input.SizeFlag(&f.cfg.Size), "record-size", "record size in bytes (default 256)")
	flags.Lookup("record-size").DefValue = "0" // so that the help omits it
	flags.BoolVar(&f.cfg.Transactions, "transactions", false,
		"write in transactions, abort every fifth, and read with read_committed")
	flags.StringVar(&f.html, "html", "",
		"write the report and its timeline to this file, as a self-contained HTML page")
	f.login.bind(cmd)
	cmd.AddCommand(drillRestoreCommand(o, flags))
	return cmd
}

func (o *options) drill(cmd *cobra.Command, f *drillFlags) error {
	if err := f.cfg.Check(); err != nil {
		return usagef("%w", err)
	}
	login, err := f.login.options(o, cmd)
	if err != nil {
		return err
	}
	f.cfg.Client, f.cfg.Bootstrap = login, f.login.Bootstrap
	page, err := openPage(f.html)
	if err != nil {
		return err
	}
	defer page.discard()
	nodes, err := o.fleet()
	if err != nil {
		return err
	}
	nodes.Learn(cmd.Context())
	lines := &drillLines{}
	lines.out, lines.live = o.progressOut(cmd)
	f.cfg.Progress = lines
	report, err := drill.Run(cmd.Context(), f.cfg, nodes.DrillAdmin())
	lines.close()
	if err != nil {
		if cmd.Context().Err() != nil {
			return exitf(exitInterrupted, "interrupted before the first fault: %w", err)
		}
		return notStarted(err)
	}
	err = errors.Join(o.print(cmd, report, report.Draw), page.write(report.HTML))
	switch {
	case !report.Held() && !(report.Interrupted && onlyFaultsMissing(report)):
		return errors.Join(&exitError{exitFailed, errors.New(report.Verdict())}, err)
	case report.Interrupted:
		return errors.Join(exitf(exitInterrupted, "interrupted; healed, and every check held"), err)
	case err != nil:
		return &exitError{exitFailed, err}
	}
	return nil
}

// onlyFaultsMissing reports whether the drill failed only because it injected no fault.
func onlyFaultsMissing(r *drill.Report) bool {
	with := *r
	with.Faults = append(with.Faults[:len(with.Faults):len(with.Faults)], drill.Fault{})
	return with.Held()
}

// pageFile is the temporary file for the HTML report. It is created before the drill, so that a bad path is detected
// before any fault is injected. It is renamed when it is complete.
type pageFile struct {
	name string
	file *os.File
}

func openPage(name string) (*pageFile, error) {
	if name == "" {
		return &pageFile{}, nil
	}
	file, err := os.CreateTemp(filepath.Dir(name), filepath.Base(name)+".*")
	if err != nil {
		return nil, usagef("--html %s: %w", name, err)
	}
	return &pageFile{name: name, file: file}, nil
}

func (p *pageFile) write(render func(io.Writer) error) error {
	if p.file == nil {
		return nil
	}
	err := errors.Join(render(p.file), p.file.Chmod(0o644), p.file.Close())
	if err == nil {
		err = os.Rename(p.file.Name(), p.name)
	}
	if err != nil {
		return fmt.Errorf("--html %s: %w", p.name, err)
	}
	p.file = nil
	return nil
}

func (p *pageFile) discard() {
	if p.file != nil {
		_ = p.file.Close()
		_ = os.Remove(p.file.Name())
	}
}
