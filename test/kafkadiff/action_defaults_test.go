//go:build cluster

package kafkadiff

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/internal/service/defaults"
	"github.com/vtop-log/vtop/topicconfig"
)

var defaultsKinds = []kind{
	{kmsg.IncrementalAlterConfigs, 0, 1, 12, anyAlterDefault},
	{kmsg.AlterConfigs, 0, 2, 1, anyReplaceDefaults},
	{kmsg.DescribeConfigs, 1, 4, 3, anyDescribeBroker},
	{kmsg.CreateTopics, 2, 7, 1, func(*rand.Rand, int) action { return tryTopic{} }},
	{kmsg.IncrementalAlterConfigs, 0, 1, 3, anyAlterSetting},
	{kmsg.DescribeConfigs, 1, 4, 4, anyDescribeSettings},
	{kmsg.Produce, 3, 13, 10, anyProduce},
}

// generateDefaults returns a script that changes the cluster defaults. It has no restart, because it runs alone.
func generateDefaults(r *rand.Rand) script {
	out := script{{action: anyCreateTopic(r, 1), version: 7}}
	for range 25 {
		out = append(out, anyRequest(r, 1, defaultsKinds, nil))
	}
	return append(out, step{action: consume{}, version: -1})
}

// runsAlone reports whether a script would change the answers of others.
func (sc script) runsAlone() bool {
	return slices.ContainsFunc(sc, func(st step) bool {
		return st.name() == "alterDefault" || st.name() == "replaceDefaults"
	})
}

// anyDefault is anySetting under the name that brokers have for it.
func anyDefault(r *rand.Rand) (set setting, validateOnly bool) {
	if chance(r, 5) {
		return setting{oneOf(r, "log.retention.hours", "num.partitions", "retention.ms", "no.such.setting"), "5"}, true
	}
	for !defaults.InKafka(set.name) {
		set, validateOnly = anySetting(r)
	}
	return setting{defaults.BrokerName(set.name), set.value}, validateOnly
}

// alterDefault changes one cluster default.
type alterDefault struct {
	Op           kmsg.IncrementalAlterConfigOp
	Setting      setting
	ValidateOnly bool
}

func anyAlterDefault(r *rand.Rand, _ int) action {
	a := alterDefault{Op: sometimes(r, 25, kmsg.IncrementalAlterConfigOpDelete, kmsg.IncrementalAlterConfigOpDelete,
		kmsg.IncrementalAlterConfigOpAppend, kmsg.IncrementalAlterConfigOpSubtract)}
	a.Setting, a.ValidateOnly = anyDefault(r)
	return a
}

func (a alterDefault) run(s *side) answer {
	req := alterRequest("", a.Setting.operation(a.Op))
	req.ValidateOnly, req.Resources[0].ResourceType = a.ValidateOnly, kmsg.ConfigResourceTypeBroker
	return s.change(req)
}

// replaceDefaults sets the given defaults, and resets the others.
type replaceDefaults struct{ Settings []setting }

func anyReplaceDefaults(r *rand.Rand, _ int) action {
	set := oneOf(r, effectiveSettings...)
	return replaceDefaults{[]setting{{defaults.BrokerName(set.name), set.value}}}
}

func (a replaceDefaults) run(s *side) answer {
	resource := kmsg.AlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeBroker}
	for _, set := range append([]setting{{topicconfig.MinInsyncReplicas, "1"}}, a.Settings...) { // Kafka requires it
		resource.Configs = append(resource.Configs, kmsg.AlterConfigsRequestResourceConfig{Name: set.name, Value: &set.value})
	}
	return s.change(&kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{resource}})
}

// resetDefaults leaves the defaults with which the servers have started.
func (p pair) resetDefaults() error {
	req := &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeBroker}}}
	kafka, vtop := (&side{server: p.kafka}).do(step{action: replaceDefaults{}}), (&side{server: p.vtop}).ask(req)
	if !kafka.succeeded() || kafka[failedPath] != "" || !vtop.succeeded() {
		return fmt.Errorf("reset the cluster defaults: Kafka %v, vtop %v", kafka, vtop)
	}
	return nil
}

// describeBroker reads the settings of a broker, or with the empty name the cluster defaults.
type describeBroker struct {
	Name     string
	Synonyms bool
}

func anyDescribeBroker(r *rand.Rand, _ int) action {
	return describeBroker{oneOf(r, "", "1"), chance(r, 50)}
}

// equalNodeSettings are read-only, and have the same value in both servers.
var equalNodeSettings = []string{"group.min.session.timeout.ms", "group.max.session.timeout.ms",
	"group.consumer.session.timeout.ms", "group.consumer.heartbeat.interval.ms", "group.consumer.migration.policy",
	"offset.metadata.max.bytes", "connections.max.idle.ms", "delete.topic.enable", "log.retention.hours",
	"log.roll.hours", "transactional.id.expiration.ms"}

func (d describeBroker) run(s *side) answer {
	var names []string
	if d.Name != "" {
		names = slices.Clone(equalNodeSettings)
		for _, key := range topicconfig.Keys() {
			names = append(names, defaults.BrokerName(key.Name))
		}
	}
	return s.ask(&kmsg.DescribeConfigsRequest{IncludeSynonyms: d.Synonyms,
		Resources: []kmsg.DescribeConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: d.Name, ConfigNames: names}}})
}

// tryTopic asks for the settings that a new topic would get.
type tryTopic struct{}

func (tryTopic) run(s *side) answer {
	a := s.ask(&kmsg.CreateTopicsRequest{ValidateOnly: true, TimeoutMillis: 120_000,
		Topics: []kmsg.CreateTopicsRequestTopic{{Topic: s.name(otherTopic), NumPartitions: 1, ReplicationFactor: 1}}})
	delete(a, "Topics["+otherTopic+"].TopicID") // it names no topic
	return a
}
