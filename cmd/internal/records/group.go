package records

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	commitEvery = time.Second
	// leaveTime limits the last commit, and the request to leave the group.
	leaveTime = 3 * time.Second
)

// member reads the ranges that a consumer group assigns to it. The Kafka library keeps the membership, but fetches
// nothing.
type member struct {
	*consumer
	client *kgo.Client
	// changes has the library's callbacks, which wait until the scan has handled them or left is closed.
	changes chan change
	left    chan struct{}
	// joined is false until the first assignment, and during a rebalance. settled says that the member has its share.
	joined, settled, waitReported bool
	changedAt, describedAt        time.Time
	// saved has the position of each cursor's last commit.
	saved   map[int32]position
	savedAt time.Time
	// flushed records have left the sink. At most window more are written before the next flush, from writingSince on.
	flushed, window         int64
	writingSince, steppedAt time.Time
	// yielding says that no record is written before the next step.
	yielding bool
	// from has Query.From in each range that the topic had when the call began. It is nil for the start.
	from map[int32]int64
}

type change struct {
	assigned, revoked, lost []int32
	joined                  bool
	err                     error
	handled                 chan struct{}
}

// preferOffsets drops Query.From if the group has read the topic before. A range without an offset may then be new, and
// nobody has asked to skip its records. A login that may not use the group fails here.
func (c *consumer) preferOffsets(ctx context.Context) error {
	ranges := make([]int32, len(c.layout.leaders))
	for i := range ranges {
		ranges[i] = int32(i)
	}
	offsets, err := c.committed(ctx, c.query.Group, ranges)
	if len(offsets) > 0 {
		c.query.From = Position{}
	}
	return err
}

func (c *consumer) readInGroup(ctx context.Context, cluster Cluster) (err error) {
	m := &member{consumer: c, changes: make(chan change), left: make(chan struct{}), saved: map[int32]position{},
		changedAt: time.Now(), window: 1}
	if c.query.Piped {
		c.visit = m.writePaced
	}
	if err := m.locateStart(ctx); err != nil {
		return err
	}
	if m.client, err = cluster.client(m.options()...); err != nil {
		return err
	}
	m.client.PauseFetchTopics(c.topic)
	c.follow = c.query.Follow // so that the scan looks for new ranges
	err = c.run(ctx, func() (bool, error) { return m.step(ctx) })

	commits := m.mayCommitRest(err)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaveTime)
	defer cancel()
	if commits {
		if commitErr := m.commit(ctx, allFlushed); commitErr != nil && (err == nil || c.enough()) {
			err = commitErr
		}
	}
	close(m.left)
	_ = m.client.LeaveGroupContext(ctx) // otherwise the session expires
	m.client.Close()
	return err
}

// locateStart fixes where the read begins. Records that are written until the group assigns a range come after that,
// and so do all records of a new range.
func (m *member) locateStart(ctx context.Context) error {
	if m.query.From == (Position{}) && m.query.Until.kind != byOffset {
		return nil
	}
	spans, err := m.spans(ctx, m.newRanges(), &m.query)
	if err != nil {
		return err
	}
	if m.query.From != (Position{}) {
		m.from = map[int32]int64{}
		for _, sp := range spans {
			m.from[sp.index] = min(sp.next, sp.end)
		}
	}
	return m.checkOffset(&m.query, spans)
}

func (m *member) options() []kgo.Opt {
	type ranges = map[string][]int32
	return []kgo.Opt{kgo.ConsumerGroup(m.query.Group), kgo.ConsumeTopics(m.topic), kgo.DisableAutoCommit(),
		kgo.Balancers(kgo.RangeBalancer(), kgo.RoundRobinBalancer(), kgo.StickyBalancer(), kgo.CooperativeStickyBalancer()),
		kgo.HeartbeatInterval(time.Second), kgo.MetadataMaxAge(layoutEvery), kgo.WithHooks(m),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, r ranges) {
			m.report(change{assigned: r[m.topic], joined: true})
		}),
		kgo.OnPartitionsRevoked(func(_ context.Context, _ *kgo.Client, r ranges) { m.report(change{revoked: r[m.topic]}) }),
		kgo.OnPartitionsLost(func(_ context.Context, _ *kgo.Client, r ranges) { m.report(change{lost: r[m.topic]}) }),
	}
}

// OnGroupManageError implements kgo.HookGroupManageError.
func (m *member) OnGroupManageError(err error) { m.report(change{err: err}) }

func (m *member) report(c change) {
	c.handled = make(chan struct{})
	select {
	case m.changes <- c:
		<-c.handled
	case <-m.left:
	}
}

func (m *member) step(ctx context.Context) (more bool, err error) {
	if err := m.flush(); err != nil {
		return false, err
	} else if err := m.consumer.report(); err != nil {
		return false, err
	}
	defer func() { m.steppedAt, m.yielding = time.Now(), false }()
	select {
	case c := <-m.changes:
		err = m.handle(ctx, c)
		close(c.handled)
	default:
	}
	if err == nil && time.Since(m.savedAt) > commitEvery {
		if err = m.commit(ctx, m.age); !errors.Is(err, ErrDenied) {
			err = nil // the next commit includes these offsets
		}
	}
	if err == nil {
		err = m.settle(ctx)
	}
	return !m.settled || m.query.Follow && (m.query.Until == Position{} || len(m.cursors) == 0), err
}

func (m *member) handle(ctx context.Context, c change) error {
	if err := explain(c.err, fmt.Sprintf("join group %q", m.query.Group)); errors.Is(err, ErrDenied) ||
		errors.Is(err, ErrLogin) || errors.Is(err, kerr.InconsistentGroupProtocol) ||
		errors.Is(err, kerr.InvalidGroupID) || errors.Is(err, kerr.GroupMaxSizeReached) {
		return err
	}
	if len(c.revoked) > 0 {
		if err := m.commit(ctx, allFlushed); err != nil {
			m.note(err.Error() + "; the group will read some records again")
		}
	}
	for _, index := range append(c.revoked, c.lost...) {
		delete(m.cursors, index)
		delete(m.saved, index)
		m.joined, m.settled, m.waitReported, m.changedAt = false, false, false, time.Now()
	}
	if !c.joined {
		return nil
	}
	spans, err := m.firstSpans(ctx, c.assigned)
	if err != nil {
		return err
	}
	for i, sp := range spans {
		if m.from != nil && !sp.resumed {
			spans[i].next = m.from[sp.index]
		}
	}
	m.start(spans)
	for _, index := range c.assigned {
		at := m.cursors[index]
		at.flushed.next, at.aged.next = at.next, at.next
	}
	m.joined, m.settled, m.changedAt, m.describedAt = true, false, time.Now(), time.Time{}
	return nil
}

func allFlushed(c *cursor) position { return c.flushed }

// age returns the position for a periodic commit. With a pipe, that is one period old, because a reader that has taken
// records may fail before it has dealt with them.
func (m *member) age(c *cursor) position {
	aged := c.aged
	if c.aged = c.flushed; !m.query.Piped {
		return c.flushed
	}
	return aged
}

// commit stores the positions that have changed.
func (m *member) commit(ctx context.Context, positionOf func(*cursor) position) error {
	m.savedAt = time.Now()
	req, topic := kmsg.NewPtrOffsetCommitRequest(), kmsg.NewOffsetCommitRequestTopic()
	topic.Topic, topic.TopicID = m.topic, m.layout.id
	positions := map[int32]position{}
	for index, c := range m.cursors {
		at := positionOf(c)
		if saved, ok := m.saved[index]; !ok || saved.next < at.next {
			p := kmsg.NewOffsetCommitRequestTopicPartition()
			p.Partition, p.Offset, positions[index] = index, at.next, at
			topic.Partitions = append(topic.Partitions, p)
		}
	}
	if len(topic.Partitions) == 0 {
		return nil
	}
	req.Group, req.Topics = m.query.Group, append(req.Topics, topic)
	req.MemberID, req.Generation = m.client.GroupMetadata()
	ctx, cancel := context.WithTimeout(ctx, leaveTime)
	defer cancel()
	resp, err := req.RequestWith(ctx, m.session) // the member's own connection may be waiting in a join
	if err == nil {
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if at, asked := positions[p.Partition]; p.ErrorCode == 0 && asked {
					m.commits += at.matched - m.saved[p.Partition].matched
					m.saved[p.Partition] = at
				} else {
					err = kerr.ErrorForCode(p.ErrorCode)
				}
			}
		}
	}
	if err != nil {
		return explain(err, fmt.Sprintf("commit the offsets of group %q", m.query.Group))
	}
	return nil
}

func coordinatorOf(group string) string { return fmt.Sprintf("the coordinator of group %q", group) }

// committed returns the offsets that a group has committed for some ranges.
func (s *scan) committed(ctx context.Context, group string, ranges []int32) (map[int32]int64, error) {
	found := map[int32]int64{}
	if len(ranges) == 0 {
		return found, nil
	}
	return found, s.retry(ctx, coordinatorOf(group), func(ctx context.Context) error {
		req, topic := kmsg.NewPtrOffsetFetchRequest(), kmsg.NewOffsetFetchRequestTopic()
		topic.Topic, topic.Partitions = s.topic, ranges
		req.Group, req.Topics, req.RequireStable = group, append(req.Topics, topic), s.onlyCommitted
		resp, err := req.RequestWith(ctx, s)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
			for _, t := range resp.Topics {
				for _, p := range t.Partitions {
					if p.ErrorCode != 0 {
						err = kerr.ErrorForCode(p.ErrorCode)
					} else if p.Offset >= 0 {
						found[p.Partition] = p.Offset
					}
				}
			}
		}
		if errors.Is(err, kerr.CoordinatorLoadInProgress) {
			err = fmt.Errorf("%w If the topic is being imported, run vtopctl import move-group first", err)
		}
		if err != nil {
			return explain(err, fmt.Sprintf("use group %q", group))
		}
		return nil
	})
}
