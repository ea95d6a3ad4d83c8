package records

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/wait"
)

// seat keeps a worker in its share group, also while the sink blocks.
type seat struct {
	session       *session
	group, member string
	topic         [16]byte
	stop          context.CancelFunc
	beating       sync.WaitGroup
	// Only heartbeat uses these.
	epoch    int32
	interval time.Duration

	mu       sync.Mutex
	assigned []int32
	// refusal has ended the heartbeats.
	refusal error
}

// takeSeat joins a share group. Call leave afterwards.
func (s *session) takeSeat(ctx context.Context, group string, topic [16]byte) (*seat, error) {
	m := &seat{session: s, group: group, member: "vtopctl-" + rand.Text(), topic: topic}
	if err := s.retry(ctx, coordinatorOf(group), m.heartbeat); err != nil {
		return nil, err
	}
	ctx, m.stop = context.WithCancel(ctx)
	m.beating.Go(func() { m.keep(ctx) })
	return m, nil
}

func (m *seat) keep(ctx context.Context) {
	for wait.Sleep(ctx, min(m.interval, time.Second)) == nil {
		attempt, cancel := context.WithTimeout(ctx, shareRequestTime)
		err := m.heartbeat(attempt)
		cancel()
		if errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.FencedMemberEpoch) {
			m.epoch = 0 // joins again
		} else if final(err) {
			m.mu.Lock()
			m.refusal = err
			m.mu.Unlock()
			return
		}
	}
}

func (m *seat) heartbeat(ctx context.Context) error {
	req := kmsg.NewPtrShareGroupHeartbeatRequest()
	req.GroupID, req.MemberID, req.MemberEpoch = m.group, m.member, m.epoch
	req.SubscribedTopicNames = []string{m.session.topic}
	resp, err := req.RequestWith(ctx, m.session)
	if err == nil {
		err = refusalOf(resp.ErrorCode, resp.ErrorMessage)
	}
	if err != nil {
		return explain(err, fmt.Sprintf("join share group %q", m.group))
	}
	m.epoch, m.interval = resp.MemberEpoch, max(time.Duration(resp.HeartbeatIntervalMillis)*time.Millisecond, retryPause)
	if resp.Assignment == nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.assigned = nil
	for _, t := range resp.Assignment.TopicPartitions {
		if t.TopicID == m.topic {
			m.assigned = t.Partitions
		}
	}
	return nil
}

// ranges returns the present assignment, which the caller must not change.
func (m *seat) ranges() ([]int32, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.assigned, m.refusal
}

func (m *seat) leave(ctx context.Context) {
	m.stop()
	m.beating.Wait()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaveTime)
	defer cancel()
	m.epoch = -1
	if err := m.heartbeat(ctx); err != nil && !errors.Is(err, kerr.UnknownMemberID) {
		m.session.observer.note(fmt.Sprintf("could not leave group %q, so its ranges may wait for "+
			"share.session.timeout.ms", m.group))
	}
}

// When a worker that does not follow ends.

// It ends when it has had no record for drainedAfter, or for stuckAfter if the group has unfinished ones. An empty
// response alone proves nothing.
const drainedAfter, stuckAfter = time.Second, 5 * time.Second

// unfinished returns those of some ranges that the worker still reads.
func (w *worker) unfinished(ranges []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(ranges), func(index int32) bool { return w.caughtUp[index] })
}

// catchUp ends the read of the ranges that have nothing left from before it began. A newer record alone does not prove
// that, because it passes those that have failed before.
func (w *worker) catchUp(ctx context.Context, assigned []int32) {
	ranges := slices.DeleteFunc(w.unfinished(assigned), func(index int32) bool { return w.newer[index] == 0 })
	if len(ranges) == 0 {
		return
	}
	progress, _ := w.queueProgress(ctx, w.query.Group, ranges) // after an error, the time is all that it knows
	for _, index := range ranges {
		left, patience := progress[index].start < w.ends[index], stuckAfter
		if w.query.Ack == Release { // the worker's own records keep the start back
			left, patience = w.older[index] < w.backlog[index].lag, drainedAfter
		}
		if w.caughtUp[index] = !left || time.Since(w.olderAt) >= patience; left && w.caughtUp[index] {
			w.note(fmt.Sprintf("group %q has unfinished records in %s/%d that it does not deliver now; vtopctl group "+
				"describe shows why", w.query.Group, w.topic, index))
		}
	}
}

// drained reports whether the member's ranges have nothing more for it, and says what the group has left.
func (w *worker) drained(ctx context.Context, assigned []int32) bool {
	quiet, ranges := time.Since(w.quietSince), w.unfinished(assigned)
	if quiet < drainedAfter || len(ranges) == 0 && len(assigned) > 0 {
		return false
	}
	var lag int64
	progress, _ := w.queueProgress(ctx, w.query.Group, ranges) // after an error, the quiet time is all that it knows
	for index, p := range progress {
		if lag += p.lag; w.query.Ack == Release {
			lag -= w.older[index] + w.newer[index] // it still holds those
		}
	}
	if lag > 0 && quiet < stuckAfter && w.query.Ack != Release {
		return false
	} else if lag > 0 {
		w.note(fmt.Sprintf("group %q has unfinished records that it does not deliver now (%d); vtopctl group describe "+
			"shows why", w.query.Group, lag))
	}
	if others := len(w.layout.leaders) - len(assigned); others > 0 {
		w.note(fmt.Sprintf("group %q has assigned %d of the %s of %s only to other members", w.query.Group, others,
			phrase.Counted(len(w.layout.leaders), "range"), w.topic))
	}
	return true
}
