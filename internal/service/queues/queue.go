package queues

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/share"
)

// idleTime is how long a queue stays in memory after its last use, unless it has locks, letters or unsaved changes.
const idleTime = time.Minute

type queueKey struct {
	group string
	r     vtop.Range
}

// queue is a share.Queue in one epoch of the range's lease and of the group's progress.
type queue struct {
	// Set once.
	queueKey
	service    *Service
	epoch      vtop.Epoch
	shareEpoch uint64

	// reading makes the members take turns, so that they don't all read the records that only one can lock.
	reading sync.Mutex

	mu    sync.Mutex
	rules *share.Queue
	// gone is the reason why the queue was dropped, or nil.
	gone error
	// fetches has the wake-up signals of the requests that have read the queue since records last became available.
	fetches map[share.Holder]chan<- struct{}
	// saved is closed and replaced when changes were saved, or the queue is dropped.
	saved   chan struct{}
	timer   *time.Timer
	timerAt time.Time
	usedAt  time.Time
	// posting says that post is running. failure is that of its last attempts.
	posting bool
	failure LetterFailure

	// listed says that Service.unsaved has the queue. Service.mu guards it.
	listed bool
}

// leaseOf returns the epoch in which this node leads a range.
func (s *Service) leaseOf(st *fsm.State, id vtop.Range) (vtop.Epoch, error) {
	switch r, ok := st.Range(id); {
	case !ok:
		return 0, fmt.Errorf("%w: %s", vtop.ErrUnknownRange, id)
	case r.Lease.Holder != s.cfg.Self:
		return 0, fmt.Errorf("%w: the lease of range %s is held by node %q", vtop.ErrNotLeader, id, r.Lease.Holder)
	case !r.Started:
		return 0, fmt.Errorf("%w: this node is still becoming the leader of range %s", vtop.ErrNotReady, id)
	default:
		return r.Lease.Epoch, nil
	}
}

// queueOf returns the current queue, and the start of its stored progress.
func (s *Service) queueOf(key queueKey) (*queue, vtop.Offset, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.cfg.State() // under the lock, so that it has all that a dropped queue has saved
	epoch, err := s.leaseOf(st, key.r)
	if err != nil {
		return nil, 0, err
	}
	p, begun := st.Shares().Get(key.group, key.r)
	switch q := s.queues[key]; {
	case s.ctx.Err() != nil:
		return nil, 0, vtop.ErrClosed
	case !begun || p.Provisional != 0:
		return nil, 0, ErrNotBegun
	case q != nil && q.epoch == epoch && q.shareEpoch == p.Epoch:
		return q, p.Start, nil
	}
	// An outdated queue drops itself at its next timer or save.
	q := &queue{queueKey: key, service: s, epoch: epoch, shareEpoch: p.Epoch, rules: share.NewQueue(p.Progress),
		fetches: map[share.Holder]chan<- struct{}{}, saved: make(chan struct{})}
	q.wakeByLocked(time.Now().Add(idleTime)) // no other goroutine has the queue yet
	if s.queues[key] = q; q.startsPostingLocked() {
		s.goPostLocked(q)
	}
	return q, p.Start, nil
}

// checkCurrent returns an error if the lease or the progress has been replaced.
func (q *queue) checkCurrent(st *fsm.State) error {
	epoch, err := q.service.leaseOf(st, q.r)
	p, ok := st.Shares().Get(q.group, q.r)
	if err == nil && (!ok || p.Epoch != q.shareEpoch || epoch != q.epoch) {
		return fmt.Errorf("%w: range %s has a new lease, or the group new progress", vtop.ErrNotLeader, q.r)
	}
	return err
}

// use calls fn with the locked rules, unless the queue was dropped. It then sees to the consequences.
func (q *queue) use(fn func(*share.Queue) error) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.gone != nil {
		return q.gone
	}
	err := fn(q.rules)
	q.usedAt = time.Now()
	q.wakeByLocked(q.usedAt.Add(idleTime))
	q.settleLocked()
	return err
}

// sees returns the result of fn for the locked rules, or false if the queue was dropped. fn must not change them.
func (q *queue) sees(fn func(*share.Queue) bool) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.gone == nil && fn(q.rules)
}

// settleLocked reports the records that were given up, and has unsaved changes saved.
func (q *queue) settleLocked() {
	if lost := q.rules.GivenUp(); len(lost) > 0 {
		var count int64
		for _, o := range lost {
			count += o.Len()
		}
		q.service.givenUp.Add(uint64(count))
		q.service.cfg.Log.Warn("a share group gives up records without a dead letter", "group", q.group,
			"range", q.r.String(), "records", count, "first_offset", lost[0].First, "last_offset", lost[len(lost)-1].End-1)
	}
	if last, saved := q.rules.Changes(); last > saved {
		q.service.list(q)
	}
}

// wakeFetchesLocked says that records may have become available.
func (q *queue) wakeFetchesLocked() {
	for _, wake := range q.fetches {
		signal(wake)
	}
	clear(q.fetches)
}

func signal(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// wakeByLocked makes sure that onTimer runs at t or earlier.
func (q *queue) wakeByLocked(t time.Time) {
	switch {
	case q.timer == nil:
		q.timerAt, q.timer = t, time.AfterFunc(time.Until(t), q.onTimer)
	case q.timerAt.IsZero() || t.Before(q.timerAt):
		q.timerAt = t
		q.timer.Reset(time.Until(t))
	}
}

// onTimer ends the expired locks, and drops an outdated or idle queue.
func (q *queue) onTimer() {
	st := q.service.cfg.State()
	q.mu.Lock()
	defer q.mu.Unlock()
	if err := q.checkCurrent(st); err != nil || q.gone != nil {
		q.dropLocked(err)
		return
	}
	now := time.Now()
	next := q.rules.Expire(now, settingsOf(st, q.group))
	if last, saved := q.rules.Changes(); next.IsZero() && last == saved && !q.posting && now.Sub(q.usedAt) >= idleTime {
		q.dropLocked(fmt.Errorf("%w: the queue of range %s was idle", vtop.ErrNotReady, q.r))
		return
	}
	q.timerAt = time.Time{}
	if q.wakeByLocked(now.Add(idleTime)); !next.IsZero() {
		q.wakeByLocked(next)
	}
	q.settleLocked()
	q.wakeFetchesLocked()
}

func (q *queue) drop(why error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.dropLocked(why)
}

// dropLocked forgets the locks and the unsaved changes. The next request loads the progress from the applied state.
func (q *queue) dropLocked(why error) {
	if q.gone != nil {
		return
	}
	if q.gone = why; q.timer != nil {
		q.timer.Stop()
	}
	close(q.saved)
	q.wakeFetchesLocked()
	q.service.mu.Lock()
	defer q.service.mu.Unlock()
	if q.service.queues[q.queueKey] == q {
		delete(q.service.queues, q.queueKey)
	}
}

// confirm records that the changes up to a number are in the replicated state.
func (q *queue) confirm(change uint64) {
	_ = q.use(func(rules *share.Queue) error { // a dropped queue has answered its members
		rules.Saved(change)
		close(q.saved)
		q.saved = make(chan struct{})
		q.wakeFetchesLocked()
		if q.startsPostingLocked() {
			q.service.mu.Lock()
			defer q.service.mu.Unlock()
			q.service.goPostLocked(q)
		}
		return nil
	})
}

// awaitSaved waits until the changes up to a number are in the replicated state.
func (q *queue) awaitSaved(ctx context.Context, change uint64) error {
	for {
		q.mu.Lock()
		_, saved := q.rules.Changes()
		gone, moved := q.gone, q.saved
		q.mu.Unlock()
		switch {
		case saved >= change:
			return nil
		case gone != nil:
			return gone
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return fmt.Errorf("%w: the acknowledgement is not stored yet: %w", vtop.ErrTimeout, context.Cause(ctx))
		}
	}
}
