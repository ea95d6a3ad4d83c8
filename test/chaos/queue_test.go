//go:build cluster

package chaos

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/drill/audit"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/queue"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const (
	// tiered keeps all its records, but only the newest on the disks.
	tiered, tieredRanges = "tiered", 2

	queueFaults = "kill-holder,kill-leader-of-both,kill-coordinator,kill-all,pause-holder,cut-full,cut-raft-leader," +
		"power-one,store-down"
	// deliveryLimit is low enough that deliveries which vtop counts by mistake lose a record, and high enough that the
	// endings of members don't.
	deliveryLimit = 10
)

// queueFlags give the nodes the least memory for responses that they accept. A share fetch takes its memory from the
// budget for requests, and the quota cuts its response. The point of the restore must outlive the old cluster.
var queueFlags = []string{"--kafka-response-memory", "8MiB", "--kafka-request-memory", "4MiB", "--kafka-max-request",
	"4MiB", "--fetch-quota", "512KiB", "--backup-keep", "10m"}

// The members of the lagging topics work only in every second round, so that they find their backlog compacted or
// tiered. Those of topic exact always work.
var (
	laggingTopics = []string{keyed, tiered}
	queueTopics   = []string{exact, keyed, tiered}
)

// queueRun is a share group under faults.
type queueRun struct {
	*world
	apps *applications
	// inherited is what a restore has left of the history of the old cluster.
	inherited queueHistory
	// began is the time of the first delivery, for a group that need not get the records from before.
	began  time.Time
	faults int
	// fromStore counts the records that were only in the store when their members started.
	fromStore int64
}

// TestQueues injects faults while a share group works, and then restores the cluster.
func TestQueues(t *testing.T) {
	seed, rounds := planQueueRun(t, queueFaults)
	q := newQueueRun(newWorld(t, seed, newReport(), queueFlags...), seed)
	q.setUp("share.auto.offset.reset=earliest", "share.session.timeout.ms=6000", "share.heartbeat.interval.ms=1000",
		fmt.Sprint("share.record.lock.duration.ms=", quickJobs.lockTime.Milliseconds()),
		fmt.Sprint("share.delivery.count.limit=", deliveryLimit))
	defer inBackground(q.store.run)()
	unsupervise := inBackground(q.supervise)
	defer unsupervise()

	q.startProducers(0)
	stopMembers := q.apps.start(exact)
	for _, r := range rounds {
		q.round(r, (len(rounds)-r.number)%2 == 0)
	}
	q.must("the run", q.checkCoverage())
	point := q.takePoint(stopMembers)
	q.must("the run", q.awaitWell())
	unsupervise()
	q.restore(point, seed)
}

// TestQueues_WithDefaults has a group whose only settings are those for dead letters, and jobs that take seconds. It
// begins while the producers write.
func TestQueues_WithDefaults(t *testing.T) {
	seed, rounds := planQueueRun(t, "kill-holder,kill-all,pause-holder,cut-raft-leader")
	q := newQueueRun(newWorld(t, seed, newReport()), seed)
	q.apps.pace = slowJobs
	q.setUp()
	defer inBackground(q.store.run)()
	defer inBackground(q.supervise)()

	q.startProducers(0)
	q.must("before the group", q.load.more(100, waitLimit))
	stopMembers := q.apps.start(exact)
	q.must("the first delivery", harness.Within(waitLimit, func() error {
		if deliveries := q.apps.snapshot(); len(deliveries) > 0 {
			q.began = deliveries[0].got
			return nil
		}
		return errors.New("no member has a record")
	}))
	for _, r := range rounds {
		q.round(r, false)
	}
	q.must("the members", harness.Within(waitLimit, q.apps.endedInEveryWay))
	q.round(rounds[0], false) // their records must return through a fault
	if n := count(q.apps.snapshot()); n.accepted < n.all/2 || n.released == 0 || n.inHand == 0 {
		t.Fatalf("too little was tested: %s", n)
	}
	q.load.stop()
	stopMembers()
	q.must("the run", q.awaitWell())
}

// planQueueRun follows VTOP_CHAOS_SEED as TestChaos does. VTOP_CHAOS_QUEUE_FAULTS replaces the list of faults.
func planQueueRun(t *testing.T, usual string) (seed uint64, _ []round) {
	if os.Getenv("VTOP_CHAOS_MIXED") != "" {
		t.Skip("the releases have no share groups")
	}
	if os.Getenv("VTOP_CHAOS_FAULTS") != "" {
		t.Skip("VTOP_CHAOS_FAULTS selects faults of TestChaos")
	}
	seed, names := number(t, "VTOP_CHAOS_SEED", defaultSeed), cmp.Or(os.Getenv("VTOP_CHAOS_QUEUE_FAULTS"), usual)
	faults := only(append(catalogue(), fault{name: "store-down", run: storeDown}), names, seed)
	if len(faults) != len(strings.Split(names, ",")) {
		t.Fatalf("only %d of the faults %s exist", len(faults), names)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("run it again: make chaos-queues SEED=%d FAULTS=%s", seed, names)
		}
	})
	return seed, plan(seed, faults)
}

// inBackground runs a function until stop is called, which waits for it.
func inBackground(run func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { run(ctx) })
	return func() { cancel(); running.Wait() }
}

func newQueueRun(w *world, seed uint64) *queueRun {
	w.group = queue.Group
	return &queueRun{world: w, apps: &applications{w: w, seeds: w.c.Bootstrap(), rng: rand.New(rand.NewPCG(seed, 3)),
		pace: quickJobs, endings: map[ending]int{}}}
}

func (q *queueRun) must(what string, errs ...error) {
	q.t.Helper()
	if err := errors.Join(append(errs, q.taken())...); err != nil {
		q.t.Fatalf("%s: %v", what, err)
	}
}

func (q *queueRun) setUp(settings ...string) {
	q.createTopic(exact, exactRanges, map[string]*string{"segment.bytes": new("1048576")})
	q.createTopic(keyed, 1, map[string]*string{"segment.ms": new("2000"), "cleanup.policy": new("compact"),
		"min.cleanable.dirty.ratio": new("0")})
	q.createTopic(tiered, tieredRanges, map[string]*string{"segment.ms": new("2000"),
		"remote.storage.enable": new("true"), "local.retention.ms": new("1000")})
	q.createTopic(deadLetters, deadLetterRanges, map[string]*string{"errors.deadletterqueue.group.enable": new("true")})
	client, err := kgo.NewClient(harness.ClientOptions(q.c.Bootstrap())...)
	q.must("connect", err)
	defer client.Close()
	queue.Configure(q.t, client, append(settings, "errors.deadletterqueue.topic.name="+deadLetters,
		"errors.deadletterqueue.copy.record.enable=true")...)
}

// startProducers writes batches of several records to every topic, with ids above base.
func (q *queueRun) startProducers(base uint64) {
	q.load = &load{w: q.world, ledgers: map[string][]*harness.Ledger{}}
	start := func(topic string, opt harness.LedgerOptions) {
		opt.InFlight, opt.First = 64, base+uint64(opt.Base+1)<<40
		opt.Client = append(opt.Client, kgo.ProducerLinger(100*time.Millisecond))
		q.load.ledgers[topic] = append(q.load.ledgers[topic], harness.StartLedger(q.t, q.c.Bootstrap(), topic, opt))
	}
	for r := range int32(exactRanges) {
		start(exact, harness.LedgerOptions{Ranges: 1, Base: r, Size: 512, PerSecond: 100})
	}
	start(keyed, harness.LedgerOptions{Ranges: 1, Size: 256, PerSecond: 150, Client: []kgo.Opt{harness.Keyed()}})
	start(tiered, harness.LedgerOptions{Ranges: tieredRanges, Size: 2048, PerSecond: 100})
}

// round injects the faults of a round, and judges the history so far.
func (q *queueRun) round(r round, withBacklog bool) {
	what, topics := fmt.Sprintf("round %d (%s)", r.number, r), []string{exact}
	q.must(what, q.load.more(10, waitLimit))
	if withBacklog {
		topics = queueTopics
		q.must(what, q.awaitBacklog())
		q.store.failReads(10 * time.Second)
		defer q.apps.start(laggingTopics...)()
	}
	began := time.Now()
	admins := q.startChurn(r)
	for _, b := range q.inject(r) {
		q.faults++
		q.t.Logf("round %d: %s: %s; healed after %s", r.number, b.name, b.did, short(b.healed.Sub(b.began)))
	}
	q.must(what, admins.stop())
	healed := time.Now()
	q.must(what, q.load.more(20, waitLimit))
	h, err := q.judge(topics)
	q.t.Logf("%s: faults for %s, %v finished %s later; %d written, %s; %d letters; %s", what,
		short(healed.Sub(began)), topics, short(time.Since(healed)), len(h.written), count(h.deliveries), len(h.letters),
		admins)
	q.must(what, err)
}

// awaitBacklog waits until records that no member has had are compacted, and others are only in the store.
func (q *queueRun) awaitBacklog() error {
	next := map[position]int64{}
	for _, d := range q.apps.snapshot() {
		p := position{d.topic, d.index, 0}
		next[p] = max(next[p], d.offset+1)
	}
	return harness.Within(waitLimit, func() error {
		if _, err := q.c.CompactedTo(keyed, next[position{keyed, 0, 0}]+200); err != nil {
			return err
		}
		var records int64
		for index := range int32(tieredRanges) {
			var segments []adminapi.Segment
			if err := q.c.Running()[0].Get(fmt.Sprintf("/v1/segments/%s/%d", tiered, index), &segments); err != nil {
				return err
			}
			from := next[position{tiered, index, 0}]
			i := slices.IndexFunc(segments, func(s adminapi.Segment) bool { return s.State != adminapi.SegmentTiered })
			if i < 0 || segments[i].Base <= from {
				return fmt.Errorf("offset %d of %s/%d is still on the disks", from, tiered, index)
			}
			records += segments[i].Base - from
		}
		q.fromStore += records
		return nil
	})
}

// judge pauses the producers, and waits until the applications have finished all records of some topics.
func (q *queueRun) judge(topics []string) (h queueHistory, err error) {
	resume, err := q.load.pause(waitLimit)
	if err != nil {
		return h, fmt.Errorf("unavailable: %w", err)
	}
	defer resume()
	if _, err := q.healthy(); err != nil {
		return h, err
	}
	for limit := harness.NewLimit(waitLimit); ; time.Sleep(500 * time.Millisecond) {
		letters, err := q.readLetters() // first, so that the history has the deliveries that led to them
		if err != nil {
			return h, err
		}
		h = q.history()
		h.letters, h.afterPoint = letters, q.inherited.afterPoint
		if h.compacted, err = q.compacted(h.written); err == nil {
			err = errors.Join(q.load.given(), h.breaches(), h.wrongLetters(), q.taken())
		}
		if err == nil {
			err = errors.Join(h.unfinished(topics), h.missingLetters(topics))
		}
		if !errors.Is(err, errUnfinished) || limit.Over() {
			return h, err
		}
	}
}

// history returns what the producers and the applications have seen. The producers must be paused.
func (q *queueRun) history() queueHistory {
	h := queueHistory{written: map[position]content{}, early: map[position]bool{}}
	h.deliveries = slices.Concat(q.inherited.deliveries, q.apps.snapshot())
	maps.Copy(h.written, q.inherited.written)
	for _, topic := range queueTopics {
		for _, a := range q.load.acks(topic) {
			c := content{id: a.ID}
			if key, tombstone := harness.KeyOf(a.ID); topic == keyed {
				if c.key = key; tombstone {
					c.id = 0
				}
			}
			p := position{topic, a.Range, a.Offset}
			h.written[p], h.early[p] = c, a.Sent.Before(q.began)
		}
	}
	return h
}

// compacted returns the records of topic keyed that a consumer no longer finds. Each must have a successor.
func (q *queueRun) compacted(written map[position]content) (map[position]bool, error) {
	gone, latest, end := map[position]bool{}, map[string]int64{}, int64(0)
	for p, c := range written {
		if p.topic == keyed {
			gone[p], latest[c.key], end = true, max(latest[c.key], p.offset), max(end, p.offset+1)
		}
	}
	err := q.read(keyed, map[int32]int64{0: end}, func(r *kgo.Record) { delete(gone, position{keyed, 0, r.Offset}) })
	for key, offset := range latest {
		if p := (position{keyed, 0, offset}); err == nil && gone[p] {
			err = fmt.Errorf("the latest record of key %q, at %s, is not in the log", key, p)
		}
	}
	return gone, err
}

// read reads a topic from its start, without a group.
func (q *queueRun) read(topic string, ends map[int32]int64, each func(*kgo.Record)) error {
	client, err := kgo.NewClient(append(harness.ClientOptions(q.c.Bootstrap()), kgo.ConsumeTopics(topic))...)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := harness.WithLimit(context.Background(), waitLimit)
	defer cancel()
	return audit.ReadTo(ctx, client, ends, each)
}

// checkCoverage fails a run that passed only because too little happened.
func (q *queueRun) checkCoverage() error {
	deliveries, requests := q.apps.snapshot(), q.store.requests()
	t := count(deliveries)
	q.apps.mu.Lock()
	defer q.apps.mu.Unlock()
	q.t.Logf("%d faults; %d members, ended with records in hand: %v; %d records were only in the store, whose requests "+
		"were %v", q.faults, q.apps.members, q.apps.endings, q.fromStore, requests)
	if t.accepted < t.all/2 || t.released == 0 || t.inHand == 0 || requests["read refused"]+requests["read cut"] == 0 {
		return fmt.Errorf("too little was tested: %s; the requests of the store were %v", t, requests)
	}
	return nil
}

// takenPoint is a point that was taken between began and ended, and the history until the cluster was lost.
type takenPoint struct {
	name         string
	began, ended time.Time
	history      queueHistory
}

// takePoint takes a point while the members work on a backlog. They continue for a while, and then all clients stop.
func (q *queueRun) takePoint(stopMembers func()) (p takenPoint) {
	q.must("before the point", q.awaitBacklog())
	stopLagging := q.apps.start(laggingTopics...)
	q.must("the point", harness.Within(waitLimit, func() error {
		var point adminapi.Point
		p.began = time.Now()
		out, stderr, code := q.c.Running()[0].Ctl("backup", "now", "-o", "json")
		if p.ended = time.Now(); code != 0 {
			return fmt.Errorf("vtopctl backup now: exit code %d: %s", code, stderr)
		}
		err := json.Unmarshal([]byte(out), &point)
		p.name = point.Name
		return err
	}))
	q.must("after the point", q.load.more(200, waitLimit))
	q.load.stop()
	stopMembers()
	stopLagging()
	p.history = q.history()
	q.t.Logf("before the restore: %d written, %s", len(p.history.written), count(p.history.deliveries))
	q.must("after the point", p.history.breaches())
	return p
}

// restore loses the cluster, restores a point into a new one from the failing store, and lets the group finish there.
// The offsets of the records that were written after the point are in a gap.
func (q *queueRun) restore(p takenPoint, seed uint64) {
	(&injection{w: q.world}).claimAll() // permanently, so that the supervisor ignores them
	for _, n := range q.c.Nodes {
		n.Kill()
	}
	c := harness.Start(q.t, harness.Options{Nodes: 3, Env: q.store.env,
		Flags: append([]string{"--log-level", "debug", "--store", q.store.url}, queueFlags...)})
	q.must("the restore", ctl(c.Nodes[0], waitLimit, "restore", "--from", q.store.url, "--point", p.name))
	next := newQueueRun(&world{t: q.t, c: c, topics: q.topics, ranges: q.ranges}, seed)
	_, err := next.healthy()
	q.must("the restore", err)
	var leases []adminapi.Lease
	c.Nodes[0].CtlJSON(&leases, "lease", "list")
	has := func(at position) bool {
		return slices.ContainsFunc(leases, func(l adminapi.Lease) bool {
			return l.Topic == at.topic && l.Range == at.index && len(l.Gaps) == 1 && at.offset < l.Gaps[0].From
		})
	}
	for _, topic := range queueTopics {
		for _, a := range q.load.acks(topic) {
			if at := (position{topic, a.Range, a.Offset}); a.At.Before(p.began) && !has(at) {
				q.t.Fatalf("%s was acknowledged before point %s, which lacks it", at, p.name)
			}
		}
	}
	next.inherited = p.history.restored(p.began, p.ended, has)
	if next.inherited.unfinished(queueTopics) == nil {
		q.t.Fatalf("too little was tested: point %s has no unfinished record", p.name)
	}
	next.startProducers(1 << 50)
	stopMembers := next.apps.start(exact)
	defer stopMembers()
	stopLagging := next.apps.start(laggingTopics...)
	defer stopLagging()
	next.must("after the restore", next.load.more(300, waitLimit))
	h, err := next.judge(queueTopics)
	q.t.Logf("after the restore: %d records restored, of which %d had an answered acceptance; %d written, %s",
		len(next.inherited.written), count(next.inherited.deliveries).accepted,
		len(h.written)-len(next.inherited.written), count(next.apps.snapshot()))
	q.t.Logf("the restored cluster has %d letters", len(h.letters))
	next.must("after the restore", err)
	next.load.stop()
	stopMembers()
	stopLagging()
	next.must("after the restore", next.awaitWell())
}
