package kafka

import (
	"cmp"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
)

// InitProducerId: v0-5
//
//   - Without a transactional id, each request gets epoch 0 and an id that this cluster has never used. As in Kafka,
//     this includes a producer that sends its previous id and epoch (v3). So two processes that share an old id never
//     get the same new one. If the cluster cannot allocate an id now, the client gets COORDINATOR_NOT_AVAILABLE.
//   - A new transactional id gets epoch 0. A known one gets its next epoch, which fences all earlier producers. An open
//     transaction is aborted in the same step, so the client never gets CONCURRENT_TRANSACTIONS.
//   - A transactional producer that sends its id and epoch gets PRODUCER_FENCED if another one has replaced it, but not
//     after a timeout (KIP-360).
//   - Below the feature level of transactions, a transactional id gets TRANSACTIONAL_ID_AUTHORIZATION_FAILED.

// defaultMaxTransactionTimeout allows Flink's default timeout, which Kafka's default of 15 minutes refuses.
const defaultMaxTransactionTimeout = time.Hour

func runInitProducerID(c *call, req *kmsg.InitProducerIDRequest, resp *kmsg.InitProducerIDResponse) {
	resp.ProducerID, resp.ProducerEpoch = -1, -1
	if req.TransactionalID != nil {
		p, err := c.initTransactional(*req.TransactionalID, req)
		if resp.ErrorCode = c.transactionCode(err); err == nil {
			resp.ProducerID, resp.ProducerEpoch = p.ID, p.Epoch
		}
		return
	}
	id, err := c.producerID()
	if err == nil {
		resp.ProducerID, resp.ProducerEpoch = id, 0
		return
	}
	if c.frame.noteOverload(err) {
		err = refuse(kerr.CoordinatorLoadInProgress, err.Error())
	} else if _, final := errors.AsType[*answerError](err); !final {
		c.server.log.Warn("cannot allocate a producer id", "error", err)
		err = refuse(kerr.CoordinatorNotAvailable, err.Error())
	}
	resp.ErrorCode, _ = c.adminAnswer(err)
}

func (c *call) producerID() (int64, error) {
	if err := c.frame.authorizeCluster(); err != nil {
		return 0, err
	}
	ctx, cancel := c.within(0)
	defer cancel()
	return c.node.ProducerID(ctx)
}

func (c *call) initTransactional(id string, req *kmsg.InitProducerIDRequest) (none fsm.Producer, _ error) {
	if err := c.frame.authorize(acl.TransactionalID, id); err != nil {
		return none, err
	}
	coordinator, err := c.coordinatorOfProducer(id)
	if err != nil {
		return none, firstContact(c.server.log, id, err)
	}
	had := fsm.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch}
	timeout := time.Duration(req.TransactionTimeoutMillis) * time.Millisecond
	longest := cmp.Or(c.server.cfg.MaxTransactionTimeout, defaultMaxTransactionTimeout)
	switch {
	case (had.ID == -1) != (had.Epoch == -1):
		return none, refusef(kerr.InvalidRequest, "producer id %d with epoch %d: set both or neither", had.ID, had.Epoch)
	case timeout <= 0 || timeout > longest:
		err := refusef(kerr.InvalidTransactionTimeout, "transaction.timeout.ms is %d: must be 1 to %d",
			timeout.Milliseconds(), longest.Milliseconds())
		c.server.log.Info("refusing a transactional producer", "transactional_id", id, "reason", err)
		return none, err
	case had.ID == -1:
		had = none
	}
	return coordinator.Init(c, id, had, req.TransactionTimeoutMillis)
}
