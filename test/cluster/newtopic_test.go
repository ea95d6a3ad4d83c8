//go:build cluster

package cluster

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// topicClient sends single requests about topics to one node.
type topicClient struct {
	t    *testing.T
	node *harness.Node
	raw  *harness.Raw
}

func topicClients(t *testing.T, c *harness.Cluster) (out []topicClient) {
	for _, n := range c.Nodes {
		out = append(out, topicClient{t, n, harness.DialRaw(t, n.Kafka)})
	}
	return out
}

func askFor[Resp kmsg.Response](c topicClient, req kmsg.Request) Resp {
	c.t.Helper()
	resp, err := c.raw.Ask(req, time.Minute)
	if err != nil {
		c.t.Fatal(err)
	}
	return resp.(Resp)
}

func (c topicClient) succeeds(code int16) {
	c.t.Helper()
	if code != 0 {
		c.t.Fatal(kerr.ErrorForCode(code))
	}
}

func (c topicClient) create(name string) [16]byte {
	rt := askFor[*kmsg.CreateTopicsResponse](c, &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 30_000,
		Topics: []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: 1, ReplicationFactor: 3}}}).Topics[0]
	c.succeeds(rt.ErrorCode)
	return rt.TopicID
}

func (c topicClient) grow(name string, to int32) int16 {
	return askFor[*kmsg.CreatePartitionsResponse](c, &kmsg.CreatePartitionsRequest{Version: 3, TimeoutMillis: 30_000,
		Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: name, Count: to}}}).Topics[0].ErrorCode
}

func (c topicClient) remove(name string) int16 {
	return askFor[*kmsg.DeleteTopicsResponse](c, &kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: 30_000,
		TopicNames: []string{name}}).Topics[0].ErrorCode
}

func (c topicClient) metadata(topics ...kmsg.MetadataRequestTopic) []kmsg.MetadataResponseTopic {
	return askFor[*kmsg.MetadataResponse](c, &kmsg.MetadataRequest{Version: 12, Topics: topics}).Topics
}

func (c topicClient) named(name string) kmsg.MetadataResponseTopic {
	return c.metadata(kmsg.MetadataRequestTopic{Topic: &name})[0]
}

func (c topicClient) listed(name string) int16 {
	if slices.ContainsFunc(c.metadata(), func(t kmsg.MetadataResponseTopic) bool { return *t.Topic == name }) {
		return 0
	}
	return kerr.UnknownTopicOrPartition.Code
}

// topicUses are requests that name a topic. Each returns its error code.
var topicUses = map[string]func(c topicClient, name string, id [16]byte) int16{
	"Metadata": func(c topicClient, name string, _ [16]byte) int16 { return c.named(name).ErrorCode },
	"Metadata by id": func(c topicClient, _ string, id [16]byte) int16 {
		return c.metadata(kmsg.MetadataRequestTopic{TopicID: id})[0].ErrorCode
	},
	"Produce": func(c topicClient, name string, _ [16]byte) int16 {
		code, _, _ := harness.Produced(askFor[kmsg.Response](c, harness.ProduceRequest(name, 0, -1, 1)))
		return code
	},
	"Fetch": func(c topicClient, name string, _ [16]byte) int16 {
		req := kmsg.NewPtrFetchRequest()
		req.Version, req.Topics = 11, []kmsg.FetchRequestTopic{{Topic: name,
			Partitions: []kmsg.FetchRequestTopicPartition{kmsg.NewFetchRequestTopicPartition()}}}
		return askFor[*kmsg.FetchResponse](c, req).Topics[0].Partitions[0].ErrorCode
	},
	"ListOffsets": func(c topicClient, name string, _ [16]byte) int16 {
		return askFor[*kmsg.ListOffsetsResponse](c, &kmsg.ListOffsetsRequest{Version: 7, ReplicaID: -1,
			Topics: []kmsg.ListOffsetsRequestTopic{{Topic: name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{
				{Timestamp: -1, CurrentLeaderEpoch: -1}}}}}).Topics[0].Partitions[0].ErrorCode
	},
	"DescribeConfigs": func(c topicClient, name string, _ [16]byte) int16 {
		return askFor[*kmsg.DescribeConfigsResponse](c, &kmsg.DescribeConfigsRequest{Version: 4,
			Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic,
				ResourceName: name}}}).Resources[0].ErrorCode
	},
	"DescribeTopicPartitions": func(c topicClient, name string, _ [16]byte) int16 {
		return askFor[*kmsg.DescribeTopicPartitionsResponse](c, &kmsg.DescribeTopicPartitionsRequest{
			Topics: []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: name}}}).Topics[0].ErrorCode
	},
	"OffsetCommit": func(c topicClient, name string, _ [16]byte) int16 {
		return askFor[*kmsg.OffsetCommitResponse](c, &kmsg.OffsetCommitRequest{Version: 8, Group: "g", Generation: -1,
			Topics: []kmsg.OffsetCommitRequestTopic{{Topic: name, Partitions: []kmsg.OffsetCommitRequestTopicPartition{
				{LeaderEpoch: -1}}}}}).Topics[0].Partitions[0].ErrorCode
	},
	"CreatePartitions": func(c topicClient, name string, _ [16]byte) int16 { return c.grow(name, 2) },
	"DeleteTopics":     func(c topicClient, name string, _ [16]byte) int16 { return c.remove(name) },
	"the admin API": func(c topicClient, name string, _ [16]byte) int16 {
		_, err := adminapi.GetTopic.Call(c.t.Context(), adminapi.NewClient(c.node.Admin, nil),
			adminapi.TopicRequest{Topic: name})
		if e, ok := errors.AsType[*adminapi.Error](err); ok && e.Code == adminapi.CodeNotFound {
			return kerr.UnknownTopicOrPartition.Code
		}
		return 0
	},
}

func isUnknown(code int16) bool {
	return code == kerr.UnknownTopicOrPartition.Code || code == kerr.UnknownTopicID.Code
}

// Every node knows a change of a topic as soon as another one has answered it.
func TestNewTopic_KnownOnEveryNode(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: steady})
	clients, count := topicClients(t, c), 0
	// try runs a case for each ordered pair of nodes, twice.
	try := func(what string, isStale func(changer, reader topicClient, name string) bool) {
		const tries = 12
		stale := 0
		for i := range tries {
			if count++; isStale(clients[i%3], clients[(i+1+i/3%2)%3], fmt.Sprint("t", count)) {
				stale++
			}
		}
		if stale > 0 {
			t.Errorf("%s: %d of %d answers are outdated", what, stale, tries)
		}
	}
	for _, use := range slices.Sorted(maps.Keys(topicUses)) {
		try(use, func(a, b topicClient, name string) bool { return isUnknown(topicUses[use](b, name, a.create(name))) })
	}
	try("all topics", func(a, b topicClient, name string) bool {
		a.create(name)
		return b.listed(name) != 0
	})
	try("new ranges", func(a, b topicClient, name string) bool {
		a.create(name)
		a.succeeds(a.grow(name, 2))
		return len(b.named(name).Partitions) != 2
	})
	try("deleted", func(a, b topicClient, name string) bool {
		a.create(name)
		a.succeeds(a.remove(name))
		return b.listed(name) == 0
	})
	try("created again", func(a, b topicClient, name string) bool {
		a.create(name)
		a.succeeds(a.remove(name))
		return a.create(name) != b.named(name).TopicID
	})
	try("created by the admin API", func(a, b topicClient, name string) bool {
		_, err := adminapi.CreateTopic.Call(t.Context(), adminapi.NewClient(a.node.Admin, nil),
			adminapi.CreateTopicRequest{Name: name, Ranges: 1})
		return err != nil || b.listed(name) != 0
	})
}

// A node that has missed the creation does not call the topic unknown, and does not hold up the creation.
func TestNewTopic_NodeThatWasPaused(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: steady})
	clients := topicClients(t, c)
	for i, use := range slices.Sorted(maps.Keys(topicUses)) {
		leader := slices.Index(c.Nodes, c.RaftLeader())
		late, name := clients[(leader+1)%3], fmt.Sprint("t", i)
		late.node.Pause()
		id := clients[leader].create(name)
		late.node.Resume()
		if isUnknown(topicUses[use](late, name, id)) {
			t.Errorf("%s: the topic is unknown", use)
		}
	}
}

// Clients ask for a missing topic in a loop. That writes nothing to the Raft log.
func TestNewTopic_MissingTopicCostsNoRaftEntry(t *testing.T) {
	const requests = 21
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: steady})
	clients := topicClients(t, c)
	// Raft's own entries show only in the index of the next command.
	logEnd := func(topic string) int {
		clients[0].create(topic)
		index, err := c.Nodes[0].Metric("vtop_metadata_applied_index")
		if err != nil {
			t.Fatal(err)
		}
		return int(index)
	}
	for i, use := range slices.Sorted(maps.Keys(topicUses)) {
		before, began := logEnd(fmt.Sprint("before", i)), time.Now()
		for j := range requests {
			code := topicUses[use](clients[j%3], "missing", [16]byte{1})
			if !isUnknown(code) && code != kerr.NotCoordinator.Code {
				t.Errorf("%s: %v", use, kerr.ErrorForCode(code))
			}
		}
		took := time.Since(began)
		entries := logEnd(fmt.Sprint("after", i)) - before
		if t.Logf("%s: %d Raft entries, %s", use, entries, took); entries >= requests {
			t.Errorf("%s: %d Raft entries for %d requests", use, entries, requests)
		}
	}
}

// A node can be silent without being considered down: a non-voter considers no node down. Only one change waits for it.
func TestNewTopic_SilentNodeDelaysOneChange(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: steady})
	clients, leader := topicClients(t, c), slices.Index(c.Nodes, c.RaftLeader())
	changer, silent := clients[leader], clients[(leader+1)%3]
	logged := func(what string) int {
		return strings.Count(changer.node.Log(), what+" a change of topics: node="+silent.node.Name)
	}
	silent.node.Pause()
	for i := range 5 {
		changer.create(fmt.Sprint("during", i))
	}
	silent.node.Resume()
	if waits := logged("has not confirmed"); waits != 1 {
		t.Fatalf("%d changes have waited for the silent node, want 1", waits)
	}
	c.Eventually(time.Minute, "the late confirmation", func() error {
		if logged("is no longer late for") == 0 {
			return errors.New("it is not in the log")
		}
		return nil
	})
	for i := range 10 {
		name := fmt.Sprint("after", i)
		if changer.create(name); silent.listed(name) != 0 {
			t.Errorf("the node does not list %s", name)
		}
	}
}

// Programs know the code not_found from releases, also while the cluster has no Raft leader.
func TestNewTopic_NotFoundWithoutRaftLeader(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: steady})
	left := c.Nodes[(slices.Index(c.Nodes, c.RaftLeader())+1)%3]
	for _, n := range c.Nodes {
		if n != left {
			n.Kill()
		}
	}
	_, err := adminapi.GetTopic.Call(t.Context(), adminapi.NewClient(left.Admin, nil),
		adminapi.TopicRequest{Topic: "missing"})
	e, ok := errors.AsType[*adminapi.Error](err)
	if !ok || e.Code != adminapi.CodeNotFound || !strings.Contains(e.Hint, "Raft leader") {
		t.Errorf("got %#v, want not_found with a hint about the Raft leader", err)
	}
}
