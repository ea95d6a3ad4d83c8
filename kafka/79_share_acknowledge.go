package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/share"
	"github.com/vtop-log/vtop/internal/service/queues"
)

// ShareAcknowledge: v1-2
//
//   - The response is sent after the result is in the metadata, so an accepted record never returns. After
//     REQUEST_TIMED_OUT or NOT_LEADER_OR_FOLLOWER, it may.
//   - The acknowledgements of one range are applied together or not at all. A record that the member does not hold gets
//     INVALID_RECORD_STATE.
//   - A gap releases its record. Kafka finishes it, but vtop never locks an offset without a record.
//   - v2 can renew locks (KIP-1222).
//   - A request with share.HandBackTag and no topics belongs to no session. The deliveries of the records that are
//     still held when the sessions of its connection end then don't count.

func runShareAcknowledge(call *call, req *kmsg.ShareAcknowledgeRequest, resp *kmsg.ShareAcknowledgeResponse) {
	c := &shareCall{call: call}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			for _, a := range p.AcknowledgementBatches {
				c.addAck(vtop.Range{Topic: t.TopicID, Index: p.Partition}, a.FirstOffset, a.LastOffset, a.AcknowledgeTypes)
			}
		}
	}
	err := c.admit(req.GroupID, req.MemberID)
	if err == nil && handsBack(req) {
		c.server.shares.HandBack(&c.frame.conn.shares)
		return
	} else if err == nil {
		c.request, err = c.server.shares.Enter(&c.frame.conn.shares,
			queues.Step{Group: c.group, Member: *req.MemberID, Epoch: req.ShareSessionEpoch})
	}
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = c.shareAnswer(inSession, c.group, c.refuseRanges(err, len(c.acks) > 0))
		if resp.ErrorCode != 0 {
			return
		}
	} else if c.acknowledge(req.IsRenewAck); req.ShareSessionEpoch == queues.Closes {
		c.request.Close()
	}
	resp.AcquisitionLockTimeoutMillis = c.lockMillis()
	for _, t := range req.Topics {
		rt := kmsg.ShareAcknowledgeResponseTopic{TopicID: t.TopicID}
		for _, p := range t.Partitions {
			r, rp := vtop.Range{Topic: t.TopicID, Index: p.Partition}, kmsg.ShareAcknowledgeResponseTopicPartition{}
			if at, ok := c.ackAt[r]; ok {
				rp.ErrorCode, rp.ErrorMessage = c.ackAnswer(c.acks[at].Err)
			}
			hint := c.hint(r, rp.ErrorCode)
			rp.Partition, rp.CurrentLeader.LeaderID, rp.CurrentLeader.LeaderEpoch = p.Partition, hint.leader, hint.epoch
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	for _, b := range c.leaders {
		resp.NodeEndpoints = append(resp.NodeEndpoints,
			kmsg.ShareAcknowledgeResponseNodeEndpoint{NodeID: b.id, Host: b.host, Port: b.port, Rack: b.rack})
	}
}

func handsBack(req *kmsg.ShareAcknowledgeRequest) (tagged bool) {
	req.UnknownTags.Each(func(tag uint32, _ []byte) { tagged = tagged || tag == share.HandBackTag })
	return tagged && len(req.Topics) == 0
}
