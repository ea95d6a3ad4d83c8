package kafka

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/fsm"
)

// DescribeProducers: v0
//
//   - Returns the idempotent producers that the local replica of each range knows, up to maxProducers per response:
//     first those with an open transaction, then the most recent. Producers expire by age, so a stopped one stays
//     listed for a while. __consumer_offsets has no producers.
//   - The coordinator epoch is the number of the producer's last transaction that has ended in the range, or -1.
//   - The timestamp is the greatest that the range had seen when the producer's last batch arrived.
//   - As in Kafka, followers answer too: `kafka-transactions find-hanging --broker-id` fails otherwise. A node
//     without a replica returns NOT_LEADER_OR_FOLLOWER.

// maxProducers limits the producers in one response.
const maxProducers = 10_000

func runDescribeProducers(c *call, req *kmsg.DescribeProducersRequest, resp *kmsg.DescribeProducersResponse) {
	state, unready := c.server.metadata()
	left := maxProducers
	seen := map[vtop.Range]bool{}
	for i := range req.Topics {
		rt := kmsg.NewDescribeProducersResponseTopic()
		rt.Topic = req.Topics[i].Topic
		for _, index := range req.Topics[i].Partitions {
			rp := kmsg.NewDescribeProducersResponseTopicPartition()
			rp.Partition = index
			r, err := c.findRange(state, unready, rt.Topic, index)
			var found []cluster.Producer
			if err == nil && !seen[r] {
				seen[r] = true
				if err = unready; err == nil {
					found, err = localProducers(c.node, state, r, left)
				}
			}
			if err != nil {
				rp.ErrorCode, rp.ErrorMessage = c.readCode(err), c.server.text(err)
			}
			left -= len(found)
			rp.ActiveProducers = activeProducers(found)
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
}

func localProducers(node Node, state *fsm.State, r vtop.Range, limit int) ([]cluster.Producer, error) {
	if !showsReplica(state, r, node.Self()) {
		return nil, fmt.Errorf("%w: this node has no replica of range %s", vtop.ErrNotLeader, r)
	}
	found, err := node.Producers(r, limit)
	if errors.Is(err, vtop.ErrUnknownRange) {
		return nil, nil // a range of __consumer_offsets, or a new replica that has no files yet
	}
	return found, err
}

// showsReplica reports whether Metadata may list a node among the replicas of a range.
func showsReplica(state *fsm.State, r vtop.Range, node vtop.NodeName) (shown bool) {
	if isOffsetsRange(r) {
		return true // any node can be a Raft voter in another node's answer, and these ranges have no producers
	}
	if rg, ok := state.Range(r); ok {
		_, shown = rg.On(node)
	}
	return shown
}

func activeProducers(found []cluster.Producer) []kmsg.DescribeProducersResponseTopicPartitionActiveProducer {
	out := make([]kmsg.DescribeProducersResponseTopicPartitionActiveProducer, 0, len(found))
	for _, p := range found {
		ap := kmsg.NewDescribeProducersResponseTopicPartitionActiveProducer()
		ap.ProducerID, ap.ProducerEpoch, ap.LastSequence, ap.LastTimestamp = p.ID, int32(p.Epoch), p.LastSequence, p.Clock
		ap.CoordinatorEpoch, ap.CurrentTxnStartOffset = -1, -1
		if p.Marked {
			ap.CoordinatorEpoch = p.MarkerNumber
		}
		if p.Open {
			ap.CurrentTxnStartOffset = int64(p.First)
		}
		out = append(out, ap)
	}
	return out
}
