//go:build cluster

package upgrade

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/release"
)

// With a Raft leader of release 0.5, an upgraded node knows new topics, and a missing one costs no Raft entry.
func TestMixed_AMissingTopicCostsNoRaftEntry(t *testing.T) {
	const requests = 50
	c := harness.Start(t, harness.Options{Nodes: 3, Bin: release.LastWithout(feature.SlowDisks).Binaries(t)})
	leader := c.RaftLeader()
	n := c.Nodes[(slices.Index(c.Nodes, leader)+1)%len(c.Nodes)]
	n.Stop(patience)
	n.Bin = ""
	n.Start()
	n.WaitReady()
	old, upgraded := harness.DialRaw(t, leader.Kafka), harness.DialRaw(t, n.Kafka)
	ask := func(raw *harness.Raw, req kmsg.Request) kmsg.Response {
		resp, err := raw.Ask(req, patience)
		if err != nil {
			t.Fatal(err)
		}
		return resp
	}
	want := func(topic string, want error) {
		resp := ask(upgraded, &kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}})
		if err := kerr.ErrorForCode(resp.(*kmsg.MetadataResponse).Topics[0].ErrorCode); !errors.Is(err, want) {
			t.Errorf("topic %s: got %v, want %v", topic, err, want)
		}
	}
	// Raft's own entries show only in the index of the next command.
	create := func(topic string) (index float64) {
		ask(old, &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 30_000,
			Topics: []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: 1, ReplicationFactor: 3}}})
		want(topic, nil)
		index, err := n.Metric("vtop_metadata_applied_index")
		if err != nil {
			t.Fatal(err)
		}
		return index
	}
	var before float64
	for i := range 10 {
		before = create(fmt.Sprint("new", i))
	}
	for range requests {
		want("missing", kerr.UnknownTopicOrPartition)
	}
	if entries := create("last") - before; entries >= requests {
		t.Errorf("%v Raft entries for %d requests", entries, requests)
	}
}
