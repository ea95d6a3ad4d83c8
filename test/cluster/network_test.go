//go:build cluster

package cluster

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// A2, C4: the holder is cut off from the other nodes, while clients still reach it. Within its lease time,
// it stops acknowledging and acting as leader. It never contradicts records that the other nodes acknowledge, and
// follows again after the cut. The test runs with and without the holder being the Raft leader.
func TestNetwork_HolderCutOffStopsWithinItsLease(t *testing.T) {
	for _, leader := range []bool{false, true} {
		t.Run(fmt.Sprintf("Raft leader %v", leader), func(t *testing.T) {
			net := harness.NewNetwork(t, 3)
			c, holder := startWithPatientNode(t, net, leader, "--raft-heartbeat", "500ms", "--lease-time", "5s")
			createTopic(t, c, "ledger", 1, 3)
			ledger := harness.StartLedger(t, c.Bootstrap(), "ledger", harness.LedgerOptions{Ranges: 1, InFlight: 16})
			ledger.WaitMore(200, 30*time.Second)
			before := c.LeadAt("ledger", 0, holder)
			raw := harness.DialRaw(t, holder.Kafka)
			if code := mustProduce(t, raw, 1, harness.NotInLedger); code != 0 {
				t.Fatalf("acks 1 before the cut: code %d", code)
			}
			cut := time.Now()
			net.Isolate(holder.Index)
			waitNotHolder(t, c.Nodes[(holder.Index+1)%3], holder, before.Epoch)
			t.Logf("served elsewhere %s after the cut", time.Since(cut).Round(time.Millisecond))
			untilRefused(t, holder, cut)
			ledger.WaitMore(200, 60*time.Second)
			net.Rejoin(holder.Index)
			c.WaitInSync("ledger", 90*time.Second)
			ledger.WaitMore(200, 60*time.Second)
			c.VerifyLedger("ledger", ledger.Stop(60*time.Second))
		})
	}
}

// startWithPatientNode starts three nodes. One of them keeps answering its clients when it is cut off, so that a test
// can check those answers. leads says whether it is the Raft leader.
func startWithPatientNode(t *testing.T, net *harness.Network, leads bool, flags ...string) (*harness.Cluster,
	*harness.Node) {
	c := harness.New(t, harness.Options{Nodes: 3,
		Flags: slices.Concat([]string{"--allow-plaintext", "--kafka-allow-anonymous"}, flags, steady),
		Host:  net.Host, Wrap: net.Wrap})
	patient := c.Nodes[0]
	patient.Extra = []string{"--node-timeout", "10m"}
	for _, n := range c.Nodes {
		n.Start()
	}
	c.WaitReady()
	c.Eventually(time.Minute, "the Raft leader", func() error {
		leader := c.RaftLeader()
		if (leader == patient) == leads {
			return nil
		}
		leader.Stop(time.Minute)
		leader.Start()
		c.WaitReady()
		return fmt.Errorf("it was %s", leader.Name)
	})
	return c, patient
}

// isolateWithClients cuts several nodes off from the others, which only see silence. The group takes the others for
// dead, so it keeps answering its clients, and a test can check those answers.
func isolateWithClients(net *harness.Network, c *harness.Cluster, group ...*harness.Node) (rejoin func()) {
	across := func(changes ...func(from, to int)) {
		for _, change := range changes {
			for _, in := range group {
				for _, out := range c.Nodes {
					if !slices.Contains(group, out) {
						change(in.Index, out.Index)
					}
				}
			}
		}
	}
	across(net.Cut, net.Refuse)
	return func() { across(net.HealRefusal, net.Heal) }
}

// untilRefused queries only the holder until it refuses both writes and ListOffsets, and checks that it keeps
// refusing them.
func untilRefused(t *testing.T, holder *harness.Node, cut time.Time) {
	t.Helper()
	raw := harness.DialRaw(t, holder.Kafka)
	harness.Eventually(t, 30*time.Second, "a refusal from the holder that is cut off", func() error {
		if code := mustProduce(t, raw, 1, harness.NotInLedger); code == 0 {
			return fmt.Errorf("acks=1 is still acknowledged")
		}
		if code := latest(t, raw); code == 0 {
			return fmt.Errorf("the end offset is still answered")
		}
		return nil
	})
	t.Logf("the holder refuses since %s after the cut", time.Since(cut).Round(time.Millisecond))
	for end := time.Now().Add(3 * time.Second); time.Now().Before(end); {
		if code := mustProduce(t, raw, 1, harness.NotInLedger); code == 0 {
			t.Fatal("a holder that had stopped acknowledges again while it is cut off")
		}
		if code := latest(t, raw); code == 0 {
			t.Fatal("the isolated holder answers ListOffsets again after it had stopped")
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// latest queries the end offset of ledger/0 and returns the error code.
func latest(t *testing.T, raw *harness.Raw) int16 {
	t.Helper()
	_, code := endOffset(t, raw)
	return code
}

// endOffset queries one node for the end offset of ledger/0, without a leader epoch. end is valid only if code is 0.
func endOffset(t *testing.T, raw *harness.Raw) (end int64, code int16) {
	t.Helper()
	if err := raw.Send(endRequest()); err != nil {
		t.Fatal(err)
	}
	return receiveEnd(t, raw)
}

func endRequest() *kmsg.ListOffsetsRequest {
	req := kmsg.NewPtrListOffsetsRequest()
	req.SetVersion(5)
	req.ReplicaID = -1
	part := kmsg.NewListOffsetsRequestTopicPartition()
	part.CurrentLeaderEpoch, part.Timestamp = -1, -1
	topic := kmsg.NewListOffsetsRequestTopic()
	topic.Topic, topic.Partitions = "ledger", []kmsg.ListOffsetsRequestTopicPartition{part}
	req.Topics = append(req.Topics, topic)
	return req
}

// receiveEnd reads the answer to endRequest.
func receiveEnd(t *testing.T, raw *harness.Raw) (end int64, code int16) {
	t.Helper()
	resp, err := raw.Receive(2 * time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	r := resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
	if err := kerr.ErrorForCode(r.ErrorCode); err != nil && !kerr.IsRetriable(err) {
		t.Fatalf("ListOffsets returns %v, which clients don't retry", err)
	}
	return r.Offset, r.ErrorCode
}

// I7: a holder is cut off from the other nodes but not from its clients, and its successor has acknowledged more
// records. Until its lease expires, the holder serves the records that it knows to be committed. It must not claim
// that the log ends there, or that a producer's sequence has a gap.
func TestNetwork_HolderCutOffReportsNoEndOffset(t *testing.T) {
	net := harness.NewNetwork(t, 3)
	c, holder := startWithPatientNode(t, net, false, "--lease-time", "40s")
	createTopic(t, c, "ledger", 1, 3)
	ledger := harness.StartLedger(t, c.Bootstrap(), "ledger", harness.LedgerOptions{Ranges: 1, InFlight: 16})
	ledger.WaitMore(200, 30*time.Second)
	acks := ledger.Stop(60 * time.Second)
	before := c.LeadAt("ledger", 0, holder)
	raw := harness.DialRaw(t, holder.Kafka)
	if code := produceInSequence(t, raw, 0); code != 0 {
		t.Fatalf("the holder refuses the first batch of a producer with code %d", code)
	}
	net.Isolate(holder.Index)
	other := c.Nodes[(holder.Index+1)%3]
	waitNotHolder(t, other, holder, before.Epoch)
	lease, err := other.LeaseDetail("ledger", 0)
	if err != nil {
		t.Fatal(err)
	}
	last := lease.LogEnd
	next := harness.DialRaw(t, c.Node(lease.Holder).Kafka)
	for range 10 {
		if code := mustProduce(t, next, -1, harness.NotInLedger); code != 0 {
			t.Fatalf("the new holder refuses a record with code %d", code)
		}
		last++
	}
	if code := fetchCode(t, raw, 0); code != 0 {
		t.Fatalf("the holder refuses committed records with code %d: its lease time is over, and the test shows nothing",
			code)
	}
	if err := kerr.ErrorForCode(fetchCode(t, raw, last)); !kerr.IsRetriable(err) {
		t.Errorf("the holder that is cut off answers for offset %d, which was acknowledged, with %v", last, err)
	}
	if code := latest(t, raw); code == 0 {
		t.Error("the isolated holder returns an end offset below acknowledged records")
	}
	if code := produceInSequence(t, next, 1); code != 0 {
		t.Fatalf("the new holder refuses the second batch of a producer with code %d", code)
	}
	if code := produceInSequence(t, raw, 2); code != kerr.NotLeaderForPartition.Code {
		t.Errorf("the holder that is cut off refuses the third batch of a producer with code %d: the client may write it "+
			"twice", code)
	}
	net.Rejoin(holder.Index)
	c.WaitInSync("ledger", 90*time.Second)
	c.VerifyLedger("ledger", acks)
}

// produceInSequence sends one record of an idempotent producer to ledger/0 and returns the error code.
func produceInSequence(t *testing.T, raw *harness.Raw, sequence int32) int16 {
	t.Helper()
	req := harness.ProduceRequest("ledger", 0, -1, harness.NotInLedger)
	req.Topics[0].Partitions[0].Records = batch.Build(batch.Spec{
		Records:  []batch.Record{{Timestamp: time.Now().UnixMilli(), Value: harness.Payload(harness.NotInLedger, 64)}},
		Producer: &batch.Producer{ID: 1 << 40, Sequence: sequence},
	})
	resp, err := raw.Ask(req, 2*time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	code, _, err := harness.Produced(resp)
	if err != nil {
		t.Fatal(err)
	}
	return code
}

// fetchCode fetches from an offset of ledger/0, without a leader epoch, and returns the error code.
func fetchCode(t *testing.T, raw *harness.Raw, at int64) int16 {
	t.Helper()
	req := kmsg.NewPtrFetchRequest()
	req.SetVersion(11)
	req.ReplicaID, req.MaxBytes, req.SessionEpoch = -1, 1<<20, -1
	part := kmsg.NewFetchRequestTopicPartition()
	part.FetchOffset, part.PartitionMaxBytes, part.CurrentLeaderEpoch = at, 1<<20, -1
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic, topic.Partitions = "ledger", []kmsg.FetchRequestTopicPartition{part}
	req.Topics = append(req.Topics, topic)
	resp, err := raw.Ask(req, 30*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	return resp.(*kmsg.FetchResponse).Topics[0].Partitions[0].ErrorCode
}

// Only the gossip port of a node is blocked, for one protocol or both. Status reports exactly that node and port, and
// clears afterwards. A node that is down is not reported as blocked.
func TestNetwork_BlockedGossipPortIsReported(t *testing.T) {
	net := harness.NewNetwork(t, 3)
	c := harness.Start(t, harness.Options{Nodes: 3,
		Flags: append([]string{"--allow-plaintext", "--kafka-allow-anonymous"}, steady...),
		Host:  net.Host, Wrap: net.Wrap})
	victim, other := c.Nodes[1], c.Nodes[0]
	blocked := func(want ...string) func() error {
		return func() error {
			s, err := other.Status()
			if err != nil {
				return err
			}
			for _, p := range s.Problems {
				if p.Kind != "gossip_blocked" {
					continue
				}
				if len(want) == 0 || p.Subject != victim.Name {
					return fmt.Errorf("problem %+v", p)
				}
				for _, word := range want {
					if !strings.Contains(p.Message, word) {
						return fmt.Errorf("problem %+v does not say %q", p, word)
					}
				}
				return nil
			}
			if len(want) > 0 {
				return fmt.Errorf("health %s, problems %+v", s.Health, s.Problems)
			}
			return nil
		}
	}
	// One state after another, so that each has to be noticed only once.
	for _, f := range []struct {
		change func(from int, to string)
		want   string
	}{{net.CutUDPPort, "over UDP:"}, {net.CutPort, "over UDP and TCP:"}, {net.HealUDPPort, "over TCP:"}} {
		f.change(0, victim.Gossip)
		f.change(2, victim.Gossip)
		c.Eventually(2*time.Minute, "port blocked "+f.want, blocked(victim.Gossip, f.want, "n1, n3"))
	}
	net.HealPort(0, victim.Gossip)
	net.HealPort(2, victim.Gossip)
	c.Eventually(time.Minute, "port open again", blocked())
	victim.Kill()
	for end := time.Now().Add(15 * time.Second); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
		if err := blocked()(); err != nil {
			t.Fatalf("the node is down, and its gossip port is called blocked: %v", err)
		}
	}
}

// The Raft leader's own connections work, but nobody can connect to it. Raft does not detect this, but the leader
// gets no heartbeats and considers all other nodes dead.
func TestNetwork_RaftLeaderThatNobodyReachesIsReplaced(t *testing.T) {
	net := harness.NewNetwork(t, 3)
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: []string{"--allow-plaintext", "--kafka-allow-anonymous"},
		Host: net.Host, Wrap: net.Wrap})
	createTopic(t, c, "ledger", 1, 3)
	ledger := harness.StartLedger(t, c.Bootstrap(), "ledger", harness.LedgerOptions{Ranges: 1, InFlight: 16})
	ledger.WaitMore(200, 30*time.Second)
	leader := c.RaftLeader()
	others := []*harness.Node{c.Nodes[(leader.Index+1)%3], c.Nodes[(leader.Index+2)%3]}
	for _, n := range others {
		net.CutPort(n.Index, leader.Peer)
	}
	c.Eventually(30*time.Second, "the leader warns", func() error {
		if !strings.Contains(leader.Log(), "most Raft voters send no heartbeats") {
			return errors.New("it has not noticed yet")
		}
		return nil
	})
	resp, err := harness.DialRaw(t, leader.Kafka).Ask(&kmsg.MetadataRequest{Version: 9}, time.Minute)
	if err != nil || len(resp.(*kmsg.MetadataResponse).Brokers) != 3 {
		t.Errorf("its Metadata must keep all brokers, or clients forget them: %+v, error %v", resp, err)
	}
	statusNames(t, others[0], "another Raft leader, and a serving range", func(s *adminapi.Status) error {
		if s.RaftLeader == "" || s.RaftLeader == leader.Name || s.Counts.RangesServing != 1 {
			return fmt.Errorf("the Raft leader is %q: %s", s.RaftLeader, s.Summary)
		}
		return nil
	})
	ledger.WaitMore(200, 60*time.Second)
	for _, n := range others {
		net.HealPort(n.Index, leader.Peer)
	}
	c.WaitInSync("ledger", 90*time.Second)
	c.VerifyLedger("ledger", ledger.Stop(60*time.Second))
}

// TCP repeats lost packets ever more slowly, up to every two minutes. If a node kept its connections through a silence,
// the ranges that it leads after its return would wait for them.
func TestNetwork_SilenceEndsThePeerConnections(t *testing.T) {
	net := harness.NewNetwork(t, 3)
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: []string{"--allow-plaintext", "--kafka-allow-anonymous"},
		Host: net.Host, Wrap: net.Wrap})
	createTopic(t, c, "ledger", 1, 3)
	ledger := harness.StartLedger(t, c.Bootstrap(), "ledger", harness.LedgerOptions{Ranges: 1, InFlight: 16,
		PerSecond: 5})
	ledger.WaitMore(5, time.Minute)
	holder, lease := c.Holder("ledger", 0)
	net.Silence(holder.Index)
	c.Eventually(time.Minute, "a repeated packet", func() error {
		if repeating(t, c, holder) == 0 {
			return errors.New("all connections are quiet")
		}
		return nil
	})
	waitNotHolder(t, c.Nodes[(holder.Index+1)%3], holder, lease.Epoch)
	c.Eventually(time.Minute, "the end of the old connections", func() error {
		for _, n := range c.Nodes {
			if count := repeating(t, c, n); count > 0 {
				return fmt.Errorf("%s still repeats packets on %d connections", n.Name, count)
			}
		}
		return nil
	})
	net.Unsilence(holder.Index)
	c.WaitInSync("ledger", time.Minute)
	c.LeadAt("ledger", 0, holder)
	ledger.WaitMore(5, time.Minute)
	c.VerifyLedger("ledger", ledger.Stop(time.Minute))
}

// repeating counts the established connections from a node to its peers on which TCP is repeating a packet.
func repeating(t *testing.T, c *harness.Cluster, n *harness.Node) (count int) {
	table, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/tcp", n.PID()))
	if err != nil {
		t.Fatal(err)
	}
	const remote, state, repeats, established = 2, 3, 6, "01"
	for line := range strings.Lines(string(table)) {
		row := strings.Fields(line)
		toPeer := slices.ContainsFunc(c.Nodes, func(peer *harness.Node) bool {
			return strings.HasSuffix(row[remote], fmt.Sprintf(":%04X", netip.MustParseAddrPort(peer.Peer).Port()))
		})
		if toPeer && row[state] == established && strings.Trim(row[repeats], "0") != "" {
			count++
		}
	}
	return count
}
