package sim

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/producers"
	"github.com/vtop-log/vtop/test/history"
	"github.com/vtop-log/vtop/test/simnet"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// inject executes one event.
func (w *world) inject(ctx context.Context, e event) {
	h, other := w.hosts[e.host], w.hosts[e.other]
	w.trace.note("EVENT %s %s %s n=%d for %s", e.kind, h.name, other.name, e.n, e.dur)
	a, b := string(h.name), string(other.name)
	switch e.kind {
	case killAtOp, powerAtOp:
		w.dieAt(ctx, h, e, e.kind == powerAtOp)
	case killNow, powerNow:
		w.die(ctx, h, e.dur, e.kind == powerNow)
	case powerAll:
		for _, each := range w.hosts {
			w.die(ctx, each, e.dur/4, true)
		}
	case pause:
		h.freeze()
		w.later(ctx, e.dur, h.unfreeze)
	case cutOneWay:
		w.cut(ctx, e.dur, simnet.Way{From: a, To: b})
	case cutPair:
		w.cut(ctx, e.dur, simnet.Way{From: a, To: b}, simnet.Way{From: b, To: a})
	case isolate:
		var ways []simnet.Way
		for _, o := range w.hosts {
			ways = append(ways, simnet.Way{From: a, To: string(o.name)}, simnet.Way{From: string(o.name), To: a})
		}
		w.cut(ctx, e.dur, ways...)
	case slowDisk, syncError:
		w.disturb(ctx, h, e)
	case lagMetadata:
		h.setLag(time.Duration(e.n) * 20 * time.Millisecond)
		w.later(ctx, e.dur, func() { h.setLag(0) })
	case moveMetadata:
		w.ledger.depose(h)
	case moveLease:
		w.moveLease(ctx, e)
	case sealRange:
		w.seal(ctx, e)
	case stopHost:
		w.faults.Go(func() {
			h.stop()
			w.revive(ctx, h, e.dur)
		})
	case wipeHost:
		w.wipe(ctx, h, e)
	case repairRange:
		w.retarget(ctx, e)
	}
}

// later calls fn after d, to undo a fault.
func (w *world) later(ctx context.Context, d time.Duration, fn func()) {
	w.faults.Go(func() {
		_ = simnet.Sleep(ctx, d) // call fn even if ctx has ended
		fn()
	})
}

func (w *world) cut(ctx context.Context, d time.Duration, ways ...simnet.Way) {
	w.oracle.add(func(c *counts) { c.cuts++ })
	set := func(on bool) {
		for _, way := range ways {
			if way.From != way.To {
				w.net.SetCut(way, on)
			}
		}
	}
	set(true)
	w.later(ctx, d, func() { set(false) })
}

// dieAt kills the process in one of its next modifying disk calls.
func (w *world) dieAt(ctx context.Context, h *host, e event, power bool) {
	p := h.running()
	if p == nil {
		return
	}
	died := make(chan struct{})
	p.disk.with(func() {
		if p.disk.dieIn == 0 {
			p.disk.dieIn, p.disk.died = e.n, func() { close(died) }
		}
	})
	w.faults.Go(func() {
		wait, cancel := context.WithTimeout(ctx, 3*time.Second)
		defer cancel()
		select {
		case <-died:
			w.trace.note("%s: died in a disk call, power %v", h.name, power)
			w.oracle.add(func(c *counts) { c.kills++ })
			h.killIfCurrent(p, power)
			w.revive(ctx, h, e.dur)
		case <-wait.Done():
			p.disk.with(func() { p.disk.dieIn = 0 })
		}
	})
}

// killIfCurrent kills p if it is still the host's process.
func (h *host) killIfCurrent(p *process, power bool) {
	h.mu.Lock()
	mine := h.proc == p
	h.mu.Unlock()
	if mine {
		h.kill(power)
	}
}

func (w *world) die(ctx context.Context, h *host, d time.Duration, power bool) {
	if h.running() == nil {
		return
	}
	w.oracle.add(func(c *counts) { c.kills++ })
	h.kill(power)
	w.faults.Go(func() { w.revive(ctx, h, d) })
}

// revive restarts a host, unless it is already running again.
func (w *world) revive(ctx context.Context, h *host, d time.Duration) {
	_ = simnet.Sleep(ctx, d) // restart even if ctx has ended
	h.start()
}

func (w *world) disturb(ctx context.Context, h *host, e event) {
	p := h.running()
	if p == nil {
		return
	}
	if e.kind == syncError {
		p.disk.with(func() { p.disk.fail = true })
		return
	}
	p.disk.with(func() { p.disk.slow = time.Duration(e.n) * 8 * time.Millisecond })
	w.later(ctx, e.dur, func() { p.disk.with(func() { p.disk.slow = 0 }) })
}

// leader runs fn on the process that leads the metadata, as an operator's tool would find it.
func (w *world) leader(fn func(*process)) {
	for _, h := range w.hosts {
		if p := h.running(); p != nil && w.ledger.leads(p) {
			fn(p)
			return
		}
	}
}

func (w *world) moveLease(ctx context.Context, e event) {
	w.leader(func(p *process) {
		w.faults.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
			defer cancel()
			epoch, err := p.core.Load().Controller().Transfer(ctx, w.r(e.n%w.plan.ranges), w.hosts[e.host].name, 0)
			w.trace.note("transfer: epoch %d, %v", epoch, err)
		})
	})
}

// seal asks the leader of a range to close its tail, from another node.
func (w *world) seal(ctx context.Context, e event) {
	p := w.hosts[e.other].running()
	rg, ok := w.ledger.now().Range(w.r(e.n % w.plan.ranges))
	if p == nil || !ok || rg.Lease.Holder == "" {
		return
	}
	w.faults.Go(func() {
		resp, err := transport.SealTail.Call(ctx, peers{p}, rg.Lease.Holder,
			&peerpb.SealTailRequest{Range: transport.RangeTo(rg.ID), Epoch: int32(rg.Lease.Epoch)})
		w.trace.note("seal: %d records up to %d, %v", resp.GetRecordsSealed(), resp.GetSealedEnd(), err)
	})
}

// wipe replaces the disk of a host, but only if all replicas are healthy, because a second loss could destroy data.
func (w *world) wipe(ctx context.Context, h *host, e event) {
	if why := w.whyNoWipe(); why != "" {
		w.trace.note("no wipe: %s", why)
		return
	}
	if h.running() == nil {
		return
	}
	h.kill(true)
	h.wipe()
	w.faults.Go(func() { w.revive(ctx, h, e.dur) })
}

// whyNoWipe returns why a further loss is not safe now: a replica is unhealthy, or not known to be healthy.
func (w *world) whyNoWipe() string {
	st := w.ledger.now()
	for i := range w.plan.ranges {
		rg, _ := st.Range(w.r(i))
		for _, rep := range rg.Replicas {
			p := w.process(rep.Node)
			if rep.Lost != "" || rep.Role != fsm.Voter || p == nil || p.store.Get(rg.ID) == nil || p.store.Get(rg.ID).
				Err() != nil ||
				p.store.Get(rg.ID).ReplicaID() != rep.ID || p.store.Get(rg.ID).Durable() < rg.Floor {
				return fmt.Sprintf("replica %d of range %d", rep.ID, i)
			}
		}
		if why := offTarget(rg); why != "" {
			return fmt.Sprintf("range %d: %s", i, why)
		}
	}
	for n := range st.Nodes() {
		if p := w.process(n.Name); p == nil || p.id.Storage != n.Storage {
			return fmt.Sprintf("%s is not running on its registered disk", n.Name)
		}
	}
	return ""
}

// admit acts as the operator who lets a new disk replace an old one.
func (w *world) admit(ctx context.Context) {
	for n := range w.ledger.now().Nodes() {
		if n.Pending == nil {
			continue
		}
		w.leader(func(p *process) {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			out, err := p.propose(ctx, &fsm.AdmitPending{Name: n.Name, Storage: n.Pending.Storage,
				Reason: "its disk was replaced", AcceptLoss: true})
			w.trace.note("admit %s: %v %v", n.Name, out.Refusal, err)
		})
	}
}

// retarget adds a host to the target of a range, or replaces another host with it. The cluster must reach every
// target that it accepts.
func (w *world) retarget(ctx context.Context, e event) {
	p := w.hosts[e.other].running()
	rg, ok := w.ledger.now().Range(w.r(e.n % w.plan.ranges))
	if p == nil || !ok {
		return
	}
	target, host := slices.Clone(rg.Target), w.hosts[e.host].name
	if i := e.n % (len(target) + 1); slices.Contains(target, host) {
		target = append(target[1:], target[0]) // the same nodes, another leader
	} else if i < len(target) {
		target[i] = host
	} else {
		target = append(target, host)
	}
	item := fsm.RangeTarget{Range: rg.ID, Nodes: target, Expected: rg.Target, Factor: int32(len(target)),
		Transfer: fsm.Transfer{
			Origin: fsm.OriginOperator + fsm.RepairOrigin(e.n/2%4), Reason: "by the plan", SealTail: e.n%2 == 0,
		}}
	w.faults.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
		defer cancel()
		out, err := p.propose(ctx, &fsm.SetTargets{Items: []fsm.RangeTarget{item}})
		w.trace.note("target of range %d %v, was %v: %+v %v", rg.ID.Index, target, rg.Target, out.Items, err)
	})
}

// compare runs the final checks. It compares the leaders' records with the acknowledgements, and every replica with
// its leader (K1, K2, K4, K5).
func (w *world) compare(ctx context.Context) {
	for i := range w.plan.ranges {
		var rg *fsm.Range
		var all map[vtop.Offset]string
		if !w.await(ctx, fmt.Sprintf("range %d to be read completely", i), time.Minute, func() (ok bool) {
			rg, _ = w.ledger.now().Range(w.r(i))
			all, ok = w.readAll(rg)
			return ok
		}) {
			return
		}
		w.oracle.settled(rg.ID, rg.Start(), all)
		want := w.process(rg.Lease.Holder).store.Get(rg.ID)
		for _, rep := range rg.Replicas {
			if rep.Node != rg.Lease.Holder {
				w.same(rg, want, w.process(rep.Node), rep)
			}
		}
	}
	for job := range w.ledger.now().Repairs() {
		if job.Step == fsm.RepairDone {
			w.oracle.add(func(c *counts) { c.repairs++ })
		}
	}
}

// readAll reads a range as a client does. It returns false if the lease moves meanwhile, for example back to the
// preferred leader.
func (w *world) readAll(rg *fsm.Range) (out map[vtop.Offset]string, ok bool) {
	out = map[vtop.Offset]string{}
	leader := w.process(rg.Lease.Holder)
	c := &reader{client: newClient(w, "last"), r: rg.ID, at: rg.Start(), last: -1}
	for c.at < rg.Floor {
		res, err := leader.engine().Fetch(rg.ID, vtop.FetchSpec{Offset: c.at, MaxBytes: 1 << 16, AtLeastOne: true,
			ClientEpoch: -1, LastFetchedEpoch: -1, Wait: true}, nil)
		storeFailed := errors.Is(err, vtop.ErrStorage) && w.plan.tiered
		if storeFailed || errors.Is(err, vtop.ErrNotLeader) || errors.Is(err, vtop.ErrNotReady) {
			return nil, false
		}
		at := c.at
		if err == nil {
			c.take(res.Dst)
		}
		if err != nil || c.at == at {
			w.oracle.fail("K1: range %d, floor %d: no record at %d: %v", rg.ID.Index, rg.Floor, c.at, err)
			break
		}
		for b, err := range batch.All(res.Dst) {
			if err != nil {
				break // take has reported the error
			}
			_ = b.Records(1<<20, func(rec batch.Record) error { // take has reported any error
				if !b.IsControl() && !history.IsTransactional(string(rec.Value)) {
					out[rec.Offset] = textOf(rec)
				}
				return nil
			})
		}
	}
	return out, true
}

// same compares one replica with the leader's, byte by byte and segment by segment (K5, I9).
func (w *world) same(rg *fsm.Range, want *storage.Log, p *process, rep fsm.Replica) {
	got := p.store.Get(rg.ID)
	latest, _ := w.ledger.now().Range(rg.ID) // segments can be tiered while readAll waits for the store
	for from := latest.LogStart; from < rg.Floor; {
		a, next, _, err1 := want.Read(from, 1<<16, rg.Floor, nil)
		b, _, _, err2 := got.Read(from, 1<<16, rg.Floor, nil)
		n := min(len(a), len(b))
		if err1 != nil || err2 != nil || n == 0 || !bytes.Equal(a[:n], b[:n]) {
			w.oracle.fail("K5: range %d at %d: replica %d on %s differs from the leader: %d and %d bytes, %v, %v", rg.ID.Index,
				from, rep.ID, rep.Node, len(b), len(a), err2, err1)
			return
		}
		if len(a) != len(b) { // continue after the shorter read
			last := batch.Batch(nil)
			for each := range batch.All(a[:n]) {
				last = each
			}
			next = last.LastOffset() + 1
		}
		from = next
	}
	if a, b := known(want), known(got); !slices.Equal(a, b) {
		w.oracle.fail("I11: range %d: replica %d on %s knows the producers %+v, the leader %+v", rg.ID.Index, rep.ID,
			rep.Node, b, a)
	}
	for _, info := range got.Segments() {
		now := w.ledger.now()
		if latest, ok := now.Range(rg.ID); !ok || info.End <= latest.LogStart {
			continue // retention has deleted it, and the replica will apply that soon
		}
		seg, ok := now.Segment(rg.ID, info.Base)
		if info.State == storage.SegmentSealed && (!ok || seg.End != info.End || seg.Root != info.Root) {
			w.oracle.fail("I9: range %d: the sealed segment %d on %s does not match the catalogue", rg.ID.Index, info.Base,
				rep.Node)
		}
	}
}

// known returns a replica's state of idempotent producers, which any future leader needs to detect duplicates.
func known(log *storage.Log) []producers.Info {
	all := log.Producers(1000)
	slices.SortFunc(all, func(a, b producers.Info) int { return cmp.Compare(a.ID, b.ID) })
	return all
}
