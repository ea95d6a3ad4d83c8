//go:build cluster

package clients

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/topicconfig"
)

func TestSame_Topics(t *testing.T) {
	same(t, func(t *testing.T, s *server) {
		for name, test := range map[string]func(*sameTopic){
			"defaults": sameDefaults, "alter": sameAlter, "records": sameRecordRules, "compression": sameCompression,
			"assignment": sameAssignment, "offsets": sameOffsetsOfNewTopics, "racks": sameRacks,
		} {
			t.Run(name, func(t *testing.T) { test(&sameTopic{server: s, t: t, topic: s.name + "-" + name}) })
		}
	})
}

// Both servers list the same settings with the same types and defaults, and keep every one that is set.
func sameDefaults(x *sameTopic) {
	x.create()
	listed, all := x.settings(), []string{}
	for _, key := range topicconfig.Keys() {
		got, ok := listed[key.Name]
		want := key.Default
		if key.Name == topicconfig.MinInsyncReplicas {
			want = "2" // the majority, which external.StartApache also sets
		}
		if !ok || got.ConfigType != kmsg.ConfigType(key.Type) || *got.Value != want {
			x.t.Errorf("%s: got %+v, want type %d and %q", key.Name, got, key.Type, want)
		}
		delete(listed, key.Name)
		all = append(all, key.Name+"="+key.Default)
	}
	if len(listed) > 0 {
		x.t.Errorf("settings that vtop lacks: %v", listed)
	}
	x.create(all...)
	for name, got := range x.settings() {
		if got.Source != kmsg.ConfigSourceDynamicTopicConfig {
			x.t.Errorf("%s was set, but its source is %s", name, got.Source)
		}
	}
}

func sameAlter(x *sameTopic) {
	x.create()
	want := map[string]string{}
	for _, step := range []struct {
		op         kadm.IncrementalOp
		key, value string
		err        error
		result     string
	}{
		{kadm.DeleteConfig, "flush.ms", "", nil, ""},
		{kadm.DeleteConfig, "no.such.key", "", nil, ""},
		{kadm.SetConfig, "no.such.key", "1", kerr.InvalidConfig, ""},
		{kadm.SetConfig, "flush.ms", " 5", nil, "5"},
		{kadm.SetConfig, "flush.ms", "-1", kerr.InvalidConfig, ""},
		{kadm.AppendConfig, "flush.ms", "1", kerr.InvalidConfig, ""},
		{kadm.DeleteConfig, "flush.ms", "", nil, ""},
		{kadm.SetConfig, "preallocate", "FALSE", nil, "false"},
		{kadm.SetConfig, "max.message.bytes", "2147483647", nil, "2147483647"},
		{kadm.SetConfig, "compression.gzip.level", "0", kerr.InvalidConfig, ""},
		{kadm.SetConfig, "min.cleanable.dirty.ratio", "1.5", kerr.InvalidConfig, ""},
		{kadm.SetConfig, "max.compaction.lag.ms", "1000", nil, "1000"},
		{kadm.SetConfig, "min.compaction.lag.ms", "1001", kerr.InvalidConfig, ""},
		{kadm.AppendConfig, "cleanup.policy", "compact", nil, "delete,compact"},
		{kadm.AppendConfig, "cleanup.policy", "delete", nil, "delete,compact"},
		{kadm.AppendConfig, "cleanup.policy", "shred", kerr.InvalidConfig, ""},
		{kadm.SubtractConfig, "cleanup.policy", "delete,shred", nil, "compact"},
		{kadm.SubtractConfig, "cleanup.policy", "compact", nil, ""},
		{kadm.SetConfig, "cleanup.policy", "compact, delete", nil, "compact,delete"},
		{kadm.AppendConfig, "leader.replication.throttled.replicas", "0:1,0:2", nil, "0:1,0:2"},
	} {
		rs, err := x.admin.AlterTopicConfigs(x.ctx, []kadm.AlterConfig{{Op: step.op, Name: step.key, Value: &step.value}},
			x.topic)
		switch {
		case err != nil || !errors.Is(rs[0].Err, step.err):
			x.t.Fatalf("%+v: got %+v, %v", step, rs, err)
		case step.op == kadm.DeleteConfig:
			delete(want, step.key)
		case step.err == nil:
			want[step.key] = step.result
		}
		x.until(func() error {
			got := map[string]string{}
			for name, setting := range x.settings() {
				if setting.Source == kmsg.ConfigSourceDynamicTopicConfig {
					got[name] = *setting.Value
				}
			}
			if !maps.Equal(got, want) {
				return fmt.Errorf("after %+v: got %v, want %v", step, got, want)
			}
			return nil
		})
	}
}

// Each case sends a compressed batch whose second record is the one in question.
func sameRecordRules(x *sameTopic) {
	now, day, large := time.Now().UnixMilli(), (24 * time.Hour).Milliseconds(), make([]byte, 5000)
	for _, c := range []struct {
		settings string
		record   batch.Record
		want     error
	}{
		{"cleanup.policy=compact", batch.Record{Timestamp: now}, kerr.InvalidRecord},
		{"cleanup.policy=compact,delete", batch.Record{Timestamp: now}, kerr.InvalidRecord},
		{"cleanup.policy=compact", batch.Record{Timestamp: now, Key: []byte{}}, nil},
		{"", batch.Record{Timestamp: 1}, nil},
		{"", batch.Record{Timestamp: now + day}, kerr.InvalidTimestamp},
		{"message.timestamp.after.max.ms=9223372036854775807", batch.Record{Timestamp: now + day}, nil},
		{"message.timestamp.type=LogAppendTime", batch.Record{Timestamp: now + day}, nil},
		{"message.timestamp.before.max.ms=3600000", batch.Record{Timestamp: now - day}, kerr.InvalidTimestamp},
		{"message.timestamp.before.max.ms=3600000", batch.Record{Timestamp: -1}, nil},
		{"max.decompressed.message.bytes=4000", batch.Record{Timestamp: now, Value: large}, kerr.InvalidRecord},
		{"max.decompressed.message.bytes=6000 max.message.bytes=1000", batch.Record{Timestamp: now, Value: large}, nil},
		{"compression.type=uncompressed max.message.bytes=1000", batch.Record{Timestamp: now, Value: large},
			kerr.MessageTooLarge},
	} {
		x.create(strings.Fields(c.settings)...)
		if err := x.produce(batch.CodecGzip, batch.Record{Timestamp: now, Key: []byte("k")}, c.record); err != c.want {
			x.t.Errorf("%s, timestamp %d: got %v, want %v", c.settings, c.record.Timestamp, err, c.want)
		}
	}
}

func sameCompression(x *sameTopic) {
	for stored, name := range []string{"uncompressed", "gzip", "snappy", "lz4", "zstd"} {
		x.create("compression.type="+name, "compression.gzip.level=9", "compression.zstd.level=-5")
		for sent := range batch.CodecZstd + 1 {
			x.must(x.produce(sent, batch.Record{Timestamp: time.Now().UnixMilli(), Value: []byte(value(int(sent)))}))
			b := batch.Batch(x.fetch(x.leader(), "", int64(sent)).RecordBatches)
			x.must(b.Check())
			x.must(b.Records(1<<20, func(r batch.Record) error {
				if int(b.Codec()) != stored || string(r.Value) != value(int(sent)) {
					return fmt.Errorf("%s: sent with %s, got %q with %s", name, sent, r.Value, b.Codec())
				}
				return nil
			}))
		}
	}
}

func sameAssignment(x *sameTopic) {
	for _, c := range []struct {
		ranges   int32
		replicas map[int32][]int32
		want     error
	}{
		{1, map[int32][]int32{0: {1}}, kerr.InvalidRequest},
		{-1, map[int32][]int32{0: {}}, kerr.InvalidReplicaAssignment},
		{-1, map[int32][]int32{0: {1, 1}}, kerr.InvalidReplicaAssignment},
		{-1, map[int32][]int32{0: {1, 9}}, kerr.InvalidReplicaAssignment},
		{-1, map[int32][]int32{0: {1}, 2: {2}}, kerr.InvalidReplicaAssignment},
		{-1, map[int32][]int32{0: {1}, 1: {2, 3}}, kerr.InvalidReplicaAssignment},
		{-1, map[int32][]int32{0: {3, 1}, 1: {3, 2}}, nil},
	} {
		if err := x.createOn(c.ranges, c.replicas); err != c.want {
			x.t.Fatalf("create %+v: got %v", c, err)
		}
	}
	for _, c := range []struct {
		replicas [][]int32
		want     error
	}{
		{[][]int32{{1}}, kerr.InvalidReplicaAssignment},
		{[][]int32{{1, 9}}, kerr.InvalidReplicaAssignment},
		{[][]int32{{1, 2}, {1, 2}}, kerr.InvalidReplicaAssignment},
		{[][]int32{{2, 3}}, nil},
	} {
		topic := kmsg.CreatePartitionsRequestTopic{Topic: x.topic, Count: 3}
		for _, r := range c.replicas {
			topic.Assignment = append(topic.Assignment, kmsg.CreatePartitionsRequestTopicAssignment{Replicas: r})
		}
		req := kmsg.NewPtrCreatePartitionsRequest()
		req.Topics = append(req.Topics, topic)
		resp, err := req.RequestWith(x.ctx, x.kgo)
		if err != nil || kerr.ErrorForCode(resp.Topics[0].ErrorCode) != c.want {
			x.t.Fatalf("add %+v: got %+v, %v", c, resp, err)
		}
	}
	x.until(func() error {
		got := map[int32][]int32{}
		for _, p := range x.metadata().Topics[0].Partitions {
			got[p.Partition] = append([]int32{p.Leader}, p.Replicas...)
		}
		if want := (map[int32][]int32{0: {3, 3, 1}, 1: {3, 3, 2}, 2: {2, 2, 3}}); !reflect.DeepEqual(got, want) {
			return fmt.Errorf("leader and replicas are %v, want %v", got, want)
		}
		return nil
	})
}

// The leader of a new topic returns its end offset. Apache Kafka needs a retry if the request arrives before the broker
// has opened the log; vtop must answer the first request.
func sameOffsetsOfNewTopics(x *sameTopic) {
	for range 20 {
		x.create()
		req := &kmsg.ListOffsetsRequest{Version: 3, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{
			{Topic: x.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: -1}}}}}
		x.until(func() error {
			leader, began := x.leader(), time.Now()
			p := x.ask(leader, req).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
			err := kerr.ErrorForCode(p.ErrorCode)
			waited := time.Since(began) >= time.Second // on a slow machine, the promotion takes longer than vtop waits
			if err == nil && p.Offset != 0 || err != nil && !x.apache && !waited {
				x.t.Fatalf("got %+v", p)
			}
			return err
		})
	}
}

func sameRacks(x *sameTopic) {
	x.create()
	x.must(x.produce(batch.CodecNone, batch.Record{Timestamp: time.Now().UnixMilli()}))
	expect := func(broker int32, rack string, referred int32) error {
		p := x.fetch(broker, rack, 0)
		if p.ErrorCode != 0 || p.PreferredReadReplica != referred || p.HighWatermark != 1 ||
			(len(p.RecordBatches) > 0) != (referred < 0) {
			return fmt.Errorf("broker %d, rack %q: got %+v, want the preferred replica %d", broker, rack, p, referred)
		}
		return nil
	}
	x.until(func() error { return errors.Join(expect(x.leader(), "", -1), expect(x.leader(), "elsewhere", -1)) })
	for _, b := range x.metadata().Brokers {
		x.until(func() error {
			if leader := x.leader(); leader != b.NodeID {
				return errors.Join(expect(leader, *b.Rack, b.NodeID), expect(b.NodeID, *b.Rack, -1))
			}
			return expect(b.NodeID, *b.Rack, -1)
		})
	}
}

// sameTopic sends single requests about one topic.
type sameTopic struct {
	*server
	t     *testing.T
	topic string
}

func (x *sameTopic) must(err error) {
	x.t.Helper()
	if err != nil {
		x.t.Fatal(err)
	}
}

func (x *sameTopic) until(check func() error) {
	x.t.Helper()
	x.must(harness.Within(stepTimeout, check))
}

// create continues with a new topic that has one range, three replicas and the given key=value settings.
func (x *sameTopic) create(settings ...string) {
	x.t.Helper()
	config := map[string]*string{}
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		config[key] = &value
	}
	x.topic += "x"
	if resp, err := x.admin.CreateTopic(x.ctx, 1, 3, config, x.topic); err != nil {
		x.t.Fatalf("%v: %s", err, resp.ErrMessage)
	}
}

func (x *sameTopic) createOn(ranges int32, replicas map[int32][]int32) error {
	topic := kmsg.CreateTopicsRequestTopic{Topic: x.topic, NumPartitions: ranges, ReplicationFactor: -1}
	for index, brokers := range replicas {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment,
			kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: index, Replicas: brokers})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(x.ctx, x.kgo)
	x.must(err)
	return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}

func (x *sameTopic) metadata() (resp *kmsg.MetadataResponse) {
	req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &x.topic}}}
	x.until(func() (err error) {
		if resp, err = req.RequestWith(x.ctx, x.kgo); err != nil {
			return err
		}
		return leads(resp.Topics[0], len(resp.Topics[0].Partitions))
	})
	return resp
}

func (x *sameTopic) leader() int32 { return x.metadata().Topics[0].Partitions[0].Leader }

// ask sends a request to one broker, in the request's version and without retries.
func (x *sameTopic) ask(broker int32, req kmsg.Request) (resp kmsg.Response) {
	x.until(func() (err error) {
		for _, b := range x.metadata().Brokers {
			if b.NodeID == broker {
				raw := harness.DialRaw(x.t, fmt.Sprintf("%s:%d", b.Host, b.Port))
				x.must(x.login.secure(raw))
				resp, err = raw.Ask(req, stepTimeout)
				x.must(errors.Join(err, raw.Conn.Close()))
				return nil
			}
		}
		return fmt.Errorf("broker %d not found", broker)
	})
	return resp
}

func (x *sameTopic) settings() map[string]kmsg.DescribeConfigsResponseResourceConfig {
	req := &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: x.topic}}}
	out := map[string]kmsg.DescribeConfigsResponseResourceConfig{}
	x.until(func() error {
		resp, err := req.RequestWith(x.ctx, x.kgo)
		x.must(err)
		for _, setting := range resp.Resources[0].Configs {
			out[setting.Name] = setting
		}
		return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
	})
	return out
}

// produce sends one batch to range 0 and returns the first result that is not retriable.
func (x *sameTopic) produce(codec batch.Codec, records ...batch.Record) (result error) {
	req := harness.ProduceRequest(x.topic, 0, -1, 0)
	req.Topics[0].Partitions[0].Records = batch.Build(batch.Spec{Codec: codec, Records: records})
	x.until(func() error {
		code, _, err := harness.Produced(x.ask(x.leader(), req))
		if result = kerr.ErrorForCode(code); kerr.IsRetriable(result) {
			return result
		}
		return err
	})
	return result
}

func (x *sameTopic) fetch(broker int32, rack string, offset int64) kmsg.FetchResponseTopicPartition {
	req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.PartitionMaxBytes = offset, 1<<20
	req.Version, req.Rack = 12, rack
	req.Topics = []kmsg.FetchRequestTopic{{Topic: x.topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	return x.ask(broker, req).(*kmsg.FetchResponse).Topics[0].Partitions[0]
}
