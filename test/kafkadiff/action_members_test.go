//go:build cluster

package kafkadiff

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	membersPerScript = 3
	secondTopic      = "second"
)

// memberRanges has the number of ranges of each topic in a script with members.
var memberRanges = map[string]int32{theTopic: 2, secondTopic: 1}

var memberKinds = []kind{
	{kmsg.OffsetCommit, 2, 10, 1, anyCommit},
	{kmsg.OffsetCommit, 9, 10, 4, func(r *rand.Rand, _ int) action {
		return memberCommit{r.IntN(membersPerScript), r.Int64N(30), chance(r, 15)}
	}},
	{kmsg.OffsetFetch, 1, 10, 3, anyFetchOffsets},
	{kmsg.OffsetDelete, 0, 0, 3, anyDeleteOffset},
}

// generateMembers returns a script in which members join, leave, restart and change their subscriptions. They use one
// of the two protocols, or both.
func generateMembers(r *rand.Rand) script {
	out := script{{action: createTopic{Ranges: int(memberRanges[theTopic])}, version: 7}}
	do := func(a action) { out = append(out, step{action: a, version: -1}) }
	classic, static := oneOf(r, 0, 50, 100), oneOf(r, 20, 80)
	for phase := range 3 {
		if phase > 0 {
			do(restart{Crash: phase == 2})
			do(pollMembers{})
		}
		for range 2 + r.IntN(5) {
			n, topics := r.IntN(membersPerScript), anySubscription(r)
			start := startMember{n, chance(r, classic), chance(r, static), topics}
			do(oneOf[action](r, start, start, start, resubscribe{n, topics}, resubscribe{n, topics}, restartMember{n},
				stopMember{n}))
			out = append(out, anyRequest(r, int(memberRanges[theTopic]), memberKinds, nil))
		}
	}
	return out
}

// subscription names topics. With Regex, a member of the consumer protocol sends them as a regular expression.
type subscription struct {
	Topics []string
	Regex  bool
}

func anySubscription(r *rand.Rand) subscription {
	return subscription{oneOf(r, []string{theTopic}, []string{theTopic}, []string{secondTopic},
		[]string{secondTopic, theTopic}, []string{otherTopic, secondTopic}, []string{otherTopic}), chance(r, 8)}
}

// startMember starts a process. It first stops the member's earlier one, which keeps its place if both are static.
type startMember struct {
	Member          int
	Classic, Static bool
	subscription
}

func (a startMember) run(s *side) answer {
	s.prepareGroup()
	out, old := answer{}, s.members[a.Member]
	if old != nil {
		returns := old.Static && a.Static
		if out["Leave.ErrorCode"] = old.leave(returns); !returns {
			s.members[a.Member] = nil
			s.settleGroup()
		}
		out["OtherTopics"] = fmt.Sprint(returns && !slices.Equal(old.Topics, a.Topics))
	}
	s.members[a.Member] = &member{startMember: a, side: s, rejoin: true}
	return out.with(s.settleGroup())
}

// restartMember starts a member again with the same settings.
type restartMember struct{ Member int }

func (a restartMember) run(s *side) answer {
	if m := s.members[a.Member]; m != nil {
		return m.run(s)
	}
	return answer{}
}

// resubscribe changes the subscription of a running member.
type resubscribe struct {
	Member int
	subscription
}

func (a resubscribe) run(s *side) answer {
	m := s.members[a.Member]
	if m == nil || slices.Equal(m.Topics, a.Topics) {
		return answer{}
	}
	m.subscription, m.rejoin = a.subscription, true
	return s.settleGroup()
}

// stopMember makes a member leave permanently.
type stopMember struct{ Member int }

func (a stopMember) run(s *side) answer {
	m := s.members[a.Member]
	if m == nil {
		return answer{}
	}
	s.members[a.Member] = nil
	return answer{"Leave.ErrorCode": m.leave(false)}.with(s.settleGroup())
}

// pollMembers lets the members go on, as after a restart of the server.
type pollMembers struct{}

func (pollMembers) run(s *side) answer {
	if len(s.running()) == 0 {
		return answer{}
	}
	return s.settleGroup()
}

// memberCommit commits an offset as a member, in its epoch or in a Future one.
type memberCommit struct {
	Member int
	Offset int64
	Future bool
}

func (c memberCommit) run(s *side) answer {
	m := s.members[c.Member]
	if m == nil {
		return answer{}
	}
	req := commit{Offset: c.Offset}.request(s)
	if req.MemberID, req.InstanceID, req.Generation = m.id, m.instance(), m.epoch; c.Future {
		req.Generation += 100
	}
	a := s.ask(req)
	if a.succeeded() {
		s.committed[0] = true
	}
	return a
}

// prepareGroup creates the second topic, and lets members stay silent while the script waits for the others.
func (s *side) prepareGroup() {
	if s.topicNames != nil {
		return
	}
	if s.committed == nil {
		s.committed = map[int32]bool{}
	}
	req := alterRequest(s.name(theGroup),
		setting{"consumer.session.timeout.ms", fmt.Sprint(memberTimeout)}.operation(kmsg.IncrementalAlterConfigOpSet))
	req.Resources[0].ResourceType = kmsg.ConfigResourceTypeGroupConfig
	altered, err := query[*kmsg.IncrementalAlterConfigsResponse](s, 1, req)
	s.fail(err)
	created, err := query[*kmsg.CreateTopicsResponse](s, 7, &kmsg.CreateTopicsRequest{TimeoutMillis: 120_000,
		Topics: []kmsg.CreateTopicsRequestTopic{
			{Topic: s.name(secondTopic), NumPartitions: memberRanges[secondTopic], ReplicationFactor: 1}}})
	if s.fail(err); s.err == nil {
		s.topicNames = map[[16]byte]string{s.topicID: theTopic, created.Topics[0].TopicID: secondTopic}
		s.fail(errors.Join(kerr.ErrorForCode(altered.Resources[0].ErrorCode),
			kerr.ErrorForCode(created.Topics[0].ErrorCode), s.server.settle()))
	}
}

func (s *side) running() []*member {
	return slices.DeleteFunc(slices.Clone(s.members[:]), func(m *member) bool { return m == nil })
}

// settleGroup runs the members until the group is stable, and returns what they and an operator see. It leaves out
// epochs, and which of several subscribers has a range, because both are the server's choice.
func (s *side) settleGroup() (a answer) {
	s.await("wait for a stable group", func() error {
		for quiet, round := 0, 0; quiet < 2; round++ { // the heartbeats of one round can start a rebalance
			if quiet++; round == 4 {
				return errors.New("the members are still changing")
			}
			for _, m := range s.running() {
				if m.poll() {
					quiet = 0
				}
			}
		}
		a = s.describeGroup().with(s.assignments())
		regex := slices.ContainsFunc(s.running(), func(m *member) bool { return m.Regex && !m.Classic })
		if a["State"] != "Stable" && a["State"] != "Empty" || regex && a["Unread"] != "[]" { // Kafka resolves it later
			return fmt.Errorf("the group is %v", a)
		}
		return nil
	})
	for _, m := range s.running() {
		if s.err == nil {
			a[fmt.Sprintf("Members[%d].Errors", m.Member)], m.errors = fmt.Sprint(m.errors), nil
		}
	}
	return a
}

// assignments compares the ranges that the members have with those that they want.
func (s *side) assignments() answer {
	var read, unread, unwanted []string
	for _, m := range s.running() {
		read = append(read, m.ranges...)
	}
	for _, m := range s.running() {
		wanted := rangesOf(m.Topics)
		unread, unwanted = append(unread, without(wanted, read)...), append(unwanted, without(m.ranges, wanted)...)
	}
	sorted := func(list []string) string { return fmt.Sprint(slices.Sorted(slices.Values(list))) }
	return answer{"Read": sorted(read), "Unread": sorted(unread), "Unwanted": sorted(unwanted)}
}

func rangesOf(topics []string) (ranges []string) {
	for _, topic := range topics {
		for i := range memberRanges[topic] {
			ranges = append(ranges, fmt.Sprint(topic, "/", i))
		}
	}
	return ranges
}

func without(list, others []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(item string) bool { return slices.Contains(others, item) })
}

// describeGroup tries the requests of both protocols, as kafka-consumer-groups does.
func (s *side) describeGroup() answer {
	a, groups := answer{}, []string{s.name(theGroup)}
	add := func(id string, instance *string, topics []string, regex string) {
		n := slices.IndexFunc(s.members[:], func(m *member) bool { return m != nil && m.id == id })
		slices.Sort(topics)
		a[fmt.Sprintf("Members[%d].Subscription", n)] = strings.ReplaceAll(fmt.Sprint(topics, regex), s.prefix, "")
		a[fmt.Sprintf("Members[%d].Static", n)] = fmt.Sprint(instance != nil)
	}
	modern, err := query[*kmsg.ConsumerGroupDescribeResponse](s, 1, &kmsg.ConsumerGroupDescribeRequest{Groups: groups})
	if s.fail(err); err == nil && modern.Groups[0].ErrorCode == 0 {
		for _, m := range modern.Groups[0].Members {
			add(m.MemberID, m.InstanceID, m.SubscribedTopics, *cmp.Or(m.SubscribedTopicRegex, new("")))
		}
		return a.with(answer{"Type": "consumer", "State": modern.Groups[0].State})
	}
	classic, err := query[*kmsg.DescribeGroupsResponse](s, 5, &kmsg.DescribeGroupsRequest{Groups: groups})
	if s.fail(err); err != nil {
		return a
	}
	for _, m := range classic.Groups[0].Members {
		add(m.MemberID, m.InstanceID, subscribedIn(m.ProtocolMetadata), "")
	}
	return a.with(answer{"Type": "classic", "State": classic.Groups[0].State, "Protocol": classic.Groups[0].Protocol})
}
