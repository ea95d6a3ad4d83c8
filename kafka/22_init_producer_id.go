package kafka

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
)

// InitProducerId: v0-5
//
//   - Only idempotent producers are supported. Each request gets epoch 0 and an id that this cluster has never used.
//     As in Kafka, this includes a producer that sends its previous id and epoch (v3). So two processes that share an
//     old id never get the same new one.
//   - A transactional id gets TRANSACTIONAL_ID_AUTHORIZATION_FAILED, which no client retries.
//   - If the cluster cannot allocate an id now, the client gets COORDINATOR_NOT_AVAILABLE and retries.

func runInitProducerID(c *call, req *kmsg.InitProducerIDRequest, resp *kmsg.InitProducerIDResponse) {
	resp.ProducerID, resp.ProducerEpoch = -1, -1
	id, err := c.producerID(req.TransactionalID)
	if err == nil {
		resp.ProducerID, resp.ProducerEpoch = id, 0
		return
	}
	if _, final := errors.AsType[*answerError](err); !final {
		c.server.log.Warn("cannot allocate a producer id", "error", err)
		err = refuse(kerr.CoordinatorNotAvailable, err.Error())
	}
	resp.ErrorCode, _ = c.adminAnswer(err)
}

func (c *call) producerID(transactionalID *string) (int64, error) {
	if transactionalID != nil {
		return 0, c.refuseTransaction(*transactionalID)
	}
	if err := c.frame.authorizeCluster(); err != nil {
		return 0, err
	}
	ctx, cancel := c.within(0)
	defer cancel()
	return c.node.ProducerID(ctx)
}

// refuseTransaction returns the error for a transactional id. The code is the same whether the client lacks the
// permission or vtop lacks transactions, so the log says which.
func (c *call) refuseTransaction(id string) error {
	if err := c.frame.authorize(acl.TransactionalID, id); err != nil && !errors.Is(err, vtop.ErrNotReady) {
		return err
	}
	c.server.log.Info("refusing a transactional producer", "transactional_id", id, "reason", errTransactional)
	return errTransactional
}
