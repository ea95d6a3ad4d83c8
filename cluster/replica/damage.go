package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

const (
	// maxSuspects limits the reported segments that wait for verification (I13).
	maxSuspects = 64
	// verdictTimeout is how long ReportDamage waits. It then answers "pending", and the verification continues.
	verdictTimeout = 8 * time.Second
)

// suspects queues the segments that another node could not verify. They are verified one at a time.
type suspects struct {
	mu sync.Mutex
	of map[suspect]*verification
	// next has a capacity of maxSuspects.
	next chan suspect
}

type suspect struct {
	r    vtop.Range
	base vtop.Offset
}

// verification is the check of one segment. done is closed when err is set.
type verification struct {
	done chan struct{}
	err  error
}

func newSuspects() *suspects {
	return &suspects{of: make(map[suspect]*verification), next: make(chan suspect, maxSuspects)}
}

// ReportDamage verifies the local copy of a segment that another node could not verify. A damaged segment becomes a
// hole: it is no longer served, and it is repaired. ReportDamage implements transport.SegmentHandler.
func (src *Source) ReportDamage(ctx context.Context, from transport.Caller,
	req *peerpb.ReportDamageRequest) (*peerpb.ReportDamageResponse, error) {
	r, err := transport.RangeFrom(req.GetRange())
	if err != nil {
		return nil, err
	}
	answer := func(v peerpb.DamageVerdict, format string, args ...any) (*peerpb.ReportDamageResponse, error) {
		return &peerpb.ReportDamageResponse{Verdict: v, Message: fmt.Sprintf(format, args...)}, nil
	}
	log := src.store.Get(r)
	if log == nil || req.GetReplicaId() != 0 && uint64(log.ReplicaID()) != req.GetReplicaId() {
		return answer(peerpb.DamageVerdict_DAMAGE_VERDICT_UNKNOWN, "replica %d of range %s is not on node %q",
			req.GetReplicaId(), r, src.self)
	}
	src.log.Warn("another node could not verify a segment that it fetched from this node", "range", src.name(r),
		"base", req.GetBase(),
		"chunk", req.GetChunk(), "node", from.Name, "reason", fsm.Clip(req.GetReason()))
	v, err := src.suspects.add(suspect{r, vtop.Offset(req.GetBase())})
	if err != nil {
		return nil, err
	}
	timer := time.NewTimer(verdictTimeout)
	defer timer.Stop()
	select {
	case <-v.done:
	case <-timer.C:
		return answer(peerpb.DamageVerdict_DAMAGE_VERDICT_PENDING, "the segment is being verified")
	case <-ctx.Done():
		return answer(peerpb.DamageVerdict_DAMAGE_VERDICT_PENDING, "the segment is being verified")
	}
	switch {
	case v.err == nil:
		return answer(peerpb.DamageVerdict_DAMAGE_VERDICT_OK,
			"the segment is intact on node %q: the data was damaged in transit",
			src.self)
	case errors.Is(v.err, vtop.ErrDamaged):
		return answer(peerpb.DamageVerdict_DAMAGE_VERDICT_BAD, "%v", v.err)
	}
	return answer(peerpb.DamageVerdict_DAMAGE_VERDICT_UNKNOWN, "%v", v.err)
}

func (q *suspects) add(s suspect) (*verification, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if v := q.of[s]; v != nil {
		return v, nil
	}
	v := &verification{done: make(chan struct{})}
	select {
	case q.next <- s:
		q.of[s] = v
		return v, nil
	default:
		return nil, fmt.Errorf("%w: %d reported segments are waiting for verification", vtop.ErrOverloaded, maxSuspects)
	}
}

// runSuspects verifies the reported segments.
func (src *Source) runSuspects() {
	q := src.suspects
	for {
		select {
		case s := <-q.next:
			err := fmt.Errorf("%w: %s", vtop.ErrUnknownRange, s.r)
			if log := src.store.Get(s.r); log != nil {
				err = log.VerifySegment(src.ctx, s.base)
			}
			q.mu.Lock()
			v := q.of[s]
			delete(q.of, s)
			q.mu.Unlock()
			v.err = err
			close(v.done)
		case <-src.ctx.Done():
			return
		}
	}
}
