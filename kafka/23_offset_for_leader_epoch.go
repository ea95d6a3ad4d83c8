package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
)

// OffsetForLeaderEpoch: v2-4
//
//   - Clients ask where an epoch ended, to detect log truncation. The response has the largest epoch, up to the
//     requested one, that has records or is serving, and its end offset.
//   - If no such epoch exists, the response has the requested epoch and the log start, as in Kafka. The client then
//     keeps its position.
//   - The client's current leader epoch is checked first (FENCED_LEADER_EPOCH or UNKNOWN_LEADER_EPOCH).
//   - A requested epoch above the leader's own also gets UNKNOWN_LEADER_EPOCH. The client has read from a newer
//     leader and must ask that one.

func runOffsetForLeaderEpoch(c *call, req *kmsg.OffsetForLeaderEpochRequest, resp *kmsg.OffsetForLeaderEpochResponse) {
	state, unready := c.server.metadata()
	for i := range req.Topics {
		t := &req.Topics[i]
		rt := kmsg.NewOffsetForLeaderEpochResponseTopic()
		rt.Topic = t.Topic
		for j := range t.Partitions {
			p := &t.Partitions[j]
			rp := kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
			rp.Partition, rp.LeaderEpoch, rp.EndOffset = p.Partition, -1, -1
			var end vtop.EpochOffset
			r, err := c.findRange(state, unready, t.Topic, p.Partition)
			if err == nil {
				end, err = c.node.EpochEnd(r, vtop.Epoch(p.CurrentLeaderEpoch), vtop.Epoch(p.LeaderEpoch))
			}
			if err != nil {
				rp.ErrorCode = c.readCode(err)
			} else {
				c.frame.note(false)
				rp.LeaderEpoch, rp.EndOffset = int32(end.Epoch), int64(end.Offset)
			}
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
}
