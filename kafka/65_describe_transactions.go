package kafka

import (
	"errors"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
)

// DescribeTransactions: v0
//
//   - Only the coordinator of an id describes it, after it has checked with the metadata quorum once per request.
//   - The state is Empty, Ongoing, CompleteCommit or CompleteAbort. Only an open transaction has a start time.
//   - Topics that the client may not describe are omitted. Groups appear as their ranges of __consumer_offsets.
//   - An id that is listed more than once is answered once.

var errNoSuchTransaction = refuse(kerr.TransactionalIDNotFound, "transactional id not found")

func runDescribeTransactions(c *call, req *kmsg.DescribeTransactionsRequest, resp *kmsg.DescribeTransactionsResponse) {
	find, size := c.transactionFinder(), 0
	for _, id := range distinct(req.TransactionalIDs) {
		st := kmsg.NewDescribeTransactionsResponseTransactionState()
		st.TransactionalID = id
		state, t, err := find(id)
		if st.ErrorCode = c.transactionCode(err); err == nil {
			st.State, st.TimeoutMillis, st.StartTimestamp = t.KafkaState(), t.TimeoutMS, -1
			st.ProducerID, st.ProducerEpoch = t.Producer.ID, t.Producer.Epoch
		}
		if err == nil && t.Open != nil {
			st.StartTimestamp, st.Topics = t.Open.At, transactionTopics(c.frame, state, t.Open)
		}
		for _, topic := range st.Topics {
			size += len(topic.Topic) + 4*len(topic.Partitions)
		}
		resp.TransactionStates = append(resp.TransactionStates, st)
	}
	c.reserve(size * encodingCost)
}

// transactionFinder returns a function that finds the ids of one request in an up-to-date state.
func (c *call) transactionFinder() func(id string) (*fsm.State, *fsm.Transaction, error) {
	var read func() (*fsm.State, error)
	return func(id string) (*fsm.State, *fsm.Transaction, error) {
		if err := c.frame.authorize(acl.TransactionalID, id); err != nil {
			return nil, nil, err
		}
		coordinator, err := c.transactionsFor(id)
		if errors.Is(err, errNoTransactions) {
			err = errNoSuchTransaction
		} else if err == nil {
			err = coordinator.Serves(fsm.TransactionSlot(id))
		}
		if err != nil {
			return nil, nil, err
		}
		if read == nil {
			read = sync.OnceValues(func() (*fsm.State, error) { return coordinator.Read(c) })
		}
		state, err := read()
		if err != nil {
			return nil, nil, err
		}
		if t, ok := state.Transaction(id); ok {
			return state, t, nil
		}
		return nil, nil, errNoSuchTransaction
	}
}

func transactionTopics(f *frame, state *fsm.State,
	open *fsm.OpenTransaction) (out []kmsg.DescribeTransactionsResponseTransactionStateTopic) {
	add := func(r vtop.Range) {
		t, visible := state.ReadableTopic(r.Topic)
		if !visible { // deleted, but kept for its last backup
			return
		}
		if len(out) == 0 || out[len(out)-1].Topic != t.Name {
			if !f.may(acl.Describe, acl.Topic, t.Name) {
				return
			}
			out = append(out, kmsg.DescribeTransactionsResponseTransactionStateTopic{Topic: t.Name})
		}
		last := &out[len(out)-1]
		last.Partitions = append(last.Partitions, r.Index)
	}
	for _, r := range open.Ranges {
		add(r)
	}
	for slot := range fsm.Slot(fsm.GroupSlots) {
		if open.HasSlot(slot) {
			add(vtop.Range{Topic: fsm.OffsetsTopic.ID, Index: int32(slot)})
		}
	}
	return out
}
