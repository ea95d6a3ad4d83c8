//go:build cluster

package cluster

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
)

// A drain that no node can complete is in the status and the metrics until the operator follows the advice.
func TestStatus_NamesAStuckDrain(t *testing.T) {
	d := daily{t: t, c: harness.Start(t, harness.Options{Nodes: 3, Flags: steady})}
	d.topic("orders", 2)
	d.eventually("No problems", "status")
	_, _, _ = d.c.Nodes[0].Ctl("node", "drain", "n3") // it fails, and the node stays draining
	d.eventually(`(?s)Degraded: the drain of n3 cannot go on.*orders/0.*add\s+a\s+node.*--replicas\s+2`, "status")
	t.Log(d.want(0, "", "", "status"))
	d.want(0, `"kind": *"drain_stuck"`, "", "status -o json")
	d.metric(`vtop_operations_stuck{operation="drain"}`, 2)

	d.want(0, "", "", "topic alter orders --replicas 2")
	d.want(0, "", "", "node drain n3")
	d.eventually("No problems", "status")
}

func TestTopicSettings_OfDeclarativeTools(t *testing.T) {
	d := daily{t: t, c: harness.Start(t, harness.Options{Nodes: 3, Flags: steady})}
	d.want(0, "warning: min.insync.replicas has no effect", "",
		"topic create pair --replicas 2 --config min.insync.replicas=1 --config vtop.deletion.protection=true")
	d.eventually(`(?s)No problems.*min.insync.replicas of pair has no effect`, "status")
	client, err := kgo.NewClient(kgo.SeedBrokers(d.c.Nodes[0].Kafka))
	d.ok(err)
	defer client.Close()
	admin := kadm.NewClient(client)
	described, err := admin.DescribeTopicConfigs(d.context(), "pair")
	d.ok(err)
	for _, entry := range described[0].Configs {
		if entry.Key == "min.insync.replicas" && entry.MaybeValue() != "1" {
			t.Errorf("min.insync.replicas is described as %s, want 1", entry.MaybeValue())
		}
	}
	_, err = admin.AlterTopicConfigsState(d.context(), []kadm.AlterConfig{{Name: "retention.ms", Value: new("9000000")}},
		"pair")
	d.ok(err)
	d.eventually(`retention.ms=9000000.*vtop.deletion.protection=true`, "topic describe pair")
	d.want(3, "is protected", "", "topic delete pair --yes")
}

// Without a spare node, healing is stuck until the replication factor is lowered.
func TestStatus_NamesStuckHealing(t *testing.T) {
	flags := append(slices.Clone(steady), "--heal-after", "2s")
	d := daily{t: t, c: harness.Start(t, harness.Options{Nodes: 3, Flags: flags})}
	d.topic("orders", 2)
	d.c.Nodes[2].Kill()
	d.eventually(`the rebuild of the replicas of n3 cannot go on`, "status")
	t.Log(d.want(0, "", "", "status"))
	d.metric(`vtop_operations_stuck{operation="heal"}`, 2)
	d.want(0, "", "", "topic alter orders --replicas 2")
	d.eventually(`n3 is removed`, "node remove n3")
	d.eventually("No problems", "status")
}
