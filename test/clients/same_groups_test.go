//go:build cluster

package clients

import (
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	offsetsTopic   = "__consumer_offsets"
	groupSession   = "consumer.session.timeout.ms"
	groupHeartbeat = "consumer.heartbeat.interval.ms"
)

// groupCase is a test with its own topic, and a group of the same name.
type groupCase struct {
	*cell
	s *server
}

func TestSame_Groups(t *testing.T) {
	same(t, func(t *testing.T, s *server) {
		for name, run := range map[string]func(groupCase){
			"negative offsets are stored":           groupCase.negativeOffsets,
			"kafkajs recovers from deleted records": groupCase.overtaken,
			"the offsets topic has commits":         groupCase.offsetRecords,
			"the offsets topic has members":         groupCase.memberRecords,
			"the offsets topic is internal":         groupCase.internalTopic,
			"groups have settings":                  groupCase.settings,
			"eager members migrate":                 func(x groupCase) { x.migrate(kgo.RangeBalancer(), func() {}) },
			"cooperative members migrate":           func(x groupCase) { x.migrate(kgo.CooperativeStickyBalancer(), func() {}) },
		} {
			t.Run(name, func(t *testing.T) { t.Parallel(); run(newGroupCase(t, s, faultless{addrs: s.seeds})) })
		}
	})
}

// faultless is a target of three nodes for tests that inject no faults.
type faultless struct {
	target
	addrs []string
}

func (f faultless) seeds() []string { return f.addrs }
func (f faultless) replicas() int   { return 3 }

func newGroupCase(t *testing.T, s *server, on target) groupCase {
	x := groupCase{&cell{t: t, target: on, topic: "group-" + rand.Text()[:8], kgo: s.kgo, admin: s.admin}, s}
	x.must(x.makeTopic(groupRanges))
	return x
}

func (x groupCase) must(errs ...error) {
	x.t.Helper()
	if err := errors.Join(errs...); err != nil {
		x.t.Fatal(err)
	}
}

// use selects the client that joins the group next.
func (x groupCase) use(name string) {
	all := allClients()
	x.client = all[slices.IndexFunc(all, func(c *client) bool { return c.name == name })]
	if err := x.client.prepared(); err != nil {
		x.t.Skipf("%s is not available: %v", name, err)
	}
}

// commit commits an offset of range 0, without a member.
func (x groupCase) commit(at int64) {
	x.t.Helper()
	x.must(x.admin.CommitAllOffsets(x.s.ctx, x.topic,
		kadm.Offsets{x.topic: {0: {Topic: x.topic, At: at, LeaderEpoch: -1, Metadata: "note"}}}))
}

func (x groupCase) negativeOffsets() {
	for _, at := range []int64{5, -1, -2} {
		x.commit(at)
		got, err := x.admin.FetchOffsets(x.s.ctx, x.topic)
		if o, _ := got.Lookup(x.topic, 0); err != nil || o.At != at || o.Metadata != "note" {
			x.t.Errorf("committed %d, fetched %+v: %v", at, o, err)
		}
	}
}

// overtaken moves the log start past the committed offset, as retention does. kafkajs then commits -2.
func (x groupCase) overtaken() {
	x.use("kafkajs")
	g := &members{x: x.cell, protocol: classic}
	x.must(g.feed(10))
	x.commit(2)
	cut, err := x.admin.DeleteRecords(x.s.ctx, kadm.Offsets{x.topic: {0: {Topic: x.topic, At: 10}}})
	kept := g.written
	x.must(err, cut.Error(), g.feed(10))
	m, err := g.join("")
	x.must(err)
	x.must(g.wait(stepTimeout, g.all, kept), eventually(stepTimeout, "commits", g.allCommitted), g.leave(m))
}

// tail reads the offsets topic. The result waits for the next record with this key, and returns its value.
func (x groupCase) tail(key []byte) (next func() []byte) {
	cl, err := x.open(kgo.ConsumeTopics(offsetsTopic), kgo.FetchMaxWait(500*time.Millisecond))
	x.must(err)
	x.t.Cleanup(cl.Close)
	return func() []byte {
		for {
			fetches := cl.PollRecords(x.s.ctx, 1)
			x.must(fetches.Err())
			if recs := fetches.Records(); len(recs) == 1 && string(recs[0].Key) == string(key) {
				return recs[0].Value
			}
		}
	}
}

func (x groupCase) offsetRecords() { x.offsetRecordsWith(func() {}) }

func (x groupCase) offsetRecordsWith(fault func()) {
	x.commit(1)
	next := x.tail((&kmsg.OffsetCommitKey{Version: 1, Group: x.topic, Topic: x.topic}).AppendTo(nil))
	expect := func(at int64) {
		var v kmsg.OffsetCommitValue
		if x.must(v.ReadFrom(next())); v.Offset != at || v.Metadata != "note" || v.LeaderEpoch != -1 ||
			v.CommitTimestamp <= 0 {
			x.t.Errorf("committed %d, read %+v", at, v)
		}
	}
	expect(1)
	fault()
	x.commit(2)
	expect(2)
	_, err := x.admin.DeleteGroup(x.s.ctx, x.topic)
	if x.must(err); next() != nil {
		x.t.Error("the record after the deletion of the group is not a tombstone")
	}
}

// memberRecords reads the offsets topic as a member of a group, and finds that member in it.
func (x groupCase) memberRecords() {
	x.commit(0) // Kafka creates the topic when it is needed
	cl, err := x.open(kgo.ConsumerGroup(x.topic), kgo.ConsumeTopics(offsetsTopic), kgo.ClientID("reader"),
		kgo.Balancers(kgo.RangeBalancer()))
	x.must(err)
	defer cl.Close()
	next := x.tail((&kmsg.GroupMetadataKey{Version: 2, Group: x.topic}).AppendTo(nil))
	var v kmsg.GroupMetadataValue
	for len(v.Members) == 0 {
		x.must(v.ReadFrom(next()))
	}
	var subscribed kmsg.ConsumerMemberMetadata
	var assigned kmsg.ConsumerMemberAssignment
	m := v.Members[0]
	x.must(subscribed.ReadFrom(m.Subscription), assigned.ReadFrom(m.Assignment))
	if v.ProtocolType != "consumer" || *v.Protocol != "range" || *v.Leader != m.MemberID || m.ClientID != "reader" ||
		subscribed.Topics[0] != offsetsTopic || assigned.Topics[0].Topic != offsetsTopic {
		x.t.Errorf("the group is %+v", v)
	}
	x.must(cl.PollFetches(x.s.ctx).Err(), cl.CommitUncommittedOffsets(x.s.ctx))
	if got, err := x.admin.FetchOffsets(x.s.ctx, x.topic); err != nil || len(got[offsetsTopic]) == 0 {
		x.t.Errorf("the reader's own offsets are %v: %v", got, err)
	}
}

func (x groupCase) internalTopic() {
	x.commit(0)
	x.must(eventually(stepTimeout, "the list of topics", func() error {
		all, err := x.admin.ListTopicsWithInternal(x.s.ctx)
		if err == nil && !all[offsetsTopic].IsInternal {
			err = fmt.Errorf("it is listed as %+v", all[offsetsTopic])
		}
		return err
	}))
	if _, err := x.admin.CreateTopic(x.s.ctx, 1, 1, nil, offsetsTopic); !errors.Is(err, kerr.TopicAlreadyExists) {
		x.t.Errorf("create: %v", err)
	}
	err := x.kgo.ProduceSync(x.s.ctx, &kgo.Record{Topic: offsetsTopic, Key: []byte("k")}).FirstErr()
	if !errors.Is(err, kerr.InvalidTopicException) {
		x.t.Errorf("produce: %v", err)
	}
}

// set changes a setting of the group. The empty value deletes it.
func (x groupCase) set(name, value string) error {
	op := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value}
	if value == "" {
		op.Op, op.Value = kmsg.IncrementalAlterConfigOpDelete, nil
	}
	req := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: x.topic,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{op}}}}
	resp, err := req.RequestWith(x.s.ctx, x.kgo)
	x.must(err)
	return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
}

func (x groupCase) wantSetting(name, value string, source kmsg.ConfigSource) {
	x.t.Helper()
	req := kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: x.topic, ConfigNames: []string{name}}}}
	x.must(eventually(stepTimeout, name+"="+value, func() error {
		resp, err := req.RequestWith(x.s.ctx, x.kgo)
		x.must(err)
		if got := resp.Resources[0].Configs; len(got) != 1 || *got[0].Value != value || got[0].Source != source {
			return fmt.Errorf("described as %+v", resp.Resources[0])
		}
		return nil
	}))
}

func (x groupCase) settings() {
	x.wantSetting(groupSession, "45000", kmsg.ConfigSourceDefaultConfig)
	for _, bad := range [][2]string{{groupSession, "1"}, {groupSession, "soon"}, {groupHeartbeat, "45000"}, {"no", "1"}} {
		if err := x.set(bad[0], bad[1]); !errors.Is(err, kerr.InvalidConfig) {
			x.t.Errorf("%s=%s: %v", bad[0], bad[1], err)
		}
	}
	x.must(x.set(groupSession, "50000"), x.set(groupHeartbeat, "7000"))
	x.wantSetting(groupSession, "50000", kmsg.ConfigSourceGroupConfig)
	join := kmsg.ConsumerGroupHeartbeatRequest{Group: x.topic, MemberID: "m", RebalanceTimeoutMillis: 60_000,
		SubscribedTopicNames: []string{x.topic}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}
	x.must(eventually(stepTimeout, "the new heartbeat interval", func() error {
		resp, err := join.RequestWith(x.s.ctx, x.kgo)
		if err == nil && resp.HeartbeatIntervalMillis != 7000 {
			err = fmt.Errorf("the answer is %+v", resp)
		}
		return err
	}))
	x.must(x.set(groupSession, ""), x.set(groupSession, ""))
	x.wantSetting(groupSession, "45000", kmsg.ConfigSourceDefaultConfig)

	replace := kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: x.topic,
		Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: groupSession, Value: kmsg.StringPtr("55000")}}}}}
	_, err := replace.RequestWith(x.s.ctx, x.kgo)
	x.must(err)
	x.wantSetting(groupSession, "55000", kmsg.ConfigSourceGroupConfig)
	x.wantSetting(groupHeartbeat, "5000", kmsg.ConfigSourceDefaultConfig)
}
