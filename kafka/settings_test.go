package kafka

import (
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/topicconfig"
)

// tool manages the settings of one resource, as a declarative tool does.
type tool struct {
	t      *testing.T
	broker kmsg.Requestor
	kind   kmsg.ConfigResourceType
	name   string
}

// clusterWith returns a cluster whose topic "t" has a replica on each node, and the given settings.
func clusterWith(t *testing.T, nodes int, own, clusterDefaults map[string]string) *fakeCluster {
	c := newFakeCluster(t, nodes, nil)
	mustSucceed(t, c.apply(&fsm.SetFeatureLevel{Level: fsm.LevelMax}))
	id := c.topic("t", 1)[0].Topic
	if len(own) > 0 {
		mustSucceed(t, c.apply(&fsm.AlterTopicConfig{Topic: id, Set: own}))
	}
	if len(clusterDefaults) > 0 {
		mustSucceed(t, c.apply(&fsm.AlterDefaults{Set: clusterDefaults}))
	}
	return c
}

func topicTool(t *testing.T, c *fakeCluster, clientID string) tool {
	return tool{t, newClient(t, c.seeds(), kgo.ClientID(clientID)).SeedBrokers()[0], kmsg.ConfigResourceTypeTopic, "t"}
}

func (l tool) ofBroker(name string) tool {
	l.kind, l.name = kmsg.ConfigResourceTypeBroker, name
	return l
}

// describe returns all values, and those whose source is not the built-in default.
func (l tool) describe() (all, set map[string]string) {
	req := &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: l.kind, ResourceName: l.name}}}
	resp, err := req.RequestWith(testContext(l.t), l.broker)
	mustSucceed(l.t, err)
	all, set = map[string]string{}, map[string]string{}
	for _, entry := range resp.Resources[0].Configs {
		if all[entry.Name] = *entry.Value; entry.Source != kmsg.ConfigSourceDefaultConfig {
			set[entry.Name] = *entry.Value
		}
	}
	return all, set
}

func (l tool) wantSet(want map[string]string) {
	l.t.Helper()
	if _, set := l.describe(); !maps.Equal(set, want) {
		l.t.Errorf("described as set: %v, want %v", set, want)
	}
}

func (l tool) replace(values map[string]string) {
	l.t.Helper()
	resource := kmsg.AlterConfigsRequestResource{ResourceType: l.kind, ResourceName: l.name}
	for name, value := range values {
		resource.Configs = append(resource.Configs, kmsg.AlterConfigsRequestResourceConfig{Name: name, Value: &value})
	}
	req := &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{resource}}
	resp, err := req.RequestWith(testContext(l.t), l.broker)
	if mustSucceed(l.t, err); resp.Resources[0].ErrorCode != 0 {
		l.t.Fatalf("AlterConfigs: %s", *resp.Resources[0].ErrorMessage)
	}
}

func (l tool) delete(name string) {
	l.t.Helper()
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: l.kind, ResourceName: l.name,
		Configs: []configOp{{Name: name, Op: kmsg.IncrementalAlterConfigOpDelete}},
	}}}
	resp, err := req.RequestWith(testContext(l.t), l.broker)
	if mustSucceed(l.t, err); resp.Resources[0].ErrorCode != 0 {
		l.t.Fatalf("IncrementalAlterConfigs: %s", *resp.Resources[0].ErrorMessage)
	}
}

func TestDescribeConfigs_MinimumIsDescribedAsSet(t *testing.T) {
	one := map[string]string{topicconfig.MinInsyncReplicas: "1"}
	for replicas := 1; replicas <= 3; replicas++ {
		c := clusterWith(t, replicas, one, nil)
		topicTool(t, c, "any").wantSet(one)
		if replicas > 1 {
			c.set(func(c *fakeCluster) { c.down["n2"] = true })
			topicTool(t, c, "any").wantSet(one)
		}
	}
}

// A topic that sets nothing still shows the majority, on which restart scripts rely.
func TestDescribeConfigs_DefaultMinimumIsDescribedAsSet(t *testing.T) {
	topic := topicTool(t, clusterWith(t, 3, nil, map[string]string{topicconfig.MinInsyncReplicas: "1"}), "any")
	for _, broker := range []string{"", "1"} {
		if _, set := topic.ofBroker(broker).describe(); set[topicconfig.MinInsyncReplicas] != "1" {
			t.Errorf("broker %q has %v, want the default that was set", broker, set)
		}
	}
	if all, _ := topic.describe(); all[topicconfig.MinInsyncReplicas] != "2" {
		t.Errorf("the topic has %s, want the majority", all[topicconfig.MinInsyncReplicas])
	}
}

func TestAlterConfigs_KeepsTheSettingsThatKafkaLacks(t *testing.T) {
	ours := map[string]string{vtop.DeletionProtection: "true", topicconfig.ValidateRecords: "false"}
	topic := topicTool(t, clusterWith(t, 1, ours, nil), "any")
	cluster := topicTool(t, clusterWith(t, 1, nil, ours), "any").ofBroker("")
	for name, l := range map[string]tool{"retention.ms": topic, "log.retention.ms": cluster} {
		want := maps.Clone(ours)
		want[name] = "5000"
		l.replace(map[string]string{name: "5000"})
		l.wantSet(want)
		l.replace(nil)
		l.wantSet(ours)

		// Case: a request that names a setting changes it. A value without any effect is reset like Kafka's settings.
		l.delete(topicconfig.ValidateRecords)
		l.replace(map[string]string{vtop.DeletionProtection: "false"})
		l.wantSet(map[string]string{vtop.DeletionProtection: "false"})
		l.replace(nil)
		l.wantSet(nil)
	}
}

func TestAlterConfigs_KeepsAnExceptionFromTheClusterDefault(t *testing.T) {
	exception := map[string]string{vtop.DeletionProtection: "false"}
	l := topicTool(t, clusterWith(t, 1, exception, map[string]string{vtop.DeletionProtection: "true"}), "any")
	l.replace(nil)
	l.wantSet(exception)
}

// Terraform's provider replaces all settings, and waits until exactly those are described as set.
func TestDescribeConfigs_TerraformSettlesOnAProtectedTopic(t *testing.T) {
	protected := map[string]string{vtop.DeletionProtection: "true"}
	c := clusterWith(t, 1, protected, nil)
	terraform := topicTool(t, c, "terraform-provider-kafka")
	terraform.wantSet(protected) // its configuration may declare the protection
	for _, declared := range []map[string]string{{"retention.ms": "5000"}, protected, nil} {
		terraform.replace(declared)
		terraform.wantSet(declared)
		if _, set := topicTool(t, c, "any").describe(); set[vtop.DeletionProtection] != "true" {
			t.Errorf("after Terraform has applied %v, other clients see %v", declared, set)
		}
	}
	topicTool(t, clusterWith(t, 1, nil, protected), "terraform-provider-kafka").wantSet(nil)
}

// Strimzi's operator deletes what is described as set but not declared, and compares the values of the rest.
func TestDescribeConfigs_StrimziFindsNothingToDelete(t *testing.T) {
	c := clusterWith(t, 1, map[string]string{vtop.DeletionProtection: "true", "retention.ms": "5000"}, nil)
	strimzi := topicTool(t, c, "strimzi-topic-operator-4b1f")
	strimzi.wantSet(map[string]string{"retention.ms": "5000"})
	if all, _ := strimzi.describe(); all[vtop.DeletionProtection] != "true" {
		t.Errorf("the protection is described as %q, want true", all[vtop.DeletionProtection])
	}
}
