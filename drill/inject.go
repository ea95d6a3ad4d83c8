package drill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

// injectAll injects faults until the duration is over or ctx ends. It then waits for recovery from the last fault.
func (r *runner) injectAll(ctx context.Context) {
	looking, stop := context.WithCancel(context.WithoutCancel(ctx))
	var wg sync.WaitGroup
	wg.Go(func() { r.watch(looking) })
	wg.Go(func() { r.tick(looking) })
	defer wg.Wait()
	defer stop()
	timed, cancel := context.WithDeadline(ctx, r.report.Started.Add(r.cfg.Duration))
	defer cancel()
	for n := 0; timed.Err() == nil; {
		began := time.Now()
		injected, healed := r.round(timed, ctx, n)
		n += injected
		if !healed {
			return
		}
		r.enter("waiting for the next fault")
		_ = wait.Sleep(timed, r.cfg.Interval-time.Since(began))
	}
}

// round injects one fault, or several simultaneous ones, and waits for recovery. timed ends when no more faults may
// start; ctx ends when the operator interrupts the drill. If healed is false, no further fault may follow.
func (r *runner) round(timed, ctx context.Context, n int) (injected int, healed bool) {
	targets, err := r.choose(timed, n)
	if r.refusal != nil && n == 0 && errors.Is(err, errNoTarget) {
		return 0, false
	} else if err != nil {
		if timed.Err() == nil || n == 0 { // a drill without any fault must say why
			r.note("skipped a fault: %v", err)
		}
		return 0, true
	}
	first := len(r.report.Faults)
	var hit []target
	for _, t := range targets {
		if r.inject(ctx, &t, n+len(hit)+1) {
			hit = append(hit, t)
		} else if len(hit) == 0 { // only the first target was checked for safety
			return r.round(timed, ctx, n)
		}
	}
	faults := r.report.Faults[first:]
	if r.app != nil {
		r.silences = append(r.silences, silencesOf(r.report.Started, hit, faults)...)
	}
	if r.cfg.Kind == adminapi.DrillSlowDisk {
		r.enter("waiting until the status names the slow disk")
		var wg sync.WaitGroup
		for i := range hit {
			wg.Go(func() { r.awaitNamed(context.WithoutCancel(ctx), &hit[i], &faults[i]) })
		}
		wg.Wait()
	}
	return len(hit), r.heal(ctx, hit, faults)
}

// inject injects the fault with the given number, and adds it to the report. It returns false if the node refuses it.
func (r *runner) inject(ctx context.Context, t *target, number int) bool {
	r.enter("injecting: " + t.what)
	f := Fault{N: number, What: t.what, Node: t.node.Name, Range: t.rng,
		AtMS: time.Since(r.report.Started).Milliseconds(), HealthyMS: -1, DownFromMS: -1, DownRange: -1}
	r.event("fault %d: %s", f.N, t.what)
	call, cancel := context.WithTimeout(context.WithoutCancel(ctx), endLimit)
	defer cancel()
	if err := r.kind.inject(call, r, t); r.refuses(t.node, err) {
		return false
	} else if err != nil {
		// The fault may have happened with only the response lost, so wait for recovery as usual.
		f.Unconfirmed = true
		r.note("the request for fault %d (%s) returned an error: %v", f.N, t.what, err)
	}
	r.report.Faults = append(r.report.Faults, f)
	r.injected.Add(1)
	return true
}

// choose waits until the topic is healthy and the first target is safe to stop. It does not check further targets,
// because the operator explicitly asked for simultaneous faults.
func (r *runner) choose(ctx context.Context, n int) ([]target, error) {
	r.enter("waiting until the topic is healthy")
	if err := r.await(ctx, r.cfg.Patience, r.healthy); err != nil {
		return nil, err
	}
	var targets []target
	err := r.await(ctx, r.cfg.Patience, func(ctx context.Context) error {
		w, err := r.readCluster(ctx)
		if err != nil {
			return err
		}
		targets = targets[:0]
		for i := range r.cfg.Parallel {
			t, err := r.kind.choose(w, n+i, targets)
			if err != nil && r.refusal != nil && n == 0 && len(targets) == 0 {
				return &permanentError{err}
			} else if err != nil && len(targets) == 0 {
				return err
			} else if err != nil {
				break
			}
			t.leases = w.leases
			targets = append(targets, t)
		}
		if !r.kind.takesNode {
			return nil
		}
		r.enter("checking whether " + targets[0].node.Name + " is safe to stop")
		return r.safe(ctx, targets[0].node.Name)
	})
	return targets, err
}

// safe returns nil if the node may be stopped now.
func (r *runner) safe(ctx context.Context, node string) error {
	s, err := r.admin.SafeToStop(ctx, node)
	if err != nil {
		return err
	}
	if s.Safe {
		return nil
	}
	for _, why := range append(slices.Clone(s.Reasons), s.Unknown...) {
		return fmt.Errorf("%s is not safe to stop: %s: %s", node, why.Subject, why.Message)
	}
	return fmt.Errorf("%s is not safe to stop", node)
}

func (r *runner) readCluster(ctx context.Context) (*clusterView, error) {
	nodes, err := r.admin.Nodes(ctx)
	if err != nil {
		return nil, err
	}
	for i, n := range nodes {
		nodes[i].AllowsDrills = n.AllowsDrills && !slices.Contains(r.refused, n.Name)
	}
	leases, err := r.admin.Leases(ctx, r.topic)
	if err == nil && len(leases) == 0 {
		err = fmt.Errorf("topic %s has no ranges", r.topic)
	}
	return &clusterView{nodes: nodes, leases: leases}, err
}

// heal waits until the faults have ended and the topic is healthy. When ctx ends, it cancels the drill's repair jobs
// and keeps waiting.
func (r *runner) heal(ctx context.Context, targets []target, faults []Fault) bool {
	r.enter("waiting for recovery")
	on := context.WithoutCancel(ctx)
	stopped := ctx.Done()
	err := r.await(on, r.cfg.Patience+r.cfg.Pause, func(one context.Context) error {
		select {
		case <-stopped:
			stopped = nil
			r.event("interrupted: injecting no more faults, waiting for recovery")
			r.cancelJobs(one, targets)
		default:
		}
		for i := range targets {
			if err := r.kind.over(one, r, &targets[i]); err != nil {
				return err
			}
		}
		return r.healthy(one)
	})
	for i := range faults {
		if err != nil {
			faults[i].Failed = err.Error()
			continue
		}
		faults[i].HealthyMS = time.Since(r.report.Started).Milliseconds() - faults[i].AtMS
	}
	if err != nil {
		r.fail("the cluster did not recover from fault %d (%s): %v", faults[0].N, faults[0].What, err)
		return false
	}
	r.event("healthy again after %s", span(faults[0].HealthyMS))
	return true
}

func (r *runner) cancelJobs(ctx context.Context, targets []target) {
	for _, t := range targets {
		if t.job == 0 || r.kind.takesNode { // the repair of a wiped replica must continue
			continue
		}
		if _, err := r.admin.CancelRepair(ctx, t.job); err != nil {
			r.note("repair %d could not be cancelled: %v", t.job, err)
		}
	}
}

// healthy returns nil if every range of the topic is serving, and every replica is a voter that leads or follows.
func (r *runner) healthy(ctx context.Context) error {
	leases, err := r.admin.Leases(ctx, r.topic)
	if err != nil {
		return err
	}
	if len(leases) == 0 {
		return fmt.Errorf("topic %s has no ranges", r.topic)
	}
	for _, l := range leases {
		if l.State != "serving" {
			return fmt.Errorf("%s/%d is %s: %s", l.Topic, l.Range, l.State, dash(l.Reason))
		}
		if len(l.Replicas) < r.report.Replicas {
			return fmt.Errorf("%s/%d has %d of %s", l.Topic, l.Range, len(l.Replicas),
				phrase.Counted(r.report.Replicas, "replica"))
		}
		for _, rep := range l.Replicas {
			if rep.Role != "voter" || rep.State != "leading" && rep.State != "following" {
				return fmt.Errorf("%s/%d: the replica on %s has role %s and state %s", l.Topic, l.Range, rep.Node, rep.Role,
					rep.State)
			}
		}
	}
	return nil
}
