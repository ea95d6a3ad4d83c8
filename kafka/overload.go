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
	"github.com/vtop-log/vtop/internal/base/inside"
)

// What a connection does about the gate to the Raft group. Package admit has the rule.

// newCall returns the argument for the handler of a request.
func (c *conn) newCall(f *frame) *call {
	client := c.sender(f)
	client.Followed = c.followed(f)
	if c.backOff.until.After(f.at) && c.backOff.key == f.api.key && (client.Followed || !f.at.Before(c.backOff.since)) {
		client.Since = c.backOff.until
	}
	if b := &c.backOff; f.api.key == b.key {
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

// followed reports whether a request is a commit with another one behind it. Such commits are refused during a pause,
// and not delayed: their delays would add up in front of the client's heartbeats.
func (c *conn) followed(f *frame) bool {
	return f.api.key == kmsg.OffsetCommit && c.queue.has(kmsg.OffsetCommit)
}

// sender describes the client of a request to the gate.
func (c *conn) sender(f *frame) *admit.Client {
	return &admit.Client{User: c.client.Principal, Host: c.ip, ID: f.client, Since: f.at}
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
	done, err = inside.Of(groups).AdmitCommit(c, id, size.offsets, size.bytes, c.frame.api.key == kmsg.TxnOffsetCommit)
	if err != nil && !errors.Is(err, vtop.ErrOverloaded) && c.Err() == nil {
		return func() {}, nil
	}
	return done, err
}

// backOff delays the retry of a request that the gate has refused. Most clients retry after 100 ms, and some immediately.
// Other requests, such as heartbeats, are not delayed, so the responses have no throttle time.
type backOff struct {
	key          kmsg.Key
	since, until time.Time
	// refusals counts those in a row. refused says that the last request of this kind was one of them.
	refusals int
	refused  bool
}

// pause delays the next request of a kind.
func (c *conn) pause(key kmsg.Key, d time.Duration) {
	now := time.Now()
	b := &c.backOff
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
		f.conn.pause(f.api.key, refusal.Pause)
	}
	return refused
}

// awaitBackOff waits before a retry. A request that had arrived before the refusal is no retry.
func (c *conn) awaitBackOff(f *frame) error {
	left := time.Until(c.backOff.until)
	if left <= 0 || f.api.key != c.backOff.key || f.at.Before(c.backOff.since) {
		return nil
	}
	c.timer.Reset(left)
	defer c.timer.Stop()
	for !c.followed(f) {
		select {
		case <-c.wake: // the writer looks at the queue again before it parks
		case <-c.timer.C:
			return nil
		case <-c.server.draining:
			return nil
		case <-c.ctx.Done():
			return context.Cause(c.ctx)
		}
	}
	return nil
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
