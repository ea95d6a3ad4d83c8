package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/protocol"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

const (
	// maxFenceItems bounds one Fence call (I13); the promoter's chunks are far smaller.
	maxFenceItems = 4096
	// fenceParallel is how many ranges of one call are reconciled and flushed in parallel.
	fenceParallel = 16
	// fenceWait is how long a voter waits for the new lease to appear in its own copy of the metadata.
	fenceWait = 2 * time.Second
)

// promised is a voter's answer for one range: a durable promise, or a refusal.
type promised struct {
	end, logEnd, start vtop.Offset
	runs               []vtop.EpochRun
	committed          vtop.Offset
	epoch              vtop.Epoch // the voter's current promise, also after a refusal
	err                error
}

// Fence is called by a node that has just been granted leases. For each range, it asks this node's voter to promise
// that it will accept nothing from lower epochs. Every promise in the response is durable (I6).
func (e *Engine) Fence(ctx context.Context, from transport.Caller,
	req *peerpb.FenceRequest) (*peerpb.FenceResponse, error) {
	if len(req.Items) > maxFenceItems {
		return nil, fmt.Errorf("%w: %d ranges in one Fence request, at most %d", vtop.ErrOverloaded, len(req.Items),
			maxFenceItems)
	}
	asks := make([]protocol.Ask, len(req.Items))
	for i, item := range req.Items {
		r, err := transport.RangeFrom(item.Range)
		if err != nil {
			return nil, err
		}
		asks[i] = protocol.Ask{
			Lease: vtop.Lease{Range: r, Holder: from.Name, Incarnation: from.Incarnation, Epoch: vtop.Epoch(item.Epoch)},
			Grant: req.GrantIndex, Replica: vtop.ReplicaID(item.ReplicaId),
		}
	}
	answers, err := e.promise(ctx, req.GrantIndex, asks)
	if err != nil {
		return nil, err
	}
	resp := &peerpb.FenceResponse{Results: make([]*peerpb.FenceResult, len(answers))}
	for i, a := range answers {
		resp.Results[i] = a.message()
	}
	return resp, nil
}

func (a promised) message() *peerpb.FenceResult {
	m := &peerpb.FenceResult{
		DurableEnd: int64(a.end), LogEnd: int64(a.logEnd), LogStart: int64(a.start), Runs: transport.RunsTo(a.runs),
		HighWatermark: int64(a.committed), Promised: int32(a.epoch),
	}
	if a.err != nil {
		m.Code, m.Message = transport.CodeOf(a.err), a.err.Error()
	}
	return m
}

// promise answers many requests with one fsync. It first reconciles each range, so that no write of a lower epoch is in
// progress. It then makes the promises durable. Finally it flushes the logs and returns their positions.
func (e *Engine) promise(ctx context.Context, grant uint64, asks []protocol.Ask) ([]promised, error) {
	if !e.caughtUp() {
		return nil, e.errBehind()
	}
	wait, cancel := context.WithTimeout(ctx, fenceWait)
	defer cancel()
	if err := e.machine.WaitApplied(wait, grant); err != nil {
		return nil, fmt.Errorf("%w: node %q has applied Raft index %d, but the grant is at %d", vtop.ErrNotReady, e.self,
			e.machine.Applied(), grant)
	}
	if len(asks) > 1 {
		ranges := make([]vtop.Range, len(asks))
		for i, ask := range asks {
			ranges[i] = ask.Lease.Range
		}
		e.createMissing(e.machine.State(), ranges)
	}
	answers := make([]promised, len(asks))
	logs := make([]*storage.Log, len(asks))
	parallel.For(len(asks), fenceParallel, func(i int) { logs[i], answers[i] = e.prepare(ctx, asks[i]) })
	var batch []storage.Promise
	var at []int
	for i, log := range logs {
		if answers[i].err == nil {
			batch = append(batch, storage.Promise{Range: asks[i].Lease.Range, ReplicaID: log.ReplicaID(),
				Epoch: asks[i].Lease.Epoch})
			at = append(at, i)
		}
	}
	for k, err := range e.store.Promise(batch) {
		i := at[k]
		if err != nil {
			answers[i] = refusal(asks[i], logs[i], err)
		}
	}
	parallel.For(len(asks), fenceParallel, func(i int) {
		if answers[i].err == nil {
			answers[i] = e.position(ctx, asks[i], logs[i])
		}
	})
	return answers, nil
}

// prepare opens and reconciles one replica and decides whether it may promise. No write of a lower epoch can arrive
// in between: this node has applied the new lease, and storage checks every write against it.
func (e *Engine) prepare(ctx context.Context, ask protocol.Ask) (*storage.Log, promised) {
	st := e.machine.State()
	if rg, _, ok := e.mine(st, ask.Lease.Range); !ok {
		return nil, promised{err: e.noReplica(st, rg, ask), committed: protocol.NoOffset}
	}
	s := e.slots.get(ask.Lease.Range, true)
	s.slow.Lock()
	defer s.slow.Unlock()
	// The epoch may have started during the wait for the lock. Its records would contradict the older state (I8).
	st = e.machine.State()
	rg, mine, ok := e.mine(st, s.r)
	if !ok {
		return nil, promised{err: e.noReplica(st, rg, ask), committed: protocol.NoOffset}
	}
	s.applyAcceptedLoss(rg)
	log, err := e.openSlow(s, st, rg, mine)
	if err == nil && rg.Lease.Epoch == ask.Lease.Epoch {
		err = s.reconcile(ctx, st, rg, log)
	}
	if err != nil {
		return nil, refusal(ask, log, err)
	}
	if err := protocol.Fence(ask, e.viewOf(st, rg), s.local(mine)); err != nil {
		return nil, refusal(ask, log, err)
	}
	s.mu.Lock()
	s.promise = protocol.To(ask.Lease)
	s.mu.Unlock()
	return log, promised{}
}

// noReplica explains why this node does not have the requested replica.
func (e *Engine) noReplica(st *fsm.State, rg *fsm.Range, ask protocol.Ask) error {
	if rg == nil {
		return fmt.Errorf("%w: %s is not in the metadata at Raft index %d on node %q", vtop.ErrUnknownRange,
			ask.Lease.Range, st.Index(),
			e.self)
	}
	if rep, ok := rg.Replica(ask.Replica); ok && rep.Lost != "" {
		return fmt.Errorf("%w: replica %d: %s", vtop.ErrReplicaLost, rep.ID, rep.Lost)
	}
	return fmt.Errorf("%w: node %q holds no replica %d of %s", vtop.ErrReplicaLost, e.self, ask.Replica, ask.Lease.Range)
}

// refusal builds a refusal that includes the current promise, so that the next grant can use a higher epoch.
func refusal(ask protocol.Ask, log *storage.Log, err error) promised {
	a := promised{err: err, committed: protocol.NoOffset}
	var no *protocol.Refusal
	if errors.As(err, &no) && (no.Code == protocol.Promised || no.Code == protocol.Superseded) {
		a.epoch = no.Epoch
	}
	var higher *storage.PromiseError
	if errors.As(err, &higher) {
		a.epoch = higher.Promised
	}
	if log != nil {
		a.epoch = max(a.epoch, log.Promised())
	}
	return a
}

// position flushes a log that has promised, and returns its position.
func (e *Engine) position(ctx context.Context, ask protocol.Ask, log *storage.Log) promised {
	if log.Durable() < log.End() {
		if err := log.Flush(ctx); err != nil {
			return promised{err: fmt.Errorf("flush the log after promising: %w", err), epoch: ask.Lease.Epoch,
				committed: protocol.NoOffset}
		}
	}
	end, durable, runs := log.Position()
	committed := protocol.NoOffset
	if s := e.slots.get(ask.Lease.Range, false); s != nil {
		s.mu.Lock()
		committed = s.committed
		s.mu.Unlock()
	}
	return promised{end: durable, logEnd: end, start: log.Start(), runs: runs, committed: committed,
		epoch: ask.Lease.Epoch}
}

// LogEnds returns the positions of this node's replicas. It changes nothing.
func (e *Engine) LogEnds(ctx context.Context, from transport.Caller,
	req *peerpb.LogEndsRequest) (*peerpb.LogEndsResponse, error) {
	if !e.caughtUp() {
		return nil, e.errBehind()
	}
	if len(req.Items) > maxFenceItems {
		return nil, fmt.Errorf("%w: %d ranges in one LogEnds request, at most %d", vtop.ErrOverloaded, len(req.Items),
			maxFenceItems)
	}
	return e.verifier.Answer(ctx, from.Name, req, e.logEnd)
}

func (e *Engine) logEnd(r vtop.Range, id vtop.ReplicaID) *peerpb.LogEndsResult {
	refuse := func(err error) *peerpb.LogEndsResult {
		return &peerpb.LogEndsResult{Code: transport.CodeOf(err), Message: err.Error(),
			HighWatermark: int64(protocol.NoOffset)}
	}
	s := e.slots.get(r, false)
	if s == nil {
		return refuse(fmt.Errorf("%w: node %q has no replica of %s", vtop.ErrUnknownRange, e.self, r))
	}
	s.mu.Lock()
	log, role, committed := s.log, s.role, s.committed
	s.mu.Unlock()
	if log == nil && role == RoleLost {
		log = e.store.Get(r) // it neither leads nor follows, but the range may be recovered from its files
	}
	if log == nil && role == RoleIdle && e.store.Has(r) {
		return refuse(fmt.Errorf("%w: node %q is still opening its replica of %s", vtop.ErrNotReady, e.self, r))
	}
	if log == nil {
		return refuse(fmt.Errorf("%w: node %q has no open replica of %s", vtop.ErrUnknownRange, e.self, r))
	}
	if id != 0 && log.ReplicaID() != id {
		return refuse(fmt.Errorf("%w: this node has replica %d, not %d", vtop.ErrReplicaLost, log.ReplicaID(), id))
	}
	if ld := s.leading.Load(); ld != nil {
		committed = ld.highWatermark()
	}
	end, durable, _ := log.Position()
	m := &peerpb.LogEndsResult{
		ReplicaId: uint64(log.ReplicaID()), DurableEnd: int64(durable), LogEnd: int64(end), LogStart: int64(log.Start()),
		LastEpoch: int32(log.LastEpoch()), HighWatermark: int64(committed), Promised: int32(log.Promised()),
		State: role.String(),
	}
	if err := log.Err(); err != nil {
		m.Code, m.Message = transport.CodeOf(err), err.Error()
	} else if log.Info().State == storage.StateHoles {
		m.State = StateDamaged
	}
	return m
}

// maxReadLog limits the bytes in one ReadLog response, unless a single batch is larger.
const maxReadLog = 8 << 20

// ReadLog lets a new lease holder fetch the records that it is missing. This replica must have promised the holder's
// epoch (A9).
func (e *Engine) ReadLog(_ context.Context, from transport.Caller,
	req *peerpb.ReadLogRequest) (*peerpb.ReadLogResponse, error) {
	r, err := transport.RangeFrom(req.Range)
	if err != nil {
		return nil, err
	}
	s := e.slots.get(r, false)
	if s == nil || s.opened() == nil {
		return nil, fmt.Errorf("%w: node %q has no open replica of %s", vtop.ErrUnknownRange, e.self, r)
	}
	log, epoch := s.opened(), vtop.Epoch(req.Epoch)
	lease, _ := e.machine.Leases().Get(r)
	switch {
	case log.ReplicaID() != vtop.ReplicaID(req.ReplicaId):
		return nil, fmt.Errorf("%w: this node has replica %d, not %d", vtop.ErrReplicaLost, log.ReplicaID(), req.ReplicaId)
	case log.Promised() != epoch || lease.Epoch != epoch || !lease.HeldBy(from.Name, from.Incarnation):
		return nil, &vtop.FencedError{Range: r, Claimed: epoch, Applied: lease,
			Reason: fmt.Sprintf("this replica promised epoch %d", log.Promised())}
	}
	if err := log.Err(); err != nil {
		return nil, err
	}
	limit := log.Durable()
	if req.Limit > 0 {
		limit = min(limit, vtop.Offset(req.Limit))
	}
	size := min(max(int(req.MaxBytes), 1), maxReadLog)
	batches, next, base, err := log.ReadPeer(vtop.Offset(req.From), size, limit, nil)
	if err != nil {
		return nil, err
	}
	return &peerpb.ReadLogResponse{SegmentBase: int64(base), Next: int64(next), LogEnd: int64(log.End()),
		Batches: batches}, nil
}
