package drill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/drill/audit"
	"github.com/vtop-log/vtop/drill/internal/app"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/waiting"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

const (
	// pollInterval is the time between two polls of the leases, or of a condition that the drill waits for.
	pollInterval = 100 * time.Millisecond
	// warmUp is how many records are acknowledged before the first fault, so that there is something to lose.
	warmUp = 100
	// maxBuffered limits the records that wait for an acknowledgement. At the limit, new records are skipped.
	maxBuffered = 50_000
	// endLimit is the timeout of each final step.
	endLimit = time.Minute
)

// runner holds the state of a running drill.
type runner struct {
	cfg      Config
	admin    Admin
	kind     kind
	topic    string
	seeds    []string
	began    map[int32]int64 // the ends of the ranges before the first record
	report   *Report
	ledger   *audit.Ledger
	observer *audit.Observer
	leases   *audit.Leases
	phase    atomic.Value
	// app is the default client, or nil. silences are the faults that it has run through.
	app      *app.App
	silences []silence
	// injected counts faults.
	injected atomic.Int32
	// refused lists the nodes that will not inject this kind of fault. refusal is the answer of the last one.
	refused []string
	refusal error
}

// Run runs one drill. cfg must have passed Check. When ctx ends, Run stops injecting faults, waits for recovery, runs
// the checks, and returns a Report with Interrupted set.
//
// An error means that the drill could not start. Run then returns no report and leaves nothing behind. If no node
// allows drills, or all that were asked refuse the fault, the error is an *adminapi.Error with CodeNotAllowed.
func Run(ctx context.Context, cfg Config, admin Admin) (*Report, error) {
	r := &runner{cfg: cfg, admin: admin, kind: kindOf(cfg.Kind), topic: cfg.Topic, report: &Report{
		Drill: cfg.Kind, Load: Load{PerSecond: cfg.PerSecond, RecordSize: cfg.Size}, Faults: []Fault{}, Notes: []string{},
		Failures: []string{},
	}}
	r.enter("checking the cluster")
	ended := waiting.For(ctx, "the cluster to be healthy enough for a drill")
	err := r.prepare(ctx)
	if ended(true); err != nil {
		return nil, err
	}
	ended = waiting.For(ctx, "the Kafka ports to take the first records")
	ctx = waiting.With(ctx, nil) // the drill causes all later waits, and its progress shows them
	err = r.load(ctx)
	if ended(true); err != nil {
		return nil, errors.Join(err, r.cleanUp(ctx, false))
	}
	r.injectAll(ctx)
	if r.refusal != nil && len(r.report.Faults) == 0 {
		r.abandonLoad(ctx)
		return nil, errors.Join(r.refusal, r.cleanUp(ctx, false))
	}
	r.report.Interrupted = ctx.Err() != nil
	r.conclude(context.WithoutCancel(ctx))
	broken := slices.ContainsFunc(r.report.Checks, func(c Check) bool { return !c.Held })
	if err := r.cleanUp(ctx, broken); err != nil {
		r.note("topic %s could not be deleted: %v", r.topic, err)
	}
	return r.report, nil
}

func (r *runner) event(format string, args ...any) {
	if r.cfg.Progress != nil {
		r.cfg.Progress.Event(fmt.Sprintf(format, args...))
	}
}

func (r *runner) enter(phase string) { r.phase.Store(phase) }

func (r *runner) note(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if !slices.Contains(r.report.Notes, text) {
		r.report.Notes = append(r.report.Notes, text)
		r.event("note: %s", text)
	}
}

func (r *runner) fail(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	r.report.Failures = append(r.report.Failures, text)
	r.event("failed: %s", text)
}

// retryEOF is for clients created after the first client has proved the connection settings. A connection that closes
// before its first response then means a dying node. Without this option, the client would assume wrong TLS settings
// and fail all buffered records.
var retryEOF = kgo.AlwaysRetryEOF()

// client returns a Kafka client that finds a new leader quickly.
func (r *runner) client(more ...kgo.Opt) (*kgo.Client, error) {
	opts := append(audit.ClientOptions(r.seeds),
		kgo.ClientID("vtop-drill"),
		kgo.DialTimeout(time.Second),
		// Time out on a hung node after two seconds instead of twenty.
		kgo.ProduceRequestTimeout(time.Second),
		kgo.RequestTimeoutOverhead(time.Second),
	)
	return kgo.NewClient(append(append(opts, more...), r.cfg.Client...)...)
}

// producer returns the client of the ledger.
func (r *runner) producer(ctx context.Context) (*kgo.Client, error) {
	opts := audit.ProducerOptions(r.topic, maxBuffered)
	if !r.cfg.Transactions {
		return r.client(opts...)
	}
	id := "vtop-drill-" + time.Now().UTC().Format("20060102-150405.000000")
	client, err := r.client(append(opts, kgo.TransactionalID(id))...)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, endLimit)
	defer cancel()
	if _, _, err := client.ProducerID(ctx); err != nil {
		client.Close()
		return nil, adminapi.Errorf(adminapi.CodeConflict, "cannot use the transactional id %s: %v", id, err).
			WithHint("transactions need a finalized upgrade (vtopctl upgrade finalize), and with ACLs Write on that id")
	}
	return client, nil
}

// consumer returns a client that reads the topic from the given offsets.
func (r *runner) consumer(from map[int32]kgo.Offset, more ...kgo.Opt) (*kgo.Client, error) {
	if r.cfg.Transactions {
		more = append(more, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	return r.client(append(more, retryEOF, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{r.topic: from}))...)
}

// load starts the producer and the observer, and waits until the first records are acknowledged.
func (r *runner) load(ctx context.Context) error {
	r.enter("starting the load")
	offsets, err := r.client()
	if err != nil {
		return err
	}
	defer offsets.Close()
	ends, err := r.endOffsets(ctx, kadm.NewClient(offsets))
	if err != nil {
		return err
	}
	r.began = map[int32]int64{}
	from := map[int32]kgo.Offset{}
	ends.Each(func(l kadm.ListedOffset) {
		r.began[l.Partition], from[l.Partition] = l.Offset, kgo.NewOffset().At(l.Offset)
	})
	writes, err := r.producer(ctx)
	if err != nil {
		return err
	}
	reads, err := r.consumer(from)
	if err != nil {
		writes.Close()
		return err
	}
	r.startDefaultClient(ctx) // before the clock starts, so that it takes no time from the faults
	r.report.Started = time.Now()
	r.leases = audit.NewLeases(r.report.Started)
	r.observer = audit.StartObserver(reads, audit.ObserverConfig{Topic: r.topic})
	r.ledger = audit.StartLedger(writes, audit.LedgerConfig{Run: r.run(), Ranges: int32(r.report.Ranges), Size: r.cfg.Size,
		PerSecond: r.cfg.PerSecond, SkipWhenFull: true, Transactions: r.cfg.Transactions})
	err = r.await(ctx, endLimit, func(context.Context) error {
		if acked := r.ledger.Count(); acked < warmUp {
			return fmt.Errorf("only %d of the first %d records %s acknowledged", acked, warmUp,
				phrase.Plural(acked, "was", "were"))
		}
		return nil
	})
	if err != nil {
		r.abandonLoad(ctx)
		return fmt.Errorf("cannot start the drill: %w", err)
	}
	return nil
}

// abandonLoad stops the clients of a drill that will have no report.
func (r *runner) abandonLoad(ctx context.Context) {
	r.observer.Stop()
	if r.app != nil {
		r.app.Close()
	}
	now, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	_ = r.ledger.Stop(now) // the caller returns the cause
}

// run returns the id of this drill, which its records carry in a header.
func (r *runner) run() string { return r.report.Started.UTC().Format(time.RFC3339Nano) }

// await calls check until it returns nil or a permanent error, or until limit has passed. On a timeout, the result
// wraps the last error of check.
func (r *runner) await(ctx context.Context, limit time.Duration, check func(context.Context) error) error {
	bounded, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var last error
	for {
		err := check(bounded)
		_, permanent := errors.AsType[*permanentError](err)
		if err == nil || permanent ||
			hasCode(err, adminapi.CodeNotAllowed, adminapi.CodeInvalid, adminapi.CodeCertificate) {
			return err
		}
		if bounded.Err() == nil || last == nil {
			last = err
		}
		if wait.Sleep(bounded, pollInterval) != nil {
			if ctx.Err() != nil {
				return fmt.Errorf("%w: %w", context.Cause(ctx), last)
			}
			return fmt.Errorf("timed out after %s: %w", limit, last)
		}
	}
}

// hasCode reports whether err is a refusal by a node with one of the codes.
func hasCode(err error, codes ...adminapi.Code) bool {
	e, ok := errors.AsType[*adminapi.Error](err)
	return ok && slices.Contains(codes, e.Code)
}

func (r *runner) lease(ctx context.Context, n int32) (adminapi.Lease, error) {
	leases, err := r.admin.Leases(ctx, r.topic)
	if err != nil {
		return adminapi.Lease{}, err
	}
	for _, l := range leases {
		if l.Range == n {
			return l, nil
		}
	}
	return adminapi.Lease{}, fmt.Errorf("%s/%d not found", r.topic, n)
}

func (r *runner) node(ctx context.Context, name string) (adminapi.Node, error) {
	nodes, err := r.admin.Nodes(ctx)
	if err != nil {
		return adminapi.Node{}, err
	}
	for _, n := range nodes {
		if n.Name == name {
			return n, nil
		}
	}
	return adminapi.Node{}, fmt.Errorf("node %s not found", name)
}

// watch polls the leases until ctx ends.
func (r *runner) watch(ctx context.Context) {
	for ctx.Err() == nil {
		if leases, err := r.admin.Leases(ctx, r.topic); err == nil {
			r.leases.Saw(time.Now(), leases)
		}
		_ = wait.Sleep(ctx, pollInterval)
	}
}

// tick reports progress once per second.
func (r *runner) tick(ctx context.Context) {
	if r.cfg.Progress == nil {
		return
	}
	every := time.NewTicker(time.Second)
	defer every.Stop()
	from := 0
	for {
		select {
		case <-ctx.Done():
			return
		case <-every.C:
		}
		acks := r.ledger.Since(from)
		from += len(acks)
		phase, _ := r.phase.Load().(string)
		injected := int(r.injected.Load())
		r.cfg.Progress.Tick(Snapshot{
			Elapsed: time.Since(r.report.Started), Duration: r.cfg.Duration, Acked: len(acks),
			P99MS: quantile(latencies(acks), 0.99), Total: int64(from),
			Faults: injected, Phase: phase, Leases: r.leases.Now(),
		})
	}
}

// cleanUp deletes the topic that the drill created, unless the operator asked to keep it or keep is set.
func (r *runner) cleanUp(ctx context.Context, keep bool) error {
	if !r.report.OwnTopic {
		return nil
	}
	if r.cfg.Keep || keep {
		r.report.Kept = true
		if !r.cfg.Keep {
			r.note("kept topic %s because a check failed; inspect it, then run vtopctl topic delete %s", r.topic, r.topic)
		}
		return nil
	}
	on, cancel := context.WithTimeout(context.WithoutCancel(ctx), endLimit)
	defer cancel()
	err := r.admin.DeleteTopic(on, r.topic)
	if hasCode(err, adminapi.CodeNotFound) {
		err = nil
	}
	r.report.Kept = err != nil
	return err
}
