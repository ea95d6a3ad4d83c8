//go:build cluster

package cluster

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/test/harness"
)

// awaitInSync waits until a node lists that many in-sync replicas for every range of the topics, or of all topics.
func (s shell) awaitInSync(n *harness.Node, want int, topics ...kmsg.MetadataRequestTopic) {
	raw := harness.DialRaw(s.t, n.Kafka)
	differs := func(p kmsg.MetadataResponseTopicPartition) bool { return len(p.ISR) != want }
	s.c.Eventually(dailyLimit, "the in-sync replicas", func() error {
		resp, err := raw.Ask(&kmsg.MetadataRequest{Version: 9, Topics: topics}, dailyLimit)
		s.ok(err)
		for _, t := range resp.(*kmsg.MetadataResponse).Topics {
			if slices.ContainsFunc(t.Partitions, differs) {
				return fmt.Errorf("%s: %+v", *t.Topic, t.Partitions)
			}
		}
		return nil
	})
}

// kafka-topics --at-min-isr-partitions agrees with node safe-to-stop, unless a topic has set a lower minimum. The
// status names such topics.
func (s shell) minimumInSync() {
	s.topic("x-plain", 1)
	s.topic("x-one", 1, "--config", "min.insync.replicas=1")
	s.do("echo a | vtopctl topic produce x-plain; vtopctl topic consume x-plain --group shown -n 1")
	first, last := s.c.Nodes[0], s.c.Nodes[2]
	atMinimum := s.tool("TopicCommand") +
		`--describe --at-min-isr-partitions | awk '$2 ~ /^(x-|__)/ { print $2 }' | sort -u | xargs`
	s.awaitInSync(first, 3)
	s.prints(atMinimum, "\n")
	s.do("vtopctl node safe-to-stop n2")
	s.expect(0, s.tool("ConfigCommand")+"--topic x-one --describe", ` min.insync.replicas=1 `, "")

	last.Stop(dailyLimit)
	s.awaitInSync(first, 2)
	s.prints(atMinimum, "__consumer_offsets x-plain\n")
	s.expect(0, s.tool("ConfigCommand")+"--topic x-one --describe", ` min.insync.replicas=1 `, "")
	s.expect(0, "vtopctl status", `min.insync.replicas of x-one has no effect`, "")
	s.do("! vtopctl node safe-to-stop n2")
	s.do("vtopctl topic copy x-one copy-of-one; vtopctl topic describe copy-of-one | grep 'config min.insync.replicas=1'")
	last.Start()
	s.awaitInSync(first, 3)
	s.do("vtopctl node safe-to-stop n2")
}

// A node that returns is listed as in sync only once it has the records that it has missed.
func (s shell) catchingUp() {
	const batches = 500
	s.topic("missed", 1)
	first, last := s.c.Nodes[0], s.c.Nodes[2]
	last.Stop(dailyLimit)
	s.store("missed", batch.Build(batch.Spec{Records: []batch.Record{{Value: make([]byte, 1_000_000)}}}), batches)
	last.Start()
	s.awaitInSync(first, 3, kmsg.MetadataRequestTopic{Topic: new("missed")})
	if replica, err := s.c.ReplicaOn("missed", 0, last); err != nil || replica.DurableEnd != batches {
		s.t.Errorf("listed as in sync with %d of %d records: %v", replica.DurableEnd, batches, err)
	}
}
