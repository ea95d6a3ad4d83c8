package kafka

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/fsm"
)

// EndTxn: v0-5
//
//   - The response is sent after the decision and the transaction's offsets are in the metadata. The records become
//     readable shortly afterwards. The next transaction may start immediately.
//   - v5 raises the epoch, and returns the producer id and epoch to continue with (KIP-890).
//   - A repeat of the last ending gets the same answer in any version, also after the producer id has changed.
//   - Without an open transaction, an abort in v5 succeeds. Everything else gets INVALID_TXN_STATE.
//   - After a timeout, a commit gets PRODUCER_FENCED, and an abort succeeds.
//   - After vtopd recover, the commit of a replaced producer may repeat one that was decided. It gets PRODUCER_FENCED,
//     because librdkafka reads INVALID_PRODUCER_ID_MAPPING as "not committed".
//   - Before v5, a delayed request looks like the ending of the next transaction. So if the transaction has used a
//     newer connection, or the connection is from an earlier time of this node as the coordinator, the server
//     closes the connection without a response. A client that is still waiting repeats the request on a new one.

func runEndTxn(c *call, r kmsg.Request) (kmsg.Response, error) {
	req := r.(*kmsg.EndTxnRequest)
	next, err := c.endTransaction(req)
	if errors.Is(err, cluster.ErrLateEnding) {
		return nil, err
	}
	resp := req.ResponseKind().(*kmsg.EndTxnResponse)
	resp.ProducerID, resp.ProducerEpoch = -1, -1
	if resp.ErrorCode = c.transactionCode(err); err == nil {
		resp.ProducerID, resp.ProducerEpoch = next.ID, next.Epoch
	}
	return resp, nil
}

func (c *call) endTransaction(req *kmsg.EndTxnRequest) (fsm.Producer, error) {
	w := writerOf(req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Version >= 5)
	if err := c.frame.authorize(acl.TransactionalID, w.ID); err != nil {
		return fsm.Producer{}, err
	}
	coordinator, err := c.coordinatorOfProducer(w.ID)
	if err != nil {
		return fsm.Producer{}, err
	}
	next, err := coordinator.End(c, w, req.Commit, c.frame.conn.opened)
	state := c.node.State()
	if _, known := state.Transaction(w.ID); known && req.Commit && errors.Is(err, refusal(fsm.CodeUnknownProducer)) &&
		vtop.Generation(state.Cluster().Generation).Number() > 1 {
		err = refuse(kerr.ProducerFenced, err.Error())
	}
	return next, err
}
