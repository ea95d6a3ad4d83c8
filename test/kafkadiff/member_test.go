//go:build cluster

package kafkadiff

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// memberTimeout is the session and rebalance timeout in milliseconds. No script reaches it.
const memberTimeout = 900_000

// member is a consumer that sends requests only when the script polls it.
type member struct {
	startMember
	side *side

	id     string
	epoch  int32
	rejoin bool     // the server does not have the subscription yet
	ranges []string // such as topic/0
	owned  []kmsg.ConsumerGroupHeartbeatRequestTopic
	// errors are those that are not part of an ordinary rebalance.
	errors []string
	// waiting receives the answer to a JoinGroup or SyncGroup, which waits for the other members; nil if none was sent.
	waiting chan kmsg.Response
}

func (m *member) instance() *string {
	if !m.Static {
		return nil
	}
	return new(fmt.Sprint("instance-", m.Member))
}

func (m *member) names() (names []string) {
	for _, topic := range m.Topics {
		names = append(names, m.side.name(topic))
	}
	return names
}

// poll takes the member's next step, and reports whether it is still changing.
func (m *member) poll() bool {
	switch {
	case !m.Classic:
		return m.consumerHeartbeat()
	case m.waiting != nil:
		select {
		case resp := <-m.waiting:
			m.waiting = nil
			m.receive(resp)
		case <-time.After(20 * time.Millisecond):
		}
	case m.rejoin:
		m.rejoin, m.ranges = false, nil
		m.send(&kmsg.JoinGroupRequest{Version: 9, Group: m.side.name(theGroup), MemberID: m.id, InstanceID: m.instance(),
			SessionTimeoutMillis: memberTimeout, RebalanceTimeoutMillis: memberTimeout, ProtocolType: "consumer",
			Protocols: []kmsg.JoinGroupRequestProtocol{
				{Name: "roundrobin", Metadata: (&kmsg.ConsumerMemberMetadata{Topics: m.names()}).AppendTo(nil)}}})
	default:
		resp, err := query[*kmsg.HeartbeatResponse](m.side, 4, &kmsg.HeartbeatRequest{Group: m.side.name(theGroup),
			MemberID: m.id, InstanceID: m.instance(), Generation: m.epoch})
		m.side.fail(err)
		return err != nil || m.refused(resp.ErrorCode)
	}
	return true
}

// refused handles an error code as a client does.
func (m *member) refused(code int16) bool {
	switch code {
	case 0:
		return false
	case kerr.RebalanceInProgress.Code, kerr.MemberIDRequired.Code:
	case kerr.UnknownMemberID.Code, kerr.FencedMemberEpoch.Code:
		m.id, m.epoch, m.ranges, m.owned = "", 0, nil, nil
		fallthrough
	case kerr.IllegalGeneration.Code:
		m.errors = append(m.errors, codeName(code))
	default:
		m.side.fail(fmt.Errorf("member %d: %s", m.Member, codeName(code)))
	}
	m.rejoin = true
	return true
}

// send does not take one of the server's turns, because the members for which the request waits need them.
func (m *member) send(req kmsg.Request) {
	waiting := make(chan kmsg.Response, 1)
	m.waiting = waiting
	go func() {
		resp, _ := m.side.server.askNow(admin, req)
		waiting <- resp
	}()
}

func (m *member) receive(resp kmsg.Response) {
	switch resp := resp.(type) {
	case *kmsg.JoinGroupResponse:
		if m.id = cmp.Or(resp.MemberID, m.id); !m.refused(resp.ErrorCode) {
			m.epoch = resp.Generation
			m.send(&kmsg.SyncGroupRequest{Version: 5, Group: m.side.name(theGroup), MemberID: m.id, InstanceID: m.instance(),
				Generation: m.epoch, ProtocolType: resp.ProtocolType, Protocol: resp.Protocol, GroupAssignment: m.assign(resp)})
		}
	case *kmsg.SyncGroupResponse:
		var assigned kmsg.ConsumerMemberAssignment
		if !m.refused(resp.ErrorCode) && len(resp.MemberAssignment) > 0 {
			m.side.fail(assigned.ReadFrom(resp.MemberAssignment))
		}
		for _, t := range assigned.Topics {
			m.take(strings.TrimPrefix(t.Topic, m.side.prefix), t.Partitions)
		}
	default:
		m.side.fail(fmt.Errorf("member %d: the connection broke", m.Member))
	}
}

func (m *member) take(topic string, indexes []int32) {
	for _, index := range indexes {
		m.ranges = append(m.ranges, fmt.Sprint(topic, "/", index))
	}
}

// assign deals the ranges of each topic out to its subscribers, if the member is the leader.
func (m *member) assign(joined *kmsg.JoinGroupResponse) (out []kmsg.SyncGroupRequestGroupAssignment) {
	if joined.SkipAssignment {
		return nil
	}
	subscribers := map[string][]string{}
	for _, other := range joined.Members {
		for _, topic := range subscribedIn(other.ProtocolMetadata) {
			subscribers[topic] = append(subscribers[topic], other.MemberID)
		}
	}
	for _, other := range joined.Members {
		var a kmsg.ConsumerMemberAssignment
		for topic, ids := range subscribers {
			t := kmsg.ConsumerMemberAssignmentTopic{Topic: topic}
			for i := range memberRanges[strings.TrimPrefix(topic, m.side.prefix)] {
				if ids[int(i)%len(ids)] == other.MemberID {
					t.Partitions = append(t.Partitions, i)
				}
			}
			if len(t.Partitions) > 0 {
				a.Topics = append(a.Topics, t)
			}
		}
		out = append(out, kmsg.SyncGroupRequestGroupAssignment{MemberID: other.MemberID, MemberAssignment: a.AppendTo(nil)})
	}
	return out
}

// subscribedIn returns the topics in a classic member's metadata, which is empty during a rebalance.
func subscribedIn(metadata []byte) []string {
	var meta kmsg.ConsumerMemberMetadata
	_ = meta.ReadFrom(metadata)
	return meta.Topics
}

func (m *member) heartbeatRequest(epoch int32) *kmsg.ConsumerGroupHeartbeatRequest {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.InstanceID, req.MemberEpoch = m.side.name(theGroup), m.id, m.instance(), epoch
	return req
}

func (m *member) consumerHeartbeat() (changing bool) {
	m.id = cmp.Or(m.id, rand.Text())
	req := m.heartbeatRequest(m.epoch)
	req.Topics = append([]kmsg.ConsumerGroupHeartbeatRequestTopic{}, m.owned...)
	if m.rejoin {
		req.RebalanceTimeoutMillis, req.SubscribedTopicNames, req.SubscribedTopicRegex = memberTimeout, m.names(), new("")
		if m.Regex {
			req.SubscribedTopicNames, req.SubscribedTopicRegex = []string{}, new(strings.Join(m.names(), "|"))
		}
	}
	resp, err := query[*kmsg.ConsumerGroupHeartbeatResponse](m.side, 1, req)
	if m.side.fail(err); err != nil || m.refused(resp.ErrorCode) {
		return true
	}
	changing = m.epoch != resp.MemberEpoch || resp.Assignment != nil
	if m.epoch, m.rejoin = resp.MemberEpoch, false; resp.Assignment != nil {
		m.ranges, m.owned = nil, nil
		for _, t := range resp.Assignment.Topics {
			m.take(m.side.topicNames[t.TopicID], t.Partitions)
			m.owned = append(m.owned, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.TopicID, Partitions: t.Partitions})
		}
	}
	return changing
}

// leave stops the member, and returns the server's code. A static member that returns keeps its place.
func (m *member) leave(returns bool) string {
	if !m.Classic {
		req := m.heartbeatRequest(map[bool]int32{false: -1, true: -2}[returns])
		resp, err := query[*kmsg.ConsumerGroupHeartbeatResponse](m.side, 1, req)
		if m.side.fail(err); err == nil {
			return codeName(resp.ErrorCode)
		}
	} else if !returns {
		resp, err := query[*kmsg.LeaveGroupResponse](m.side, 5, &kmsg.LeaveGroupRequest{Group: m.side.name(theGroup),
			Members: []kmsg.LeaveGroupRequestMember{{MemberID: m.id, InstanceID: m.instance()}}})
		if m.side.fail(err); err == nil && len(resp.Members) > 0 {
			return codeName(resp.Members[0].ErrorCode)
		}
	}
	return absent
}
