package kafka

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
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
	if req.TransactionalID != nil {
		c.server.log.Info("refusing a transactional producer", "transactional_id", *req.TransactionalID, "reason",
			errTransactional)
		resp.ErrorCode = kerr.TransactionalIDAuthorizationFailed.Code
		return
	}
	ctx, cancel := c.within(0)
	defer cancel()
	id, err := c.node.ProducerID(ctx)
	if err != nil {
		c.server.log.Warn("cannot allocate a producer id", "error", err)
		resp.ErrorCode = kerr.CoordinatorNotAvailable.Code
		c.server.metrics.failed(kmsg.InitProducerID, resp.ErrorCode)
		return
	}
	resp.ProducerID, resp.ProducerEpoch = id, 0
}
