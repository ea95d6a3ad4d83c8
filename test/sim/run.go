package sim

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/test/history"
	"github.com/vtop-log/vtop/test/simnet"
)

// settleLimit is the virtual time within which all replicas must be healthy after the faults have ended.
const settleLimit = 10 * time.Minute

// world is the state of one run. The run takes place in one bubble of virtual time.
type world struct {
	seed   uint64
	plan   *plan
	began  time.Time
	log    hclog.Logger
	trace  *trace
	oracle *oracle
	net    *simnet.Network
	ledger *ledger
	hosts  []*host
	// history is nil in a run without transactions.
	history *history.Transactions
	// bucket is nil in a run without backups.
	bucket *bucket

	cluster vtop.ClusterID
	topic   vtop.TopicID
	starts  atomic.Int64
	reaping sync.WaitGroup // goroutines that close dead processes
	faults  sync.WaitGroup // goroutines that undo a fault

	idMu sync.Mutex
	ids  *rand.Rand
}

// Result is the outcome of a run.
type Result struct {
	Seed     uint64
	Failures []string
	// Hash is the hash of the trace. Two runs with the same seed and hash behaved identically.
	Hash   uint64
	Events int
	// Took is virtual time.
	Took   time.Duration
	Tail   string
	counts counts
}

// Run simulates one seed and returns the result. It must be called in a testing/synctest bubble.
func Run(seed uint64) Result {
	w := newWorld(seed, newPlan(seed))
	return w.execute(w.runPlan)
}

func newWorld(seed uint64, p *plan) *world {
	w := &world{seed: seed, plan: p, began: time.Now(), net: simnet.New(seed), ids: simnet.Rand(seed, "ids"),
		log: hclog.NewNullLogger()}
	if level := os.Getenv("VTOP_TEST_LOG"); level != "" {
		w.log = hclog.New(&hclog.LoggerOptions{Level: hclog.LevelFromString(level), Output: os.Stderr})
	}
	w.trace, w.oracle, w.ledger = newTrace(w.began), newOracle(w), newLedger(w)
	w.cluster, w.topic = w.uuid(), w.uuid()
	for i := range w.plan.hosts {
		w.hosts = append(w.hosts, newHost(w, vtop.NodeName(fmt.Sprintf("h%d", i))))
	}
	return w
}

// execute runs a scenario and returns the result.
func (w *world) execute(scenario func(context.Context)) Result {
	w.run(scenario)
	if w.history != nil {
		w.reportTransactions()
	}
	return Result{
		Seed: w.seed, Failures: w.oracle.failed(), Hash: w.trace.hash(), Events: w.trace.count, Took: time.Since(w.began),
		Tail: w.trace.tail(traceLines), counts: w.oracle.counts,
	}
}

func (w *world) clock() time.Duration { return time.Since(w.began) + time.Hour }

func (w *world) uuid() (u vtop.UUID) {
	w.idMu.Lock()
	defer w.idMu.Unlock()
	for i := range u {
		u[i] = byte(1 + w.ids.IntN(255))
	}
	return u
}

// process returns the process that runs on a host, or nil.
func (w *world) process(name vtop.NodeName) *process {
	if h := w.host(name); h != nil {
		return h.running()
	}
	return nil
}

func (w *world) host(name vtop.NodeName) *host {
	for _, h := range w.hosts {
		if h.name == name {
			return h
		}
	}
	return nil
}

// names returns the names of all hosts. Each is a voter of the metadata.
func (w *world) names() (names []vtop.NodeName) {
	for _, h := range w.hosts {
		names = append(names, h.name)
	}
	return names
}

func (w *world) r(i int) vtop.Range { return vtop.Range{Topic: w.topic, Index: int32(i)} }

func (w *world) run(scenario func(context.Context)) {
	ctx, cancel := context.WithCancel(context.Background())
	var background sync.WaitGroup
	background.Go(func() { every(ctx, electionLook, w.ledger.elect) })
	background.Go(func() { every(ctx, time.Second, func() { w.admit(ctx) }) })
	w.bootstrap(ctx)
	if len(w.oracle.failed()) == 0 {
		scenario(ctx)
		w.awaitWell(ctx)
	}
	for _, h := range w.hosts {
		h.kill(false)
	}
	cancel()
	background.Wait()
	w.reaping.Wait()
}

// bootstrap starts the hosts and creates the topic.
func (w *world) bootstrap(ctx context.Context) {
	for _, h := range w.hosts {
		h.start()
	}
	topic := &fsm.CreateTopic{ID: w.topic, Name: "events", Config: w.plan.config}
	for i := range w.plan.ranges {
		var on []vtop.NodeName
		for k := range w.plan.replicas {
			on = append(on, w.hosts[(i+k)%len(w.hosts)].name)
		}
		topic.Ranges = append(topic.Ranges, on)
	}
	level := cmp.Or(w.plan.level, fsm.LevelMax)
	for _, cmd := range []fsm.Command{&fsm.BootstrapCluster{ID: w.cluster, Level: level}, topic} {
		w.await(ctx, "the cluster to bootstrap", time.Minute, func() bool {
			out, err := w.ledger.propose(ctx, w.hosts[0].running(), cmd)
			return err == nil && out.Err() == nil
		})
	}
	w.await(ctx, "the first leaders, and a directory of each replica", time.Minute,
		func() bool { return w.missing() == "" })
}

// await polls until ok returns true. The run fails if that takes longer than limit.
func (w *world) await(ctx context.Context, what string, limit time.Duration, ok func() bool) bool {
	for end := time.Now().Add(limit); !ok(); {
		if time.Now().After(end) || simnet.Sleep(ctx, 100*time.Millisecond) != nil {
			w.oracle.fail("waited %s for: %s", limit, what)
			return false
		}
	}
	return true
}

// runPlan is the standard scenario: it starts clients, injects faults, waits for recovery, and runs the final checks.
func (w *world) runPlan(ctx context.Context) {
	work, stop := context.WithCancel(ctx)
	defer stop()
	var clients sync.WaitGroup
	producers := w.startRecords(work, &clients)
	if w.history != nil {
		w.startTransactions(work, &clients)
	}
	consumer := &consumer{client: newClient(w, "g0"), acked: fsm.NoOffset}
	clients.Go(func() { consumer.run(work) })
	for _, e := range w.plan.events {
		_ = simnet.Sleep(ctx, e.after) // ctx outlives it
		w.inject(ctx, e)
		if len(w.oracle.failed()) > 0 {
			break
		}
	}
	if w.plan.then != nil {
		w.plan.then(ctx)
	}
	_ = simnet.Sleep(ctx, time.Second) // let the last fault take effect
	w.restore()
	w.faults.Wait()
	w.restore()
	_ = simnet.Sleep(ctx, 2*time.Second) // some traffic after the healing
	stop()
	clients.Wait()
	if len(w.oracle.failed()) > 0 {
		return
	}
	last := ""
	if !w.await(ctx, "all replicas to be healthy", settleLimit, func() bool { last = w.missing(); return last == "" }) {
		w.oracle.fail("missing at the end: %s", last)
		return
	}
	for _, p := range producers {
		end, cancel := context.WithTimeout(ctx, time.Minute)
		p.last(end)
		cancel()
	}
	consumer.last(ctx)
	w.finishTransactions(ctx)
	w.await(ctx, "the last records to be everywhere", time.Minute, func() bool { last = w.missing(); return last == "" })
	if w.plan.compacted {
		w.finishCompaction(ctx)
	}
	w.compare(ctx)
	if w.history != nil {
		w.checkTransactions(ctx)
	}
}

// finisher is a client with a last check, for which the cluster must be healthy.
type finisher interface{ last(context.Context) }

// startRecords starts the producers and readers that use no transactions. They run until ctx ends.
func (w *world) startRecords(ctx context.Context, clients *sync.WaitGroup) (producers []finisher) {
	for i := range w.plan.ranges {
		for k := range 3 {
			p := &producer{client: newClient(w, fmt.Sprintf("p%d%d", i, k)), r: w.r(i), id: int64(10*i + k + 1),
				idempotent: k != 1}
			if w.history != nil {
				p.id += 1000 // above the ids that the cluster allocates
			}
			if k == 2 {
				p.retires = 1 + p.rng.Int32N(6)
			}
			producers = append(producers, p)
			clients.Go(func() { p.run(ctx) })
		}
		p := &pipeline{producer: producer{client: newClient(w, fmt.Sprintf("l%d", i)), r: w.r(i), id: int64(i+1) * 100_000,
			idempotent: true}}
		producers = append(producers, p)
		clients.Go(func() { p.run(ctx) })
		for k := range w.plan.readers {
			c := &reader{client: newClient(w, fmt.Sprintf("r%d%d", i, k)), r: w.r(i)}
			clients.Go(func() { c.run(ctx) })
		}
	}
	return producers
}

// last resends an idempotent producer's newest batch. The response must be the same as before, regardless of leader
// changes and repairs (K4). It then sends one more record, which must be accepted.
func (p *producer) last(ctx context.Context) {
	if p.idempotent && p.newest != nil {
		if base, ok := p.insist(ctx, p.newest); ok && base != p.base {
			p.world.oracle.fail("K4: the batch of %s was acknowledged at %d of range %d, but its retry at %d", p.name, p.base,
				p.r.Index, base)
		}
	}
	b, values := (&producer{client: p.client, r: p.r, id: p.id + 100}).build(0, 1)
	if base, ok := p.insist(ctx, b); ok {
		p.acknowledged(base, values, -1)
	}
}

// insist sends a batch until it is acknowledged.
func (p *producer) insist(ctx context.Context, b batch.Batch) (vtop.Offset, bool) {
	for {
		base, err := p.produce(ctx, p.r, slices.Clone(b), -1)
		if err == nil {
			return base, true
		}
		if simnet.Sleep(ctx, 50*time.Millisecond) != nil {
			p.world.oracle.fail("the recovered cluster rejects records for range %d: %v", p.r.Index, err)
			return 0, false
		}
		p.refresh(ctx, p.r)
	}
}

// restore ends all active faults and starts all stopped hosts.
func (w *world) restore() {
	w.net.Heal()
	if w.bucket != nil {
		w.bucket.with(func() { w.bucket.faulty = false })
	}
	for _, h := range w.hosts {
		h.unfreeze()
		h.setLag(0)
		if p := h.running(); p != nil {
			p.disk.with(func() { p.disk.slow, p.disk.syncDelay, p.disk.fail, p.disk.dieIn = 0, 0, false, 0 })
		} else {
			h.kill(false) // cleans up a process that died unnoticed
			h.start()
		}
	}
}

// missing returns why the cluster is not healthy, or "" if it is. Reasons are a range without a leader, a replica
// that is lost, learning or behind, and an unfinished repair.
func (w *world) missing() string {
	st := w.ledger.now()
	for i := range w.plan.ranges {
		rg, ok := st.Range(w.r(i))
		if !ok || !rg.Started {
			return fmt.Sprintf("range %d has no leader", i)
		}
		if why := offTarget(rg); why != "" {
			return fmt.Sprintf("range %d: %s", i, why)
		}
		for job := range st.ActiveRepairs(rg.ID) {
			return fmt.Sprintf("repair %d of range %d to %s for %q has not ended: it is %s, %s", job.ID, i, job.Destination,
				job.Replace, job.Step, job.Waiting)
		}
		leader := w.process(rg.Lease.Holder)
		if leader == nil || leader.id.Incarnation != rg.Lease.Incarnation || leader.store.Get(rg.ID) == nil {
			return fmt.Sprintf("the leader of range %d does not run", i)
		}
		end := leader.store.Get(rg.ID).End()
		for _, rep := range rg.Replicas {
			if why := w.replicaLacks(rg, rep, end); why != "" {
				return fmt.Sprintf("range %d, replica %d on %s: %s", i, rep.ID, rep.Node, why)
			}
		}
		if rg.Floor != end {
			return fmt.Sprintf("range %d has floor %d, end %d", i, rg.Floor, end)
		}
	}
	return ""
}

// offTarget returns how the replicas of a range differ from its target, or "" if they match.
func offTarget(rg *fsm.Range) string {
	for _, node := range rg.Target {
		if _, votes := rg.VoterOn(node); !votes {
			return fmt.Sprintf("%s of its target %v has no voter", node, rg.Target)
		}
	}
	if len(rg.Target) != int(rg.Factor) || len(rg.Replicas) != len(rg.Target) {
		return fmt.Sprintf("replication factor %d, target %v, replicas %+v", rg.Factor, rg.Target, rg.Replicas)
	}
	return ""
}

func (w *world) replicaLacks(rg *fsm.Range, rep fsm.Replica, end vtop.Offset) string {
	p := w.process(rep.Node)
	if p == nil {
		return "the node is not running"
	}
	log := p.store.Get(rg.ID)
	switch {
	case rep.Lost != "":
		return "lost: " + rep.Lost
	case log == nil:
		return "no directory"
	case log.ReplicaID() != rep.ID:
		return fmt.Sprintf("the directory is of replica %d", log.ReplicaID())
	case log.Err() != nil:
		return log.Err().Error()
	case log.End() != end || log.Durable() != end:
		return fmt.Sprintf("end %d, durable %d, want %d", log.End(), log.Durable(), end)
	case log.Start() != rg.LogStart:
		return fmt.Sprintf("start %d, want %d", log.Start(), rg.LogStart)
	}
	for _, info := range log.Segments() {
		if info.Hole != "" {
			return fmt.Sprintf("segment %d is a hole: %s", info.Base, info.Hole)
		}
		if info.State == storage.SegmentClosed && info.End <= rg.CatalogueEnd {
			return fmt.Sprintf("segment %d is catalogued and not sealed", info.Base)
		}
	}
	return ""
}
