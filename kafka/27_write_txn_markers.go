package kafka

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
)

// WriteTxnMarkers: v1-2
//
//   - It serves only `kafka-transactions abort`, because vtop's nodes send no markers. Any node accepts it.
//   - Unlike in Kafka, it aborts the complete transaction with its offsets, and fences the producer. An abort in one
//     range would let the rest commit.
//   - The producer must have an open transaction that includes all ranges of the marker. Otherwise nothing changes, and
//     the error is INVALID_TXN_STATE, or INVALID_PRODUCER_EPOCH if the transaction has another epoch.
//   - A commit marker gets INVALID_REQUEST. The coordinator epoch is ignored.

var (
	errCommitMarker = refuse(kerr.InvalidRequest, "only its producer can commit a transaction")
	errNothingOpen  = refuse(kerr.InvalidTxnState, "the producer has no open transaction in these ranges")
)

func runWriteTxnMarkers(c *call, req *kmsg.WriteTxnMarkersRequest, resp *kmsg.WriteTxnMarkersResponse) {
	refused := c.frame.authorizeCluster()
	if refused == nil {
		refused = c.frame.catchUpOnce()
	}
	state := c.node.State()
	open := sync.OnceValue(func() map[int64]*fsm.Transaction { return openByProducer(state) })
	for i := range req.Markers {
		m, err := &req.Markers[i], refused
		if err == nil {
			err = c.abortFor(m, state, open()[m.ProducerID])
			if err == nil {
				delete(open(), m.ProducerID) // a repeated marker proposes nothing
			}
		}
		code := int16(0)
		if err != nil {
			code = c.readCode(err) // Kafka's client retries only the codes of a read
		}
		rm := kmsg.WriteTxnMarkersResponseMarker{ProducerID: m.ProducerID}
		for _, t := range m.Topics {
			rt := kmsg.WriteTxnMarkersResponseMarkerTopic{Topic: t.Topic}
			for _, index := range t.Partitions {
				rt.Partitions = append(rt.Partitions,
					kmsg.WriteTxnMarkersResponseMarkerTopicPartition{Partition: index, ErrorCode: code})
			}
			rm.Topics = append(rm.Topics, rt)
		}
		resp.Markers = append(resp.Markers, rm)
	}
}

func openByProducer(state *fsm.State) map[int64]*fsm.Transaction {
	out := map[int64]*fsm.Transaction{}
	for t := range state.OpenTransactions() {
		out[t.Producer.ID] = t
	}
	return out
}

// abortFor aborts t if it matches the marker, and reports that to the audit trail. t may be nil.
func (c *call) abortFor(m *kmsg.WriteTxnMarkersRequestMarker, state *fsm.State, t *fsm.Transaction) error {
	resource, name := acl.Cluster, acl.ClusterName
	if t != nil {
		resource, name = acl.TransactionalID, t.ID
	}
	err := checkMarker(m, state, t)
	if err == nil {
		ctx, cancel := c.within(0)
		defer cancel()
		if err = c.node.AbortTransaction(ctx, t); errors.Is(err, refusal(fsm.CodeConflict)) {
			err = refuse(kerr.InvalidTxnState, err.Error())
		}
	}
	c.frame.changed(resource, name,
		fmt.Sprintf("abort the transaction of producer %d with epoch %d", m.ProducerID, m.ProducerEpoch), err)
	return err
}

func checkMarker(m *kmsg.WriteTxnMarkersRequestMarker, state *fsm.State, t *fsm.Transaction) error {
	var ranges []vtop.Range
	var unknown error
	for _, topic := range m.Topics {
		for _, index := range topic.Partitions {
			r, err := rangeNamed(state, topic.Topic, index)
			if unknown = cmp.Or(unknown, err); err == nil {
				ranges = append(ranges, r.ID)
			}
		}
	}
	switch {
	case m.Committed:
		return errCommitMarker
	case unknown != nil:
		return unknown
	case t == nil || len(ranges) == 0 || slices.ContainsFunc(ranges, func(r vtop.Range) bool { return !t.Open.Has(r) }):
		return errNothingOpen
	case t.Producer.Epoch != m.ProducerEpoch:
		return refusef(kerr.InvalidProducerEpoch, "the open transaction has epoch %d, not %d", t.Producer.Epoch,
			m.ProducerEpoch)
	}
	return nil
}
