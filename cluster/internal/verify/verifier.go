package verify

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/semaphore"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/pace"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/wait"
)

const (
	// readers is the number of segments that a node reads at the same time. The replicas take turns, so a large one
	// does not hold up the others.
	readers = 2
	// answerWait is how long a request waits for the reads that it has started. That is enough for a small replica.
	answerWait = 250 * time.Millisecond
	// changedPause follows a read that a change of the log has interrupted, and failedPause any other failure.
	changedPause, failedPause = 100 * time.Millisecond, 5 * time.Second
	// awaitedFor is how long after a request Awaited stays true.
	awaitedFor = 5 * time.Second
)

// Config configures a Verifier. All fields are required.
type Config struct {
	Self  vtop.NodeName
	Store *storage.Store
	State func() *fsm.State
	Peers transport.Peers
	// Pressure returns the load that clients cause on this node, from 0 to 100.
	Pressure func() int
	// Go starts a goroutine that the owner waits for, and returns false if the owner is closed.
	Go  func(func()) bool
	Log hclog.Logger
}

// Verifier checks the replicas of one node. Its reads yield to clients as a repair does. It is safe for concurrent use.
type Verifier struct {
	cfg   Config
	ctx   context.Context
	pacer *pace.Pacer
	turns *semaphore.Weighted

	// Each map has at most one entry for a replica of the node (I13).
	mu      sync.Mutex
	passes  map[vtop.Range]*pass
	mending map[vtop.Range]bool
	running int
}

// pass is one read of all records of a log. Verifier.mu guards its times and complete.
type pass struct {
	log  *storage.Log
	done chan struct{}
	// began is the time of the first read, and asked that of the last request. ended is zero while the pass runs.
	began, asked, ended time.Time
	complete            bool
}

// serves reports whether the pass answers a question that was first put at the given time. A finished pass stays valid
// for as long as it took, because its first reads were already that old when it ended. So a large replica is read once
// for the removal of a voter and for the deletion that follows.
func (p *pass) serves(log *storage.Log, since time.Time) bool {
	return p.log == log && (p.ended.IsZero() || p.complete && since.Sub(p.ended) <= p.ended.Sub(p.began))
}

// New returns a Verifier whose work ends with ctx.
func New(ctx context.Context, cfg Config) *Verifier {
	return &Verifier{cfg: cfg, ctx: ctx, pacer: pace.New(cfg.Pressure), turns: semaphore.NewWeighted(readers),
		passes: map[vtop.Range]*pass{}, mending: map[vtop.Range]bool{}}
}

// Answer answers LogEnds. It makes the checks that the items ask for, and then calls position for each. It does no I/O
// for an item without a check.
func (v *Verifier) Answer(ctx context.Context, from vtop.NodeName, req *peerpb.LogEndsRequest,
	position func(vtop.Range, vtop.ReplicaID) *peerpb.LogEndsResult) (*peerpb.LogEndsResponse, error) {
	ranges, passes, arrived := make([]vtop.Range, len(req.Items)), make([]*pass, len(req.Items)), time.Now()
	for i, item := range req.Items {
		var err error
		if ranges[i], err = transport.RangeFrom(item.Range); err != nil {
			return nil, err
		}
		if !item.CheckFiles && !item.CheckRecords && !item.HasCopy ||
			position(ranges[i], vtop.ReplicaID(item.ReplicaId)).Code != peerpb.Code_CODE_UNSPECIFIED {
			continue
		}
		if log := v.cfg.Store.Get(ranges[i]); log != nil && ctx.Err() == nil {
			passes[i] = v.check(log, from, item, arrived)
		}
	}
	await(ctx, passes)
	resp := &peerpb.LogEndsResponse{Results: make([]*peerpb.LogEndsResult, len(req.Items))}
	for i, item := range req.Items {
		complete := v.isComplete(passes[i]) // before the position, which then shows all damage that the pass has found
		r := position(ranges[i], vtop.ReplicaID(item.ReplicaId))
		if r.Code == peerpb.Code_CODE_UNSPECIFIED {
			damaged := r.State == stateDamaged
			r.Reading, r.Verified = item.CheckRecords && !complete, complete && !damaged
			r.DiskFull = damaged && v.cfg.Store.Admits() != nil
		}
		resp.Results[i] = r
	}
	return resp, nil
}

// check makes or begins the checks of one item. It returns the pass that the item asks for, or nil.
func (v *Verifier) check(log *storage.Log, from vtop.NodeName, item *peerpb.LogEndsItem, arrived time.Time) *pass {
	if item.CheckFiles {
		v.checkFiles(log)
	}
	if item.HasCopy {
		v.mend(log, from)
	}
	if !item.CheckRecords {
		return nil
	}
	return v.passSince(log, arrived.Add(-time.Duration(item.WaitedMs)*time.Millisecond))
}

// await waits for passes, which may be nil, but at most for answerWait.
func await(ctx context.Context, passes []*pass) {
	ctx, cancel := context.WithTimeout(ctx, answerWait)
	defer cancel()
	for _, p := range passes {
		if p != nil {
			select {
			case <-p.done:
			case <-ctx.Done():
			}
		}
	}
}

func (v *Verifier) isComplete(p *pass) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return p != nil && p.complete
}

// Awaited reports whether a node is waiting for the voters of a range to read their records.
func (v *Verifier) Awaited(r vtop.Range) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	p := v.passes[r]
	return p != nil && time.Since(p.asked) < awaitedFor
}

// Forget drops what is known about a replica that has left the node.
func (v *Verifier) Forget(r vtop.Range) {
	v.mu.Lock()
	defer v.mu.Unlock()
	delete(v.passes, r)
}

// passSince returns a pass that serves a question. It starts one if necessary.
func (v *Verifier) passSince(log *storage.Log, since time.Time) *pass {
	v.mu.Lock()
	defer v.mu.Unlock()
	p := v.passes[log.Range()]
	if p == nil || !p.serves(log, since) {
		p = &pass{log: log, done: make(chan struct{})}
		v.passes[log.Range()] = p
		if v.running++; v.running == 1 {
			v.pacer.Restart()
		}
		v.cfg.Go(func() { v.run(p) }) // if the node is stopping, the pass never completes
	}
	p.asked = time.Now()
	return p
}

func (v *Verifier) run(p *pass) {
	defer close(p.done)
	err := v.readAll(p)
	if err != nil && v.ctx.Err() == nil && p.log.Err() == nil {
		v.cfg.Log.Warn("cannot verify the records of a replica", "range", v.name(p.log), "error", err)
		_ = wait.Sleep(v.ctx, failedPause)
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	p.ended, p.complete = time.Now(), err == nil
	if p.began.IsZero() { // the log is empty
		p.began = p.ended
	}
	v.running--
}

// readAll reads the records that the log has at the start. Later ones were verified when they arrived.
func (v *Verifier) readAll(p *pass) error {
	v.checkFiles(p.log)
	for at, end := p.log.Base(), p.log.End(); at < min(end, p.log.End()); {
		next, err := v.readSegment(p, at)
		if errors.Is(err, vtop.ErrNotReady) || err == nil && next <= at {
			err = wait.Sleep(v.ctx, changedPause)
		}
		if err != nil {
			return err
		}
		at = max(at, next)
	}
	return p.log.Err()
}

// readSegment waits for its turn, and returns the end of the segment.
func (v *Verifier) readSegment(p *pass, at vtop.Offset) (vtop.Offset, error) {
	if err := v.turns.Acquire(v.ctx, 1); err != nil {
		return at, err
	}
	defer v.turns.Release(1)
	v.mu.Lock()
	if p.began.IsZero() {
		p.began = time.Now()
	}
	v.mu.Unlock()
	want := func(local storage.SegmentInfo) (root [32]byte, known bool) {
		seg, ok := v.cfg.State().Segment(p.log.Range(), local.Base)
		if !ok || seg.Generation != local.Generation { // compaction is about to replace it
			return root, false
		}
		return seg.Root, true
	}
	return p.log.ReadBack(v.ctx, at, want,
		func(ctx context.Context, bytes int) error { return v.pacer.Take(ctx, bytes, 0) })
}

// checkFiles looks for missing and short files. The store reports what it finds.
func (v *Verifier) checkFiles(log *storage.Log) {
	if log.CheckNames() == nil {
		v.CheckSealed(log)
	}
}

// CheckSealed looks for missing and short sealed files, and returns the number of segments. It reads each new hole
// again, because a segment whose records are intact gets a new manifest without another replica.
func (v *Verifier) CheckSealed(log *storage.Log) int {
	checked, holes := log.CheckSealedFiles()
	if len(holes) > 0 {
		v.cfg.Go(func() {
			for _, base := range holes {
				_, _ = v.readSegment(&pass{log: log}, base) // after a failure, the hole is left to a repair
			}
		})
	}
	return checked
}

func (v *Verifier) name(log *storage.Log) string { return v.cfg.State().RangeName(log.Range()) }
