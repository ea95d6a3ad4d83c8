package kafka

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
)

// DescribeProducers: v0
//
//   - Returns the idempotent producers that the leader of each range knows, up to maxProducers per response: first
//     those with an open transaction, then the most recent. Producers expire by age, so a stopped one stays listed for
//     a while.
//   - The coordinator epoch is the number of the producer's last transaction that has ended in the range, or -1.
//   - The timestamp is the greatest that the range had seen when the producer's last batch arrived.
//   - As in Fetch, a node that is not the leader returns NOT_LEADER_OR_FOLLOWER.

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
			rg, err := rangeNamed(state, rt.Topic, index)
			if err != nil {
				err = unlessUnready(unready, err)
			}
			err = cmp.Or(c.authorizeTopic(rt.Topic), err)
			var found []cluster.Producer
			if err == nil && !seen[rg.ID] {
				seen[rg.ID] = true
				if _, err = c.node.EndOffset(rg.ID, vtop.AnyEpoch); err == nil { // called only for its leader checks
					found, err = c.node.Producers(rg.ID, left)
				}
			}
			if err != nil {
				rp.ErrorCode, rp.ErrorMessage = c.readCode(err), text(err)
			}
			left -= len(found)
			rp.ActiveProducers = activeProducers(found)
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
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
