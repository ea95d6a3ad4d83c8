package records

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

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
	if err := s.retry(ctx, m.heartbeat); err != nil {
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
