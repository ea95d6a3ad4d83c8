package importer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/budget"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/wait"
)

const (
	routeEvery = 100 * time.Millisecond
	// trimEvery is how often the log starts follow the source's, with at most trimsAtOnce proposals at a time.
	trimEvery, trimsAtOnce = 250 * time.Millisecond, 16
)

// job is one node's work for one import.
type job struct {
	*fsm.Import
	service *Service
	login   imports.Login
	// blocked says why the job does nothing. Without it, client is set.
	blocked, loginErr error
	client            *imports.Source
	throttle          *budget.Throttle
	search            search
	watch             watch
	stop              func()

	// cursors has the ranges that this node leads. The map is replaced, never changed.
	cursors atomic.Pointer[map[vtop.Range]*cursor]
	// brokers counts those of the source.
	brokers atomic.Int32
}

func newJob(s *Service, i *fsm.Import, login imports.Login, loginErr error) *job {
	j := &job{Import: i, service: s, login: login, loginErr: loginErr, blocked: loginErr, throttle: s.budget.Throttle}
	j.search.job, j.watch.job = j, j
	j.cursors.Store(&map[vtop.Range]*cursor{})
	if i.Rate > 0 {
		j.throttle = budget.NewThrottle(float64(i.Rate))
	}
	if i.Paused {
		j.blocked = paused(i)
	}
	if j.blocked == nil {
		j.client, j.blocked = imports.NewSource(i.Brokers, login.Options())
	}
	return j
}

func paused(i *fsm.Import) error {
	return imports.Refuse(fmt.Sprintf("run vtopctl import start %s to continue. If clients have written to its topics "+
		"here, run vtopctl import finish %[1]s --force", i.Name),
		"the import is paused, because the recovery of the metadata may have lost its end")
}

// has reports whether newJob got the same arguments.
func (j *job) has(i *fsm.Import, login imports.Login, loginErr error) bool {
	return j.Import == i && j.login.Digest == login.Digest && fmt.Sprint(j.loginErr) == fmt.Sprint(loginErr)
}

func (j *job) start(ctx context.Context) {
	if j.blocked != nil {
		j.stop = parallel.Background(ctx, j.logProblems)
		return
	}
	stop := parallel.Background(ctx, j.followLeases, j.route, j.trim, j.recheck, j.search.run, j.watch.run,
		j.logProblems)
	j.stop = func() {
		stop()
		j.client.Close()
	}
}

func (j *job) state() *fsm.State { return j.service.cfg.Machine.State() }

// where returns the cursors that keep accepts.
func (j *job) where(keep func(*cursor) bool) (out []*cursor) {
	for _, c := range *j.cursors.Load() {
		if keep(c) {
			out = append(out, c)
		}
	}
	return out
}

// followLeases keeps a cursor for each range that this node leads.
func (j *job) followLeases(ctx context.Context) {
	seen, complete := uint64(0), false
	for range wait.Ticks(ctx, routeEvery) {
		if now := j.service.changes.Load(); now != seen || !complete {
			seen, complete = now, j.updateCursors()
		}
	}
}

// updateCursors returns false if the node does not serve one of its leases yet.
func (j *job) updateCursors() (complete bool) {
	st, cfg := j.state(), &j.service.cfg
	old, cursors := *j.cursors.Load(), map[vtop.Range]*cursor{}
	complete = true
	for rg := range st.RangesOf(cfg.Self) {
		if rg.Lease.Holder != cfg.Self || !rg.Started {
			continue
		}
		t, _ := st.Topic(rg.ID.Topic)
		if t.ImportName() != j.Name {
			continue
		}
		c := old[rg.ID]
		if c == nil || c.epoch != rg.Lease.Epoch {
			log, err := cfg.Open(j.Name, rg.ID, rg.Lease.Epoch)
			if err != nil {
				complete = false
				continue
			}
			c = newCursor(rg, t.Name, log)
			c.slowest = func() (string, vtop.Offset) { return imports.Slowest(j.state(), c.id) }
		}
		c.applied(t.Source, rg.Copy)
		cursors[rg.ID] = c
	}
	j.cursors.Store(&cursors)
	return complete
}

// route finds the source's leader for each cursor that has none, and runs a fetcher for each such broker. Every error
// sends a cursor back here, so that it never continues without a check of the cluster's and the topic's id.
func (j *job) route(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	fetchers := map[int32]*fetcher{}
	for range wait.Ticks(ctx, routeEvery) {
		lost, names := j.where((*cursor).needsRoute), map[string]bool{}
		if len(lost) == 0 {
			continue
		}
		for _, c := range lost {
			names[c.topic] = true
		}
		meta, err := j.client.Metadata(ctx, slices.Collect(maps.Keys(names))...)
		if err = cmp.Or(err, meta.CheckCluster(j.Cluster)); err == nil {
			j.brokers.Store(int32(len(meta.Brokers)))
		}
		for _, c := range lost {
			if broker, ok := c.routeTo(meta.Topics[c.topic], err); ok && fetchers[broker] == nil {
				f := &fetcher{job: j, broker: broker, wake: wait.NewSignal()}
				fetchers[broker] = f
				running.Go(func() { f.run(ctx) })
			}
		}
		for _, f := range fetchers {
			f.wake.Send()
		}
	}
}

// trim deletes what the source has deleted. After an error, the next round tries again.
func (j *job) trim(ctx context.Context) {
	for range wait.Ticks(ctx, trimEvery) {
		due := j.where(func(c *cursor) bool { return c.dueStart() > c.log.Start() })
		parallel.For(len(due), trimsAtOnce, func(i int) {
			ctx, cancel := context.WithTimeout(ctx, proposeTime)
			defer cancel()
			if err := due[i].log.DeleteBefore(ctx, due[i].dueStart()); err != nil {
				j.service.cfg.Log.Debug("cannot follow the log start of the source", "range", due[i].id, "error", err)
			}
		})
	}
}
