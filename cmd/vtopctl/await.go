package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

// watchEvery is the polling interval; watchPause is the longest backoff while no node responds.
const (
	watchEvery = 200 * time.Millisecond
	watchPause = 5 * time.Second
)

// waiter holds the flags of a command that waits for work that the cluster does on its own.
type waiter struct {
	*options
	noWait   bool
	patience time.Duration
}

// addFlags adds --patience. It also adds --no-wait, unless noWaitHelp is empty.
func (w *waiter) addFlags(cmd *cobra.Command, noWaitHelp string) {
	cmd.Flags().DurationVar(&w.patience, "patience", 2*time.Minute, "how long to keep retrying when no node responds")
	if noWaitHelp != "" {
		cmd.Flags().BoolVar(&w.noWait, "no-wait", false, noWaitHelp)
	}
}

// task is the work that a command waits for.
type task struct {
	// show displays the progress, and reports whether the work has ended. refresh fetches the progress.
	show    func() (ended bool)
	refresh func(context.Context) error
	// meanwhile returns a text for errors, which says that the work continues without vtopctl.
	meanwhile func() string
	// note displays a message when nodes stop responding.
	note func(string)
}

// await polls any node that responds until the task has ended. It gives up when ctx ends, or when no node has
// responded for --patience.
func (w *waiter) await(ctx context.Context, t task) error {
	w.learn(ctx)
	pause := watchEvery
	var silent time.Time
	for !t.show() {
		if wait.Sleep(ctx, pause) != nil {
			return exitf(exitInterrupted, "stopped waiting; %s", t.meanwhile())
		}
		switch err := t.refresh(ctx); {
		case err == nil || ctx.Err() != nil:
			pause, silent = watchEvery, time.Time{}
		case !fleet.RetryElsewhere(err):
			return err
		default:
			if silent.IsZero() {
				silent = time.Now()
				t.note("no node responds, retrying: " + err.Error())
			}
			if time.Since(silent) > w.patience {
				return usagef("no node answered for %s: %w; %s", w.patience, err, t.meanwhile())
			}
			pause = min(2*pause, watchPause)
		}
	}
	return nil
}

// awaitLine updates state and prints its progress as a line whenever that changes, until the line is empty.
func awaitLine[T any](w *waiter, cmd *cobra.Command, state *T, line func(*T) string, meanwhile string,
	fetch func(context.Context) (*T, error)) error {
	shown := ""
	return w.await(cmd.Context(), task{
		show: func() bool {
			now := line(state)
			if now != "" && now != shown && w.output != "json" {
				fmt.Fprintln(cmd.OutOrStdout(), now)
			}
			shown = now
			return now == ""
		},
		refresh: func(ctx context.Context) error {
			now, err := fetch(ctx)
			if err == nil {
				*state = *now
			}
			return err
		},
		meanwhile: func() string { return meanwhile },
		note:      func(string) {},
	})
}

// lateNode is how long to tolerate "not found" for a known job, because the node's metadata may be behind.
const lateNode = 15 * time.Second

// awaitRepairs updates the jobs until all have ended.
func (w *waiter) awaitRepairs(cmd *cobra.Command, jobs []adminapi.Repair) error {
	display := w.progress(cmd)
	defer display.close()
	missing := map[uint64]time.Time{}
	return w.await(cmd.Context(), task{
		show: func() bool {
			display.update(jobs)
			return !slices.ContainsFunc(jobs, func(j adminapi.Repair) bool { return !ended(&j) })
		},
		refresh:   func(ctx context.Context) error { return w.refreshRepairs(ctx, jobs, missing) },
		meanwhile: func() string { return stillRunning(jobs) },
		note:      display.note,
	})
}

// refreshRepairs updates the jobs once. missing records since when a job was not found.
func (o *options) refreshRepairs(ctx context.Context, jobs []adminapi.Repair, missing map[uint64]time.Time) error {
	known := map[uint64]adminapi.Repair{}
	if len(jobs) > 1 {
		active, err := ask(ctx, o, fleet.AskTime, adminapi.ListRepairs, adminapi.RepairsRequest{All: false})
		if err != nil {
			return err
		}
		for _, j := range active {
			known[j.ID] = j
		}
	}
	for i := range jobs {
		j := &jobs[i]
		if ended(j) {
			continue
		}
		if now, ok := known[j.ID]; ok {
			*j = mergeSources(*j, now)
			continue
		}
		now, err := ask(ctx, o, fleet.AskTime, adminapi.GetRepair, adminapi.RepairID{ID: j.ID})
		switch {
		case fleet.HasCode(err, adminapi.CodeNotFound):
			if since, ok := missing[j.ID]; !ok {
				missing[j.ID] = time.Now()
			} else if time.Since(since) > lateNode {
				return fmt.Errorf("repair %d of %s is not known any more: was its topic deleted? %w", j.ID, j.Range, err)
			}
		case err != nil:
			return err
		default:
			delete(missing, j.ID)
			*j = mergeSources(*j, *now)
		}
	}
	return nil
}

// mergeSources returns the newer state of a job with all sources seen so far. The cluster reports only the current
// sources.
func mergeSources(before, now adminapi.Repair) adminapi.Repair {
	for _, s := range before.Sources {
		if !slices.Contains(now.Sources, s) {
			now.Sources = append(now.Sources, s)
		}
	}
	slices.Sort(now.Sources)
	return now
}

// ended reports whether a job has finished. ID 0 means that no job was started.
func ended(j *adminapi.Repair) bool { return j.ID == 0 || j.Ended() }

// stillRunning says that the jobs continue, and how to watch or cancel them.
func stillRunning(jobs []adminapi.Repair) string {
	var ids []string
	for i := range jobs {
		if !ended(&jobs[i]) {
			ids = append(ids, strconv.FormatUint(jobs[i].ID, 10))
		}
	}
	what, one := "repair "+strings.Join(ids, ", ")+" goes on", strings.Join(ids, " ")
	if len(ids) > 1 {
		what = fmt.Sprintf("%d repairs (%s) go on", len(ids), strings.Join(ids, ", "))
	}
	return fmt.Sprintf("%s without vtopctl: `vtopctl repair watch %s` waits for it again, "+
		"`vtopctl repair cancel %s` ends it", what, one, one)
}
