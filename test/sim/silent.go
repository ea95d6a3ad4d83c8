package sim

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/test/simnet"
)

// A run with a silent fault has only that one: a host keeps running, but has a very slow disk or a one-way cut. In
// addition to the usual checks, it measures how long each range goes without an acknowledged write.

const (
	// probeEvery is the time between two records of a probe.
	probeEvery = 100 * time.Millisecond
	// healthyLimit is the longest time without a write in a range that another host leads. Its majority may depend on
	// one follower, and the network delays some messages by up to 400 ms in each direction.
	healthyLimit = 1200 * time.Millisecond
	// avoidedAfter is the time after which the host must lead no range, and healthyLimit applies to all.
	avoidedAfter = 15 * time.Second
)

// silentFault is the fault of one run.
type silentFault struct {
	// syncDelay is 0 for a cut, which drops the outgoing packets if mute is set, and otherwise the incoming ones.
	syncDelay    time.Duration
	mute         bool
	onRaftLeader bool
	// resignsEarly: a slow Raft leader resigns after its first slow write, and not only when it is demoted.
	resignsEarly bool
	length       time.Duration
}

// runSilent is Run with a silent fault. Any eight consecutive seeds have each kind, on the Raft leader and elsewhere.
func runSilent(seed uint64) Result {
	rng := simnet.Rand(seed, "silent fault")
	f := silentFault{onRaftLeader: seed/4%2 == 0, length: time.Duration(20+rng.IntN(15)) * time.Second}
	f.resignsEarly = rng.IntN(2) == 0
	switch seed % 4 {
	case 0:
		f.mute = true
	case 1:
		f.syncDelay = 500 * time.Millisecond
	case 2:
		f.syncDelay = time.Duration(900+rng.IntN(1000)) * time.Millisecond
	}
	hosts := []int{3, 3, 4, 5}[rng.IntN(4)]
	w := newWorld(seed, &plan{hosts: hosts, ranges: hosts, replicas: 3, readers: 1})
	w.plan.then = func(ctx context.Context) { w.injectSilent(ctx, f) }
	return w.execute(w.runPlan)
}

func (w *world) injectSilent(ctx context.Context, f silentFault) {
	_ = simnet.Sleep(ctx, 3*time.Second) // a new cluster has leases before their holders have had a first renewal
	if !w.await(ctx, "each host to lead a range, and one the metadata", settleLimit, w.balanced) {
		return
	}
	hit := w.hosts[slices.IndexFunc(w.hosts, func(h *host) bool { return w.ledger.leads(h.running()) == f.onRaftLeader })]
	w.trace.note("EVENT silent fault on %s: %+v", hit.name, f)
	healthy := w.rangesNotLedBy(hit)
	probes, stop := w.startProbes(ctx)
	began := time.Now()
	if f.syncDelay > 0 {
		d := hit.running().disk
		d.with(func() { d.syncDelay = f.syncDelay })
		w.faults.Go(func() { w.resignIfSlow(ctx, hit, f.resignsEarly) })
	} else {
		w.cut(ctx, f.length, w.waysOf(hit, f.mute)...)
	}
	_ = simnet.Sleep(ctx, avoidedAfter)
	if others := w.rangesNotLedBy(hit); len(others) < len(probes) {
		w.oracle.fail("after %s of %+v, %s still leads ranges; the others are %v", avoidedAfter, f, hit.name, others)
	}
	_ = simnet.Sleep(ctx, f.length-avoidedAfter)
	ended := time.Now()
	stop()
	for i, p := range probes {
		from := began
		if !slices.Contains(healthy, i) {
			from = began.Add(avoidedAfter)
		}
		gap := p.longestGap(from, ended)
		w.oracle.add(func(c *counts) { c.longestGap = max(c.longestGap, gap) })
		if gap > healthyLimit {
			w.oracle.fail("healthy range %d took no writes for %s, want at most %s: %s had %+v", i, gap, healthyLimit,
				hit.name, f)
		}
	}
}

// balanced reports whether every range is served by its preferred host, and the metadata has a leader.
func (w *world) balanced() (ok bool) {
	for rg := range w.ledger.now().RangesOfTopic(w.topic) {
		if !rg.Started || rg.Lease.Holder != rg.Target[0] {
			return false
		}
	}
	w.leader(func(*process) { ok = true })
	return ok
}

// resignIfSlow does for the metadata log what cluster/meta does for Raft. It returns when h does not lead that log.
func (w *world) resignIfSlow(ctx context.Context, h *host, early bool) {
	p := h.running()
	for w.ledger.leads(p) && p.disk.logWrite() > 0 && simnet.Sleep(ctx, p.disk.logWrite()) == nil {
		if early || p.core.Load().DiskVerdict(h.name).Demoted {
			w.ledger.depose(w.hosts[(slices.Index(w.hosts, h)+1)%len(w.hosts)])
			return
		}
	}
}

// waysOf returns the ways from a host to all others, or those to it.
func (w *world) waysOf(h *host, outgoing bool) (ways []simnet.Way) {
	for _, other := range w.hosts {
		way := simnet.Way{From: string(other.name), To: string(h.name)}
		if outgoing {
			way.From, way.To = way.To, way.From
		}
		ways = append(ways, way)
	}
	return ways
}

func (w *world) rangesNotLedBy(h *host) (indexes []int) {
	for i := range w.plan.ranges {
		if rg, _ := w.ledger.now().Range(w.r(i)); rg.Lease.Holder != h.name {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// probe writes to one range with acks=all. It always knows the holder, loses no request and waits for no response, so
// a gap between its acknowledgements is the cluster's.
type probe struct {
	producer

	mu    sync.Mutex
	acked []time.Time
}

// startProbes returns a running probe for each range.
func (w *world) startProbes(ctx context.Context) (probes []*probe, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	for i := range w.plan.ranges {
		p := &probe{producer: producer{client: newClient(w, fmt.Sprintf("probe%d", i)), r: w.r(i), id: int64(900 + i)}}
		probes = append(probes, p)
		wg.Go(func() {
			for seq := int32(0); simnet.Sleep(ctx, probeEvery) == nil; seq++ {
				p.send(seq)
			}
		})
	}
	return probes, func() {
		cancel()
		wg.Wait()
	}
}

func (p *probe) send(seq int32) {
	rg, _ := p.world.ledger.now().Range(p.r)
	holder := p.world.process(rg.Lease.Holder)
	if holder == nil {
		return
	}
	b, values := p.build(seq, 1)
	holder.spawn(func(ctx context.Context) {
		holder.engine().Append(ctx, p.r, vtop.AnyEpoch, b, -1, func(res vtop.AppendResult) {
			if res.Err != nil || holder.Dead() {
				return
			}
			p.world.oracle.acknowledging(p.r, res.Base+1)
			p.acknowledged(res.Base, values, -1)
			p.mu.Lock()
			defer p.mu.Unlock()
			p.acked = append(p.acked, time.Now())
		})
	})
}

// longestGap returns the longest time without an acknowledgement from one instant to another.
func (p *probe) longestGap(from, to time.Time) (longest time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, at := range p.acked {
		if at.After(from) && at.Before(to) {
			longest, from = max(longest, at.Sub(from)), at
		}
	}
	return max(longest, to.Sub(from))
}
