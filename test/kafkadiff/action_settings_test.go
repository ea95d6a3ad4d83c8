//go:build cluster

package kafkadiff

import (
	"math/rand/v2"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/topicconfig"
)

// setting is a setting of the topic.
type setting struct{ name, value string }

func (s setting) String() string { return s.name + "=" + s.value }

func (s setting) operation(op kmsg.IncrementalAlterConfigOp) kmsg.IncrementalAlterConfigsRequestResourceConfig {
	out := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: s.name, Op: op}
	if op != kmsg.IncrementalAlterConfigOpDelete {
		out.Value = &s.value
	}
	return out
}

// effectiveSettings change what later requests get, but start no background work. The limits of sizes are far from the
// sizes of compressed batches, which depend on the server's compressor.
var effectiveSettings = []setting{
	{"cleanup.policy", "compact"}, {"cleanup.policy", "compact"}, {"cleanup.policy", "compact,delete"},
	{"cleanup.policy", "delete"}, {"cleanup.policy", ""},
	{"compression.type", "uncompressed"}, {"compression.type", "gzip"}, {"compression.type", "snappy"},
	{"compression.type", "lz4"}, {"compression.type", "zstd"}, {"compression.type", "producer"},
	{"message.timestamp.type", "LogAppendTime"}, {"message.timestamp.type", "LogAppendTime"},
	{"message.timestamp.type", "CreateTime"}, {"message.timestamp.before.max.ms", "3600000"},
	{"message.timestamp.after.max.ms", "60000"}, {"max.message.bytes", "2500"},
	{"max.decompressed.message.bytes", "1000"}, {"retention.ms", "-1"}, {"retention.bytes", "1000000000"},
	{"segment.bytes", "10000000"}, {"compression.gzip.level", "1"}, {"compression.zstd.level", "9"},
}

// trialValues are combined with every key, in requests that only validate.
var trialValues = []string{"-3", "-2", "-1", "0", "1", "2", "4", "9", "10", "18", "23", "1048575", "1048576",
	"2147483647", "2147483648", "9223372036854775807", "9223372036854775808", "0.5", "1.5", "1e3", "+5", " 7 ", "",
	"true", "FALSE", "yes", "compact", "delete,compact", "delete,delete", "compact,", "Delete", "gzip", "none",
	"LogAppendTime", "*", "0:1,1:1"}

func anySetting(r *rand.Rand) (set setting, validateOnly bool) {
	if chance(r, 55) {
		return oneOf(r, effectiveSettings...), chance(r, 5)
	}
	name := oneOf(r, topicconfig.Keys()...).Name
	if chance(r, 3) {
		name = "no.such.setting"
	}
	return setting{name, oneOf(r, trialValues...)}, true
}

// alterSetting changes one setting.
type alterSetting struct {
	Op                   kmsg.IncrementalAlterConfigOp
	Setting              setting
	ValidateOnly, Absent bool
}

func anyAlterSetting(r *rand.Rand, _ int) action {
	a := alterSetting{Absent: chance(r, 3), Op: sometimes(r, 25, kmsg.IncrementalAlterConfigOpDelete,
		kmsg.IncrementalAlterConfigOpAppend, kmsg.IncrementalAlterConfigOpSubtract)}
	a.Setting, a.ValidateOnly = anySetting(r)
	return a
}

func (a alterSetting) run(s *side) answer {
	name, _ := s.topic(target{Absent: a.Absent})
	req := alterRequest(name, a.Setting.operation(a.Op))
	req.ValidateOnly = a.ValidateOnly
	return s.change(req)
}

func alterRequest(topic string, ops ...kmsg.IncrementalAlterConfigsRequestResourceConfig,
) *kmsg.IncrementalAlterConfigsRequest {
	return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, Configs: ops}}}
}

// replaceSettings sets one setting, and resets the others.
type replaceSettings struct {
	Setting              setting
	ValidateOnly, Absent bool
}

func anyReplaceSettings(r *rand.Rand, _ int) action {
	a := replaceSettings{Absent: chance(r, 3)}
	for a.Setting.name == "" || a.Setting.name == noCompaction.name {
		a.Setting, a.ValidateOnly = anySetting(r)
	}
	return a
}

func (a replaceSettings) run(s *side) answer {
	name, _ := s.topic(target{Absent: a.Absent})
	return s.change(&kmsg.AlterConfigsRequest{ValidateOnly: a.ValidateOnly, Resources: []kmsg.AlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name, Configs: []kmsg.AlterConfigsRequestResourceConfig{
			{Name: a.Setting.name, Value: &a.Setting.value}, {Name: noCompaction.name, Value: &noCompaction.value}}}}})
}

// describeSettings reads the given settings, or all.
type describeSettings struct {
	Names            []string
	Synonyms, Absent bool
}

func anyDescribeSettings(r *rand.Rand, _ int) action {
	return describeSettings{sometimes(r, 50, []string{oneOf(r, effectiveSettings...).name, "no.such.setting"}),
		chance(r, 40), chance(r, 3)}
}

func (d describeSettings) run(s *side) answer {
	name, _ := s.topic(target{Absent: d.Absent})
	return s.ask(&kmsg.DescribeConfigsRequest{IncludeSynonyms: d.Synonyms,
		Resources: []kmsg.DescribeConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name, ConfigNames: d.Names}}})
}
