package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/vtop-log/vtop/transport/adminapi"
)

const (
	// watchEvery is the polling interval; watchPause is the longest backoff while no node responds.
	watchEvery = 200 * time.Millisecond
	watchPause = 5 * time.Second
	// lateNode is how long to tolerate "not found" for a known job, because the node's metadata may be behind.
	lateNode = 15 * time.Second
)

// watcher follows jobs until all have ended, from whichever node answers.
type watcher struct {
	*options
	patience time.Duration
	show     progress
}

// wait returns the finished jobs. If ctx ends or no node responds, it returns an error that says that the jobs
// continue.
func (w *watcher) wait(ctx context.Context, jobs []adminapi.Repair) ([]adminapi.Repair, error) {
	defer w.show.close()
	pause, missing := watchEvery, map[uint64]time.Time{}
	var silent time.Time
	for {
		w.show.update(jobs)
		if !slices.ContainsFunc(jobs, func(j adminapi.Repair) bool { return !ended(&j) }) {
			return jobs, nil
		}
		select {
		case <-ctx.Done():
			return nil, stillRunning(exitInterrupted, jobs, errors.New("stopped waiting"))
		case <-time.After(pause):
		}
		err := w.refresh(ctx, jobs, missing)
		switch {
		case err == nil:
			pause, silent = watchEvery, time.Time{}
			continue
		case ctx.Err() != nil:
			continue
		case !retryElsewhere(err):
			return nil, err
		}
		if silent.IsZero() {
			silent = time.Now()
			w.show.note("no node responds, retrying: " + err.Error())
		}
		if time.Since(silent) > w.patience {
			return nil, stillRunning(exitUsage, jobs, fmt.Errorf("no node answered for %s: %w", w.patience, err))
		}
		pause = min(2*pause, watchPause)
	}
}

// refresh updates the jobs.
func (w *watcher) refresh(ctx context.Context, jobs []adminapi.Repair, missing map[uint64]time.Time) error {
	known := map[uint64]adminapi.Repair{}
	if len(jobs) > 1 {
		active, err := ask(ctx, w.options, askTime, adminapi.ListRepairs, adminapi.RepairsRequest{All: false})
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
		now, err := ask(ctx, w.options, askTime, adminapi.GetRepair, adminapi.RepairID{ID: j.ID})
		switch {
		case hasCode(err, adminapi.CodeNotFound):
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

// stillRunning adds to err that the jobs continue, and how to watch or cancel them.
func stillRunning(code int, jobs []adminapi.Repair, err error) error {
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
	return exitf(code, "%w; %s without vtopctl: `vtopctl repair watch %s` waits for it again, "+
		"`vtopctl repair cancel %s` ends it", err, what, one, one)
}
