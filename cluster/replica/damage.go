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
	// maxSuspects bounds the segments that others have reported and that are not looked at yet (I13).
	maxSuspects = 64
	// reportPatience is how long a report waits for the verdict; after that it is pending, and the look goes on.
	reportPatience = 8 * time.Second
)

// suspects are segments that another node could not verify. They are read one after another.
type suspects struct {
	mu sync.Mutex
	of map[suspect]*look
	// next has room for all of them.
	next chan suspect
}

type suspect struct {
	r    vtop.Range
	base vtop.Offset
}

// look is one segment being read; done is closed when err is set.
type look struct {
	done chan struct{}
	err  error
}

func newSuspects() *suspects {
	return &suspects{of: make(map[suspect]*look), next: make(chan suspect, maxSuspects)}
}

// ReportDamage reads this node's own bytes of a segment that another node could not verify. What is bad becomes a hole:
// it is served no more, and mended. It implements transport.SegmentHandler.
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
	src.log.Warn("another node could not verify a segment that it read here", "range", src.name(r), "base", req.GetBase(),
		"chunk", req.GetChunk(),
		"node", from.Name, "reason", fsm.Clip(req.GetReason()))
	l, err := src.suspects.add(suspect{r, vtop.Offset(req.GetBase())})
	if err != nil {
		return nil, err
	}
	timer := time.NewTimer(reportPatience)
	defer timer.Stop()
	select {
	case <-l.done:
	case <-timer.C:
		return answer(peerpb.DamageVerdict_DAMAGE_VERDICT_PENDING, "it is being read")
	case <-ctx.Done():
		return answer(peerpb.DamageVerdict_DAMAGE_VERDICT_PENDING, "it is being read")
	}
	switch {
	case l.err == nil:
		return answer(peerpb.DamageVerdict_DAMAGE_VERDICT_OK, "its bytes verify on node %q: they were damaged on the way",
			src.self)
	case errors.Is(l.err, vtop.ErrDamaged):
		return answer(peerpb.DamageVerdict_DAMAGE_VERDICT_BAD, "%v", l.err)
	}
	return answer(peerpb.DamageVerdict_DAMAGE_VERDICT_UNKNOWN, "%v", l.err)
}

func (q *suspects) add(s suspect) (*look, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if l := q.of[s]; l != nil {
		return l, nil
	}
	l := &look{done: make(chan struct{})}
	select {
	case q.next <- s:
		q.of[s] = l
		return l, nil
	default:
		return nil, fmt.Errorf("%w: %d reported segments wait to be read", vtop.ErrOverloaded, maxSuspects)
	}
}

// runSuspects reads what was reported.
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
			l := q.of[s]
			delete(q.of, s)
			q.mu.Unlock()
			l.err = err
			close(l.done)
		case <-src.ctx.Done():
			return
		}
	}
}
