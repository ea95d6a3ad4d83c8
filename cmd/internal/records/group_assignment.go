package records

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/internal/base/phrase"
)

// An assignment is not always a member's whole share. In a cooperative group, and with the consumer protocol (KIP-848),
// a new member gets a range only after its owner has released it. Only the group's description shows that.

const (
	// shareTime is how long a member waits for its share. It is above the default rebalance timeout of Kafka's clients.
	shareTime = 6 * time.Minute
	// quietTime replaces a description that the ACLs refuse. It is several default heartbeat intervals.
	quietTime = 20 * time.Second
)

// hasShare reports whether the group is known to have no further ranges for this member.
func (m *member) hasShare(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, leaveTime)
	defer cancel()
	id, _ := m.client.GroupMetadata()
	share, known, err := m.classicShare(ctx, id)
	if errors.Is(err, kerr.GroupIDNotFound) {
		share, known, err = m.targetShare(ctx, id)
	}
	if errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.GroupAuthorizationFailed) {
		return time.Since(m.changedAt) > quietTime
	}
	return known && !slices.ContainsFunc(share, func(index int32) bool { return m.cursors[index] == nil })
}

// classicShare returns the ranges of a member. They are known once each range of the topic has an owner.
func (m *member) classicShare(ctx context.Context, id string) (share []int32, known bool, _ error) {
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Groups = []string{m.query.Group}
	resp, err := req.RequestWith(ctx, m.session)
	if err != nil || len(resp.Groups) != 1 {
		return nil, false, err
	}
	group, owned := resp.Groups[0], 0
	if group.State == "Dead" { // before version 6, this is the answer for the consumer protocol
		return nil, false, kerr.GroupIDNotFound
	}
	for _, other := range group.Members {
		var assignment kmsg.ConsumerMemberAssignment
		_ = assignment.ReadFrom(other.MemberAssignment) // a member without ranges may have no bytes
		known = known || other.MemberID == id
		for _, t := range assignment.Topics {
			if t.Topic != m.topic {
				continue
			}
			if owned += len(t.Partitions); other.MemberID == id {
				share = append(share, t.Partitions...)
			}
		}
	}
	return share, known && group.State == "Stable" && owned >= len(m.layout.leaders), kerr.ErrorForCode(group.ErrorCode)
}

// targetShare returns the ranges that a group with the consumer protocol is going to give a member.
func (m *member) targetShare(ctx context.Context, id string) (share []int32, known bool, _ error) {
	req := kmsg.NewPtrConsumerGroupDescribeRequest()
	req.Groups = []string{m.query.Group}
	resp, err := req.RequestWith(ctx, m.session)
	if err != nil || len(resp.Groups) != 1 {
		return nil, false, err
	}
	group := resp.Groups[0]
	for _, other := range group.Members {
		if other.MemberID != id {
			continue
		}
		known = group.AssignmentEpoch == group.Epoch
		for _, t := range other.TargetAssignment.TopicPartitions {
			if t.TopicID == m.layout.id {
				share = append(share, t.Partitions...)
			}
		}
	}
	return share, known, kerr.ErrorForCode(group.ErrorCode)
}

// settle finds out whether the member has its share, and reports a long wait.
func (m *member) settle(ctx context.Context) error {
	if m.settled || time.Since(m.describedAt) < fetchWait {
		return nil
	}
	if m.joined {
		m.settled = len(m.cursors) >= len(m.layout.leaders) || m.hasShare(ctx)
		m.describedAt = time.Now()
	}
	group, others := m.query.Group, len(m.layout.leaders)-len(m.cursors)
	switch waited := time.Since(m.changedAt); {
	case m.settled && len(m.cursors) == 0:
		m.note(fmt.Sprintf("group %q has assigned all ranges of %s to other members; --no-commit reads them", group,
			m.topic))
	case m.settled && others > 0:
		m.note(fmt.Sprintf("group %q has assigned %d of the %s of %s to other members; --no-commit reads all", group,
			others, phrase.Counted(len(m.layout.leaders), "range"), m.topic))
	case m.settled:
	case m.joined && waited > shareTime && !m.query.Follow:
		return fmt.Errorf("group %q has not assigned all ranges of %s within %s; vtopctl group describe shows why", group,
			m.topic, shareTime)
	case waited > layoutEvery && !m.waitReported:
		m.waitReported = true
		m.note(fmt.Sprintf("waiting for group %q to assign ranges; vtopctl group describe shows why", group))
	}
	return nil
}
