package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage/iolock"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

const (
	// maxSuspects limits the reported segments that wait for verification (I13).
	maxSuspects = 64
	// verdictTimeout is how long ReportDamage waits. It then answers "pending", and the verification continues.
	verdictTimeout = 8 * time.Second
)

// suspects holds the segments that another node could not verify, until this node has verified them.
type suspects struct {
	verifying iolock.Mutex // allows one verification at a time

	mu sync.Mutex
	of map[suspect]*verification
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

// ReportDamage verifies the local copy of a segment that another node could not verify. A damaged segment becomes a
// hole: it is no longer served, and it is repaired. ReportDamage answers transport.ReportDamage.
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
	v, err := src.verify(suspect{r, vtop.Offset(req.GetBase())})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, verdictTimeout)
	defer cancel()
	select {
	case <-v.done:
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

// verify returns the verification of a segment. It starts one unless an earlier report has done so.
func (src *Source) verify(s suspect) (*verification, error) {
	q := &src.suspects
	q.mu.Lock()
	defer q.mu.Unlock()
	if v := q.of[s]; v != nil {
		return v, nil
	}
	if waiting := len(q.of) - 1; waiting >= maxSuspects { // q.of also has the verification that is running
		return nil, fmt.Errorf("%w: %d reported segments are waiting for verification", vtop.ErrOverloaded, maxSuspects)
	}
	v := &verification{done: make(chan struct{})}
	q.of[s] = v
	src.goroutine(func() {
		defer close(v.done)
		q.verifying.Lock()
		defer q.verifying.Unlock()
		if log := src.store.Get(s.r); log != nil {
			v.err = log.VerifySegment(src.ctx, s.base)
		} else {
			v.err = fmt.Errorf("%w: %s", vtop.ErrUnknownRange, s.r)
		}
		q.mu.Lock()
		defer q.mu.Unlock()
		delete(q.of, s)
	})
	return v, nil
}
