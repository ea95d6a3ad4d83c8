package kafka

import "github.com/twmb/franz-go/pkg/kmsg"

// AddOffsetsToTxn: v0-4
//
//   - As in Kafka, it adds the group's range of __consumer_offsets, so it covers all groups of that slot. The group
//     need not exist.

func runAddOffsetsToTxn(c *call, req *kmsg.AddOffsetsToTxnRequest, resp *kmsg.AddOffsetsToTxnResponse) {
	resp.ErrorCode = c.transactionCode(c.addOffsets(req))
}

func (c *call) addOffsets(req *kmsg.AddOffsetsToTxnRequest) error {
	w := writerOf(req.TransactionalID, req.ProducerID, req.ProducerEpoch, false)
	if err := c.authorizeOffsets(w.ID, req.Group); err != nil {
		return err
	}
	coordinator, err := c.coordinatorOfProducer(w.ID)
	if err != nil {
		return err
	}
	return coordinator.AddGroup(c, w, req.Group, c.frame.conn.opened)
}
