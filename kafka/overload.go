package kafka

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/internal/base/admit"
	"github.com/vtop-log/vtop/wait"
)

// What a connection does about the gate to the Raft group. Package admit has the rule.

// newCall returns the argument for the handler of a request.
func (c *conn) newCall(f *frame) *call {
	client := c.sender(f)
	client.Followed = c.queue.followed(f)
	if b := &c.pacer.backOff; f.api.key == b.key {
		if b.until.After(f.at) && (client.Followed || !f.at.Before(b.since)) {
			client.Since = b.until
		}
		if !b.refused {
			b.refusals = 0
		}
		client.Refusals, b.refused = b.refusals, false
	}
	switch f.api.key {
	case kmsg.OffsetCommit, kmsg.TxnOffsetCommit, kmsg.AddPartitionsToTxn, kmsg.ShareFetch, kmsg.ShareAcknowledge:
		client.Waits = f.work.release // or a backlog would keep the memory from all other requests
	}
	return &call{Context: admit.WithClient(c.ctx, client), server: c.server, node: c.server.node, frame: f}
}

// sender describes the client of a request to the gate.
func (c *conn) sender(f *frame) *admit.Client {
	return &admit.Client{User: c.session.client.Principal, Host: c.ip, ID: f.client, Since: f.at}
}

// commitSize counts the offsets of a request, and the bytes of their metadata.
type commitSize struct{ offsets, bytes int }

func (s *commitSize) add(metadata *string) {
	if s.offsets++; metadata != nil {
		s.bytes += len(*metadata)
	}
}

// admitCommit waits for the turn of a commit, and fails if it does not get one. It leaves the other errors of the
// coordinator to the commit itself, whose ranges may have errors of their own.
func (c *call) admitCommit(groups *group.Coordinator, id string, size commitSize) (done func(), err error) {
	done, err = groups.AdmitCommit(c, id, size.offsets, size.bytes, c.frame.api.key == kmsg.TxnOffsetCommit)
	if err != nil && !errors.Is(err, vtop.ErrOverloaded) && c.Err() == nil {
		return func() {}, nil
	}
	return done, err
}

// backOff delays the retry of a request that the gate has refused. Most clients retry after 100 ms,
// and some immediately. Other requests, such as heartbeats, are not delayed, so the responses have no throttle time.
type backOff struct {
	key          kmsg.Key
	since, until time.Time
	// refusals counts those in a row. refused says that the last request of this kind was one of them.
	refusals int
	refused  bool
}

// pacer delays the responses to a client that would retry too soon. The writer owns it.
type pacer struct {
	timer    *time.Timer // also for the writer's other waits
	draining <-chan struct{}
	backOff  backOff
	failures int // consecutive responses that had only errors
}

// sleep waits for d, unless the server shuts down or ctx ends. It reports whether wake, which may be nil, came first.
func (p *pacer) sleep(ctx context.Context, d time.Duration, wake wait.Signal) (woken bool, _ error) {
	p.timer.Reset(d)
	defer p.timer.Stop()
	select {
	case <-wake:
		return true, nil
	case <-p.timer.C:
	case <-p.draining:
	case <-ctx.Done():
		return false, context.Cause(ctx)
	}
	return false, nil
}

// Some clients retry errors without backoff, for example when their leader epoch is too old. After a few consecutive
// failures, the server delays each further response.
const (
	errorsBeforePacing = 8
	errorPace          = 50 * time.Millisecond
)

// pace delays a response that follows many consecutive failures.
func (p *pacer) pace(ctx context.Context, f *frame) error {
	switch {
	case f.succeeded || !f.failed:
		p.failures = 0
		return nil
	case p.failures < errorsBeforePacing:
		p.failures++
		return nil
	}
	pause := errorPace
	// librdkafka may have thousands in flight, whose delays must not add up.
	if f.produce != nil || f.api.key == kmsg.OffsetCommit {
		pause -= time.Since(f.at)
	}
	_, err := p.sleep(ctx, pause, nil)
	return err
}

// awaitBackOff waits before a retry. A request that had arrived before the refusal is no retry.
func (p *pacer) awaitBackOff(ctx context.Context, f *frame, q *queue) error {
	b := &p.backOff
	if time.Until(b.until) <= 0 || f.api.key != b.key || f.at.Before(b.since) {
		return nil
	}
	for !q.followed(f) { // this may take a signal, but the writer looks at the queue again before it parks
		if woken, err := p.sleep(ctx, time.Until(b.until), q.wake); !woken {
			return err
		}
	}
	return nil
}

// pause delays the next request of a kind.
func (p *pacer) pause(key kmsg.Key, d time.Duration) {
	now := time.Now()
	b := &p.backOff
	if b.key != key {
		*b = backOff{key: key}
	}
	if !now.Before(b.until) { // otherwise the pause goes on
		b.since = now
		b.refusals++
	}
	b.until, b.refused = now.Add(d), true
}

// noteOverload makes the client pause, and returns true, if err is a refusal by the gate.
func (f *frame) noteOverload(err error) bool {
	refusal, refused := errors.AsType[*admit.Refusal](err)
	if refused {
		f.conn.pacer.pause(f.api.key, refusal.Pause)
	}
	return refused
}

// throttledFrom has the first version of each request whose clients retry after THROTTLING_QUOTA_EXCEEDED (KIP-599).
var throttledFrom = map[kmsg.Key]int16{kmsg.CreateTopics: 6, kmsg.DeleteTopics: 5, kmsg.CreatePartitions: 3}

// asThrottled gives a refusal by the gate the code that the client of an admin request retries, if there is one.
func (f *frame) asThrottled(err error) error {
	if from, has := throttledFrom[f.api.key]; f.noteOverload(err) && has && f.version >= from {
		return refuse(kerr.ThrottlingQuotaExceeded, err.Error())
	}
	return err
}
