package kafka

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
	levels "github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/share"
	"github.com/vtop-log/vtop/internal/service/queues"
)

// What the requests of share consumers have in common. Package queues does the work.

// checkShares refuses share consumers below their feature level. That is fatal for them, so the node catches up first.
func (c *call) checkShares() error {
	if !levels.Enabled(levels.ShareGroups, c.node.State().Cluster().Level) {
		if err := c.frame.catchUpOnce(); err != nil {
			return err
		}
	}
	if err := levels.Require(levels.ShareGroups, c.node.State().Cluster().Level, "a share group"); err != nil {
		c.server.log.Info("refusing a share consumer", "reason", err) // some clients show only the code
		return refuse(kerr.UnsupportedVersion, err.Error())
	}
	return nil
}

// maxShareMember is Kafka's limit on the id of a member, which is that of a UUID.
const maxShareMember = 36

func checkShareMember(group, member *string) error {
	switch {
	case group == nil || strings.TrimSpace(*group) == "" || len(*group) > fsm.MaxGroupName:
		return refusef(kerr.InvalidRequest, "the group id must have 1 to %d bytes", fsm.MaxGroupName)
	case member == nil || *member == "" || len(*member) > maxShareMember:
		return refusef(kerr.InvalidRequest, "the member id must have 1 to %d bytes", maxShareMember)
	}
	return nil
}

// shareCall is a ShareFetch or a ShareAcknowledge in progress.
type shareCall struct {
	*call
	group   string
	request *queues.Request
	// acks has one entry for each range with acknowledgements, and ackAt its position.
	acks  []queues.Acks
	ackAt map[vtop.Range]int
	// leaders are the brokers that hint has named.
	leaders  []broker
	caughtUp bool
}

// admit checks who sends the request. While the node may not know the ACLs, it returns vtop.ErrNotReady.
func (c *shareCall) admit(group, member *string) error {
	if group == nil {
		return checkShareMember(group, member)
	}
	c.group = *group
	if err := c.frame.authorize(acl.Group, c.group); err != nil {
		return err
	}
	return cmp.Or(c.checkShares(), checkShareMember(group, member))
}

// refuseRanges decides about a request that has not entered its session. It returns the error of the complete request,
// or nil if each of its ranges is to get err.
//
// Clients look for another leader only after the error of a range. So if this node is not ready, a member that names
// none is asked for a new session, in which it names them all.
func (c *shareCall) refuseRanges(err error, namesRanges bool) error {
	switch {
	case !errors.Is(err, vtop.ErrNotReady):
		return err
	case !namesRanges:
		return refuse(kerr.ShareSessionNotFound, err.Error())
	}
	for i := range c.acks {
		c.acks[i].Err = err
	}
	return nil
}

// lockMillis returns the group's time for a lock, or 0 without a session.
func (c *shareCall) lockMillis() int32 {
	if c.request == nil {
		return 0
	}
	return int32(c.request.Settings.LockTime.Milliseconds())
}

// addAck adds one acknowledgement of the request.
func (c *shareCall) addAck(r vtop.Range, first, last int64, verdicts []int8) {
	at, known := c.ackAt[r]
	if !known {
		if c.ackAt == nil {
			c.ackAt = map[vtop.Range]int{}
		}
		at, c.ackAt[r], c.acks = len(c.acks), len(c.acks), append(c.acks, queues.Acks{Range: r})
	}
	c.acks[at].List = append(c.acks[at].List,
		share.Ack{First: vtop.Offset(first), Last: vtop.Offset(last), Verdicts: verdicts})
}

// acknowledge returns when each entry of acks has its result. If the cluster is overloaded, the member's next fetch
// must wait.
func (c *shareCall) acknowledge(renews bool) (overloaded bool) {
	if len(c.acks) == 0 {
		return false
	}
	for i := range c.acks {
		a := &c.acks[i]
		if a.Err = share.CheckAcks(a.List, renews); a.Err == nil {
			a.Err = c.find(a.Range)
		}
	}
	pause := c.request.Acknowledge(c, c.acks)
	if pause > 0 {
		c.frame.conn.pacer.pause(kmsg.ShareFetch, min(pause, maxShareThrottle))
	}
	return pause > 0
}

// find authorizes a range, and returns an error if it does not exist.
func (c *shareCall) find(r vtop.Range) error {
	state, unready := c.server.metadata()
	if unready != nil {
		return unready
	}
	ref := topicRef{id: r.Topic, byID: true}
	topic, known := ref.in(state)
	if err := c.frame.conn.fetches.readable.authorize(c.frame, state, ref, topic); err != nil {
		return err
	}
	switch {
	case isOffsetsRange(r):
		return refusef(kerr.UnknownTopicOrPartition, "a share group cannot read %s", fsm.OffsetsTopic.Name)
	case hasRange(topic, r.Index):
		return nil
	case !state.Deleted(r.Topic) && c.frame.refresh():
		return c.find(r)
	}
	return c.frame.unlessOutdated(ref.noRange(known, r.Index))
}

// catchUp applies all committed metadata, unless the request has done that before. It reports whether it did.
func (c *shareCall) catchUp() bool {
	if c.caughtUp {
		return false
	}
	c.caughtUp = true
	_ = c.server.catchUp(c) // if the Raft leader does not respond, use the local metadata
	return true
}

// ackAnswer is shareAnswer for acknowledgements, whose outcome may be unknown.
func (c *shareCall) ackAnswer(err error) (code int16, message *string) {
	if c.frame.succeeded = c.frame.succeeded || err == nil; errors.Is(err, vtop.ErrTimeout) {
		err = refuse(kerr.RequestTimedOut, err.Error())
	}
	return c.shareAnswer(inAcknowledgedRange, c.group, err)
}

// hint returns the leader to send with the error codes of a range, or -1 for both fields (KIP-951).
func (c *shareCall) hint(r vtop.Range, codes ...int16) leaderHint {
	if slices.Contains(codes, kerr.NotLeaderForPartition.Code) {
		v := c.frame.conn.view()
		hint, known := v.hint(r, kerr.NotLeaderForPartition.Code)
		if b, alive := v.broker(hint.leader); known && alive {
			if !slices.ContainsFunc(c.leaders, func(other broker) bool { return other.id == b.id }) {
				c.leaders = append(c.leaders, b)
			}
			return hint
		}
	}
	return leaderHint{-1, -1}
}

func (c *conn) holdsRecords() bool { return c.server.shares.Holds(&c.shares) }

// maxShareThrottle replaces maxThrottle for share consumers. Their acknowledgements wait behind it, and franz-go drops
// them with its session if a request takes a few seconds longer than its wait.
const maxShareThrottle = time.Second

// endShareSessions releases the records of the connection's members. cause is why the connection has ended.
func (c *conn) endShareSessions(cause error) {
	byClient := slices.ContainsFunc([]error{io.EOF, io.ErrUnexpectedEOF, syscall.ECONNRESET, syscall.EPIPE,
		syscall.ETIMEDOUT}, func(err error) bool { return errors.Is(cause, err) })
	c.server.shares.Disconnect(&c.shares, byClient && !c.server.isDraining() && context.Cause(c.server.ctx) == nil)
}
