package kafka

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
)

// AddPartitionsToTxn: v0-5
//
//   - All ranges are added, or none. If one is unknown or forbidden, the others get OPERATION_NOT_ATTEMPTED.
//   - The response is sent after the leaders of the ranges know of the transaction. If one of them may still be missing
//     the end of the previous transaction, the client gets CONCURRENT_TRANSACTIONS and retries.
//   - v4 and v5 are for requests between Kafka's brokers, and get INVALID_REQUEST.

var (
	errNotAttempted = refuse(kerr.OperationNotAttempted, "another range of the request was refused")
	errBrokersOnly  = refuse(kerr.InvalidRequest, "versions 4 and 5 are for brokers: use version 3")
)

func runAddPartitionsToTxn(c *call, req *kmsg.AddPartitionsToTxnRequest, resp *kmsg.AddPartitionsToTxnResponse) {
	if req.Version < 4 {
		w := writerOf(req.TransactionalID, req.ProducerID, req.ProducerEpoch, false)
		resp.Topics = c.addPartitions(w.ID, req.Topics, func(ranges []vtop.Range) error {
			coordinator, err := c.coordinatorOfProducer(w.ID)
			if err != nil {
				return err
			}
			return coordinator.AddRanges(c, w, ranges, c.frame.conn.opened)
		})
		return
	}
	for _, txn := range req.Transactions {
		var topics []kmsg.AddPartitionsToTxnRequestTopic
		for _, t := range txn.Topics {
			topics = append(topics, kmsg.AddPartitionsToTxnRequestTopic(t))
		}
		result := kmsg.AddPartitionsToTxnResponseTransaction{TransactionalID: txn.TransactionalID}
		for _, t := range c.addPartitions(txn.TransactionalID, topics, func([]vtop.Range) error { return errBrokersOnly }) {
			rt := kmsg.AddPartitionsToTxnResponseTransactionTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				rt.Partitions = append(rt.Partitions, kmsg.AddPartitionsToTxnResponseTransactionTopicPartition(p))
			}
			result.Topics = append(result.Topics, rt)
		}
		resp.Transactions = append(resp.Transactions, result)
	}
}

// addPartitions calls add if the client may write to all ranges, and returns the result of each.
func (c *call) addPartitions(id string, topics []kmsg.AddPartitionsToTxnRequestTopic,
	add func([]vtop.Range) error) (out []kmsg.AddPartitionsToTxnResponseTopic) {
	refused := c.frame.authorize(acl.TransactionalID, id)
	state, unready := c.server.metadata()
	find := func(topic string, index int32) (vtop.Range, error) {
		if refused != nil {
			return vtop.Range{}, refused
		}
		r, err := c.findRange(state, unready, topic, index)
		if r.Topic == fsm.OffsetsTopic.ID {
			return r, errInternalTopic
		}
		return r, err
	}
	var ranges []vtop.Range
	var err error
	for _, t := range topics {
		for _, index := range t.Partitions {
			r, rangeErr := find(t.Topic, index)
			if ranges = append(ranges, r); rangeErr != nil {
				err = errNotAttempted
			}
		}
	}
	if err == nil && len(ranges) > 0 {
		err = add(distinct(ranges))
	}
	for _, t := range topics {
		rt := kmsg.AddPartitionsToTxnResponseTopic{Topic: t.Topic}
		for _, index := range t.Partitions {
			_, rangeErr := find(t.Topic, index)
			rt.Partitions = append(rt.Partitions, kmsg.AddPartitionsToTxnResponseTopicPartition{Partition: index,
				ErrorCode: c.transactionCode(cmp.Or(rangeErr, err))})
		}
		out = append(out, rt)
	}
	return out
}
