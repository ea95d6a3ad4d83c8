package kafka

import (
	"slices"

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
//   - A requested epoch above the leader's own gets the epoch and offset -1, as in Kafka, if this node still led the
//     range after the request arrived (Node.Confirm). Otherwise it gets UNKNOWN_LEADER_EPOCH: the client may have read
//     from a newer leader, and must ask that one.
//   - As for ListOffsets, the request waits up to Config.LeaderWait for a range that is about to get a leader. Clients
//     send it directly after a move, and franz-go pauses for a second after an error.

func runOffsetForLeaderEpoch(c *call, req *kmsg.OffsetForLeaderEpochRequest, resp *kmsg.OffsetForLeaderEpochResponse) {
	var listed []namedRange
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			listed = append(listed, namedRange{t.Topic, p.Partition})
		}
	}
	state, unready := c.awaitLeading(slices.Values(listed))
	confirmed := c.confirmNewerEpochs(req)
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
			current := c.frame.conn.trueEpoch(r, p.CurrentLeaderEpoch)
			if err == nil {
				end, err = c.node.EpochEnd(r, current, vtop.Epoch(p.LeaderEpoch))
			}
			if confirmed[r] && readNewerEpoch(c.node, r, current, err) {
				end, err = vtop.EpochOffset{Epoch: -1, Offset: -1}, nil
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

// confirmNewerEpochs returns the ranges that this node still leads, of those for which the client names a later epoch.
func (c *call) confirmNewerEpochs(req *kmsg.OffsetForLeaderEpochRequest) map[vtop.Range]bool {
	state, unready := c.server.metadata()
	var doubtful []vtop.Range
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			r, err := c.findRange(state, unready, t.Topic, p.Partition)
			if rg, ok := state.Range(r); err == nil && ok && vtop.Epoch(p.LeaderEpoch) > rg.LastEpoch {
				doubtful = append(doubtful, r)
			}
		}
	}
	if doubtful = distinct(doubtful); len(doubtful) == 0 {
		return nil
	}
	confirmed := make(map[vtop.Range]bool, len(doubtful))
	for i, err := range c.node.Confirm(c, doubtful) {
		confirmed[doubtful[i]] = err == nil
	}
	return confirmed
}
