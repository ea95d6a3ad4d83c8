//go:build cluster

package ecosystem

import (
	"cmp"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/external"
)

var mirrorMaker = program{
	name: "MirrorMaker 2", scenario: runMirrorMaker,
	done: "Copies a compacted topic from one node of Apache Kafka, with its settings and a group's offsets. A leader of " +
		"the copy is killed. Ranges, keys, values, headers and timestamps are compared. Then a setting is changed at " +
		"the source, and the group moves to vtop.",
	settings: []setting{
		{"apache->vtop.enabled=true vtop->apache.emit.heartbeats.enabled=false", "Copies in one direction."},
		{"replication.factor=3 offset-syncs.topic.replication.factor=1", "vtop has three nodes, and the source has one."},
		{"sync.group.offsets.enabled=true offset.lag.max=0", "Copies group offsets, and translates them exactly."},
		{"sync.group.offsets.interval.seconds=2 emit.checkpoints.interval.seconds=2 sync.topic.configs.interval.seconds=2 " +
			"vtop.offset.flush.interval.ms=1000", "The defaults are 1 to 10 min."},
		{"refresh.topics.interval.seconds=2", "MirrorMaker lists the copies without waiting for their creation, and " +
			"updates only the settings of those that it has listed. The default is 10 min."},
		{"vtop." + quickStart.pairs, quickStart.why},
	},
}

func runMirrorMaker(r *run) {
	const topic, mirrored, group = "events", "apache.events", "readers"
	ctx, jars := r.t.Context(), r.jars("connect")
	r.row.version = r.version(jars, "connect-mirror") + ", from Apache Kafka " + r.version(r.kafkaJars(), "kafka_2.13")
	apache := newClient(r, external.StartApache(r.t, 1).Seeds())
	configs := map[string]*string{}
	for key, value := range map[string]string{"cleanup.policy": "compact,delete", "compression.type": "lz4",
		"retention.ms": "172800000", "flush.ms": "5000", "max.message.bytes": "500000", "delete.retention.ms": "3600000",
		"segment.index.bytes": "1048576"} {
		configs[key] = &value
	}
	apache.create(ranges, configs, topic)
	commitEnds := func() kadm.Offsets {
		ends, err := apache.admin.ListEndOffsets(ctx, topic)
		r.must(cmp.Or(err, ends.Error()))
		r.eventually("commit", func() error { return apache.admin.CommitAllOffsets(ctx, group, ends.Offsets()) })
		return ends.Offsets()
	}
	// Deleted records make the offsets of the two clusters differ, so that they need translation.
	for i := range words {
		apache.write(record(topic, word(i), "deleted"))
	}
	r.must(apache.producer.Flush(ctx))
	deleted, err := apache.admin.DeleteRecords(ctx, commitEnds())
	r.must(cmp.Or(err, deleted.Error()))
	r.java("mirrormaker", jars+"/*", "org.apache.kafka.connect.mirror.MirrorMaker", r.file("mm2.properties", r.settings(
		"clusters=apache,vtop", "apache.bootstrap.servers="+apache.bootstrap(),
		"vtop.bootstrap.servers="+r.vtop.bootstrap())...))

	var sent []*kgo.Record
	var copied atLeastOnce
	f := flow{
		write: func(i int) {
			rec := record(topic, strconv.Itoa(i), fmt.Sprint("event-", i))
			rec.Headers = []kgo.RecordHeader{{Key: "word", Value: []byte(word(i))}}
			sent = append(sent, rec)
			apache.write(rec)
		},
		check: func(int) error {
			r.must(apache.producer.Flush(ctx)) // the producer sets the range and the timestamp
			got, err := r.vtop.read(mirrored)
			return cmp.Or(err, copied.compare(byRange(got), byRange(sent)))
		},
	}
	r.throughFailover(mirrored, 0, f)

	configs["retention.ms"] = kadm.StringPtr("259200000")
	_, err = apache.admin.AlterTopicConfigs(ctx,
		[]kadm.AlterConfig{{Name: "retention.ms", Value: configs["retention.ms"]}}, topic)
	r.must(err)
	r.eventually("topic settings", func() error { return hasConfigs(r, mirrored, configs) })

	commitEnds()
	r.eventually("group offsets", func() error { return r.vtop.committedAll(group, mirrored) })
	f.feed(inputs, inputs+moreInputs)
	r.eventually("records that the group has not read", func() error { return f.check(inputs + moreInputs) })
	unread, err := r.vtop.read(mirrored, kgo.ConsumerGroup(group))
	r.must(cmp.Or(err, new(atLeastOnce).compare(byRange(unread), byRange(sent[inputs:]))))
	r.found("%s; %d topic settings copied; the group continued with its first unread record", copied, len(configs))
}

// byRange returns entries that compare every field that MirrorMaker copies, and the order within each range.
func byRange(records []*kgo.Record) []entry {
	return generate(len(records), func(i int) entry {
		rec := records[i]
		return entry{fmt.Sprint("range ", rec.Partition),
			fmt.Sprintf("%s=%s %s at %d", rec.Key, rec.Value, rec.Headers, rec.Timestamp.UnixMilli())}
	})
}

func hasConfigs(r *run, topic string, want map[string]*string) error {
	described, err := r.vtop.admin.DescribeTopicConfigs(r.t.Context(), topic)
	if err != nil {
		return err
	}
	got := map[string]string{}
	for _, c := range described[0].Configs {
		got[c.Key] = c.MaybeValue()
	}
	for key, value := range want {
		if got[key] != *value {
			return fmt.Errorf("%s is %q, want %q", key, got[key], *value)
		}
	}
	return nil
}
