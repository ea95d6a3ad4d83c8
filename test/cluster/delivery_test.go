//go:build cluster

package cluster

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/release"
	"github.com/vtop-log/vtop/test/internal/reporters"
)

// A leader whose lease has expired refuses the first batches of producers that are new to its range. It gets a lease
// again while their later batches are in flight. It must not store those first: librdkafka would report the earlier
// batches as delivered too, and the Java client would repeat them until they time out.
func TestDelivery_FirstBatchesWithoutALease(t *testing.T) {
	for _, client := range reporters.Clients {
		t.Run(string(client), func(t *testing.T) {
			host := reporters.Start(t, client)
			sendFirstBatchesWithoutALease(t, harness.Start(t, harness.Options{Nodes: 3, Flags: steady}), host)
		})
	}
}

// The same holds in a cluster whose upgrade was not finalized.
func TestDelivery_FirstBatchesAtFeatureLevel1(t *testing.T) {
	host := reporters.Start(t, reporters.Librdkafka)
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: steady, Bin: release.Rolling()[0].Binaries(t)})
	for _, n := range c.Nodes {
		if code := n.Stop(time.Minute); code != 0 {
			t.Fatalf("%s ended with %d", n.Name, code)
		}
		n.Bin = ""
		n.Start()
		n.WaitReady()
	}
	sendFirstBatchesWithoutALease(t, c, host)
	if s, err := c.Status(); err != nil || s.FeatureLevel != 1 {
		t.Errorf("status %+v, %v: want feature level 1", s, err)
	}
}

func sendFirstBatchesWithoutALease(t *testing.T, c *harness.Cluster, host *reporters.Host) {
	const afterLease = 10500 * time.Millisecond
	createTopic(t, c, "t", 2, 3)
	c.LeadAt("t", 0, c.Nodes[0])
	c.LeadAt("t", 1, c.Nodes[0])
	// A record to t/1 gives each producer its id, a connection, and the leader of t/0.
	producers := make([]*reporters.Producer, 12)
	for i := range producers {
		producers[i] = host.Open(c.Bootstrap()[:1])
		producers[i].Send("t", 1)
	}
	flushProducers(t, producers...)
	for _, n := range c.Nodes[1:] {
		n.Pause()
	}
	time.Sleep(afterLease)
	for _, p := range producers {
		p.SendBatches("t", 0, 4)
	}
	for _, n := range c.Nodes[1:] {
		n.Resume()
	}
	flushProducers(t, producers...)
	checkAllDelivered(t, c, "t", host.Histories()...)
}

// A leader whose metadata is late cannot verify a transaction's first batch, but can verify the second. The committed
// transaction must have both.
func TestDelivery_TransactionOnADelayedNode(t *testing.T) {
	host := reporters.Start(t, reporters.Librdkafka)
	c := harness.New(t, harness.Options{Nodes: 3, Flags: steady})
	var proxies []*peerProxy
	for _, n := range c.Nodes {
		proxies = append(proxies, newPeerProxy(t, n))
		n.Start()
	}
	c.WaitReady()
	p, err := host.OpenTransactional(c.Bootstrap(), "transfer")
	if err != nil {
		t.Fatal(err)
	}
	prompt, delayed := c.RaftLeader(), bystanderOf(t, c, "transfer")
	createTopic(t, c, "t", 2, 3)
	c.LeadAt("t", 0, prompt)
	c.LeadAt("t", 1, delayed)
	c.WaitInSync("t", time.Minute)
	if err := p.Begin(); err != nil {
		t.Fatal(err)
	}
	p.Send("t", 0)
	flushProducers(t, p)
	// AddPartitionsToTxn waits 0.5 s for the delayed node, which then tries for 1 s to verify each batch. So the second
	// batch is sent before the first is refused, and the delay ends before the second is refused.
	proxies[delayed.Index].hold(2 * time.Second)
	p.Send("t", 1)
	time.Sleep(1200 * time.Millisecond)
	p.Send("t", 1)
	if err := p.Commit(); err != nil {
		t.Fatal(err)
	}
	checkAllDelivered(t, c, "t", p.History())
}

// bystanderOf returns a node that is neither the Raft leader nor the coordinator of a transactional id.
func bystanderOf(t *testing.T, c *harness.Cluster, id string) *harness.Node {
	t.Helper()
	found := admin(t, c).FindTxnCoordinators(t.Context(), id)[id]
	if found.Err != nil {
		t.Fatal(found.Err)
	}
	leader, coordinator := c.RaftLeader(), fmt.Sprintf("%s:%d", found.Host, found.Port)
	return c.Nodes[slices.IndexFunc(c.Nodes, func(n *harness.Node) bool { return n != leader && n.Kafka != coordinator })]
}

// A producer continues in a range that no longer has any of its records, although its next sequence is not 0.
func TestDelivery_ProducersContinueAfterDeletion(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: append([]string{"--auto-create-topics=false"}, steady...)})
	for _, client := range reporters.Clients {
		t.Run(string(client)+" after the topic is created again", func(t *testing.T) {
			topic, adm := string(client)+"-again", admin(t, c)
			continueAfter(t, c, client, topic, func() error {
				if resp, err := adm.DeleteTopic(t.Context(), topic); err != nil || resp.Err != nil {
					return errors.Join(err, resp.Err)
				}
				createAgain(t.Context(), t, adm, topic, 1)
				return nil
			})
		})
		t.Run(string(client)+" after DeleteRecords", func(t *testing.T) {
			topic := string(client) + "-emptied"
			continueAfter(t, c, client, topic, func() error {
				var all kadm.Offsets
				all.AddOffset(topic, 0, -1, -1)
				resp, err := admin(t, c).DeleteRecords(t.Context(), all)
				return errors.Join(err, resp.Error())
			})
		})
	}
}

// continueAfter sends records before and after deleteAll. The log must then have exactly the later ones.
func continueAfter(t *testing.T, c *harness.Cluster, client reporters.Client, topic string, deleteAll func() error) {
	const batches = 4
	p := reporters.Start(t, client).Open(c.Bootstrap())
	createTopic(t, c, topic, 1, 3)
	p.SendBatches(topic, 0, batches)
	flushProducers(t, p)
	checkAllDelivered(t, c, topic, p.History())
	if err := deleteAll(); err != nil {
		t.Fatal(err)
	}
	c.WaitInSync(topic, time.Minute)
	deleted := time.Now()
	for range 2 {
		p.SendBatches(topic, 0, batches)
		flushProducers(t, p)
	}
	after := p.History()
	after.Records = after.Records[batches:]
	t.Logf("the first record after the deletion took %s", after.Records[0].Reported.Sub(deleted).Round(time.Millisecond))
	checkAllDelivered(t, c, topic, after)
}

func flushProducers(t *testing.T, producers ...*reporters.Producer) {
	t.Helper()
	for _, p := range producers {
		if err := p.Flush(); err != nil {
			t.Fatal(err)
		}
	}
}

// checkAllDelivered checks that every record was reported as delivered, and that the topic matches the reports.
func checkAllDelivered(t *testing.T, c *harness.Cluster, topic string, histories ...reporters.History) {
	t.Helper()
	log, err := reporters.ReadLog(c.Bootstrap(), topic, c.WaitCaughtUp(topic, time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	counts := reporters.Counts{}.Add(histories...)
	t.Logf("%s; topic %s has %d records", counts, topic, len(log))
	if counts.Delivered != counts.Sent {
		t.Errorf("only %d of %d records were reported as delivered", counts.Delivered, counts.Sent)
	}
	if err := reporters.Check(topic, log, histories); err != nil {
		t.Error(err)
	}
}
