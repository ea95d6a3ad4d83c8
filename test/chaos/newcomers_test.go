//go:build cluster

package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/reporters"
)

const (
	// warmProducers of each client have delivered a record before the faults of a round begin.
	warmProducers = 12
	// Each client then starts a producer every startGap, unless maxNewProducers of those are still open.
	startGap        = time.Second
	maxNewProducers = 16
	// A producer sends batchesPerRange batches to a range, and pauses for up to maxRangeGap before the next range.
	batchesPerRange = 4
	maxRangeGap     = 6 * time.Second
	// longOutage is half of the Java client's delivery.timeout.ms. No record may time out in a shorter outage.
	longOutage = time.Minute
)

// losesFirstBatches lists the releases that can store a producer's second batch after they refused its first.
var losesFirstBatches = []string{"0.2", "0.3"}

// startHosts starts one process for each client library that can take part in the run.
func (w *world) startHosts() []*reporters.Host {
	var hosts []*reporters.Host
	for _, client := range reporters.Clients {
		skip := func(why string) {
			w.report.skipped[string(client)+" producers"] = why
			w.t.Logf("no %s producers in this run: %s", client, why)
		}
		if r, mixed := releaseOfRun(w.t); mixed && slices.Contains(losesFirstBatches, r.Number) {
			skip(fmt.Sprintf("release %s can lose the first batches of a producer", r))
			continue
		}
		switch host, err := reporters.TryStart(w.t, client); {
		case errors.Is(err, external.ErrNotInstalled):
			skip(err.Error())
		case err != nil:
			w.t.Fatal(err)
		default:
			hosts = append(hosts, host)
			w.t.Cleanup(func() { w.report.deliveries[client] = w.report.deliveries[client].Add(host.Histories()...) })
		}
	}
	return hosts
}

// newcomers are the short-lived producers of one round. Each writes to every range of topic reported once, so faults
// keep meeting the first batches that a range gets from a producer.
type newcomers struct {
	w      *world
	seeds  []string
	cancel context.CancelFunc
	wg     sync.WaitGroup
	// before has the counts of each host before the faults.
	before []reporters.Counts
}

// startNewcomers returns when the warm producers have an id, the topic's metadata and a connection.
func (w *world) startNewcomers(r round) *newcomers {
	ctx, cancel := context.WithCancel(context.Background())
	n := &newcomers{w: w, seeds: w.c.Bootstrap(), cancel: cancel}
	var warm sync.WaitGroup
	rng := r.rng(2)
	for _, host := range w.load.hosts {
		warm.Add(warmProducers)
		for range warmProducers {
			own := fork(rng)
			n.wg.Go(func() { n.runWarm(ctx, host.Open(n.seeds), own, &warm) })
		}
	}
	warm.Wait()
	for _, host := range w.load.hosts {
		n.before = append(n.before, reporters.Counts{}.Add(host.Histories()...))
		own := fork(rng)
		n.wg.Go(func() { n.keepStarting(ctx, host, own) })
	}
	return n
}

// fork returns a generator for another goroutine.
func fork(rng *rand.Rand) *rand.Rand { return rand.New(rand.NewPCG(rng.Uint64(), 0)) }

func (n *newcomers) runWarm(ctx context.Context, p *reporters.Producer, rng *rand.Rand, warm *sync.WaitGroup) {
	ranges := rng.Perm(reportedRanges)
	p.Send(reported, int32(ranges[0]))
	if err := p.Flush(); err != nil {
		n.w.fails("before the first fault: %w", err)
	}
	warm.Done()
	n.finish(ctx, p, rng, ranges[1:])
}

func (n *newcomers) keepStarting(ctx context.Context, host *reporters.Host, rng *rand.Rand) {
	open := make(chan struct{}, maxNewProducers)
	for ; ctx.Err() == nil; pause(ctx, startGap) {
		select {
		case open <- struct{}{}:
		default:
			continue
		}
		p, own, ranges := host.Open(n.seeds), fork(rng), rng.Perm(reportedRanges)
		n.wg.Go(func() {
			p.SendBatches(reported, int32(ranges[0]), batchesPerRange)
			n.finish(ctx, p, own, ranges[1:])
			<-open
		})
	}
}

// finish writes to the remaining ranges until the round ends. Only then does it wait for reports, and close p.
func (n *newcomers) finish(ctx context.Context, p *reporters.Producer, rng *rand.Rand, ranges []int) {
	defer p.Close()
	for _, index := range ranges {
		if pause(ctx, time.Duration(rng.Int64N(int64(maxRangeGap)))); ctx.Err() != nil {
			break
		}
		p.SendBatches(reported, int32(index), batchesPerRange)
	}
	if p.Flush() != nil { // the faults may have lasted longer than Flush waits
		<-ctx.Done()
		_ = p.Flush() // checkReported finds missing reports and fatal errors
	}
}

// stop starts no more producers, and waits for the reports of the open ones.
func (n *newcomers) stop() {
	n.cancel()
	n.wg.Wait()
}

// checkProgress checks that each client delivered records in this round, and gave up on none without a reason. outage
// is an upper bound of the time in which the cluster was unavailable.
func (n *newcomers) checkProgress(outage time.Duration) error {
	var errs []error
	for i, host := range n.w.load.hosts {
		now := reporters.Counts{}.Add(host.Histories()...)
		if now.Delivered == n.before[i].Delivered {
			errs = append(errs, fmt.Errorf("%s delivered no record after the faults began: %s", host.Client, now))
		}
		if expired := now.Expired - n.before[i].Expired; expired > 0 && outage < longOutage {
			errs = append(errs, fmt.Errorf("%d records of %s timed out, although the outage lasted at most %s", expired,
				host.Client, short(outage)))
		}
	}
	return errors.Join(errs...)
}

// checkReported compares all delivery reports so far with topic reported.
func (w *world) checkReported(leases []harness.Lease, checks *[]string) error {
	log, err := reporters.ReadLog(w.c.Bootstrap(), reported, leases)
	if err != nil {
		return fmt.Errorf("read back %s: %w", reported, err)
	}
	var all []reporters.History
	for _, host := range w.load.hosts {
		histories := host.Histories()
		counts := reporters.Counts{}.Add(histories...)
		*checks = append(*checks, fmt.Sprintf("%s %d delivered", host.Client, counts.Delivered))
		all = append(all, histories...)
	}
	written := slices.DeleteFunc(slices.Clone(leases), func(l harness.Lease) bool { return l.LogEnd == 0 })
	if err := errors.Join(reporters.Check(reported, log, all), w.compareOnDisk(written)); err != nil {
		return fmt.Errorf("%s: %w", reported, err)
	}
	return nil
}
