package kafka

import (
	"errors"
	"fmt"

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/fsm"
	levels "github.com/vtop-log/vtop/internal/base/feature"
)

// What the requests to a transaction coordinator share.

// errNoTransactions: the cluster's feature level is too low.
var errNoTransactions = errors.New("transactions are not enabled")

// transactions returns this node's transaction coordinator. errNoTransactions is fatal for a producer, so it comes only
// from a state that has caught up.
func (c *call) transactions() (*cluster.TransactionCoordinator, error) {
	if err := c.node.Ready(); err != nil {
		return nil, err
	}
	if !levels.Enabled(levels.Transactions, c.node.State().Cluster().Level) {
		if err := c.frame.catchUpOnce(); err != nil {
			return nil, fmt.Errorf("%w: %v", group.ErrNotAvailable, err)
		}
	}
	if err := levels.Require(levels.Transactions, c.node.State().Cluster().Level, "a transactional id"); err != nil {
		return nil, fmt.Errorf("%w: %w", errNoTransactions, err)
	}
	return c.node.Transactions()
}

// transactionsFor is like transactions, but also checks the form of an id.
func (c *call) transactionsFor(id string) (*cluster.TransactionCoordinator, error) {
	coordinator, err := c.transactions()
	if err == nil && (id == "" || len(id) > fsm.MaxTransactionalID) {
		return nil, refusef(kerr.InvalidRequest, "the transactional id has %d bytes: must be 1 to %d", len(id),
			fsm.MaxTransactionalID)
	}
	return coordinator, err
}

// coordinatorOfProducer is transactionsFor for the requests of the id's producer. It notes the id for `vtopctl txn`.
func (c *call) coordinatorOfProducer(id string) (*cluster.TransactionCoordinator, error) {
	c.frame.conn.traffic.SetTransactionalID(id)
	return c.transactionsFor(id)
}

// firstContact changes errNoTransactions for the requests with which a producer starts. Some clients retry them on all
// other codes without end. The code is the same for a missing permission, so the log gives the reason.
func firstContact(log hclog.Logger, id string, err error) error {
	if !errors.Is(err, errNoTransactions) {
		return err
	}
	log.Info("refusing a transactional producer", "transactional_id", id, "reason", err)
	return refuse(kerr.TransactionalIDAuthorizationFailed, err.Error())
}

// authorizeOffsets authorizes a transaction to commit offsets of a group.
func (c *call) authorizeOffsets(id, group string) error {
	if err := c.frame.authorize(acl.TransactionalID, id); err != nil {
		return err
	}
	return c.frame.authorize(acl.Group, group)
}

// transactionTable maps the errors of transactions to Kafka's codes. The first matching row wins, and groupTable has
// the rest. The first three codes are fatal for a producer: they come only from an applied entry.
var transactionTable = errorTable{
	{refusal(fsm.CodeProducerFenced), kerr.ProducerFenced},
	{refusal(fsm.CodeUnknownProducer), kerr.InvalidProducerIDMapping},
	{refusal(fsm.CodeTransactionState), kerr.InvalidTxnState},

	{cluster.ErrLeaderBehind, kerr.ConcurrentTransactions},
	{refusal(fsm.CodeConflict), kerr.ConcurrentTransactions},
	{group.ErrNoRoom, kerr.CoordinatorNotAvailable}, // the producer did nothing wrong
	{group.ErrGroupFull, kerr.CoordinatorNotAvailable},
	{refusal(fsm.CodeLimit), kerr.PolicyViolation},
	{errInternalTopic, kerr.InvalidTopicException},
	{errNoTransactions, kerr.UnsupportedVersion},
}

// transactionCode is like groupCode, for the requests of a transactional producer.
func (c *call) transactionCode(err error) int16 {
	if err == nil {
		return c.groupCode(nil)
	}
	c.frame.noteOverload(err)
	return c.groupCode(refuse(knownCode(c.server.transactionError(err), c.frame.api.key, c.frame.version), ""))
}

func (s *Server) transactionError(err error) *kerr.Error {
	if code := transactionTable.find(err); code != nil {
		return code
	}
	return s.groupError(err)
}

// knownCode replaces a code with the one that clients expect in a version of a request.
func knownCode(code *kerr.Error, key kmsg.Key, version int16) *kerr.Error {
	offsets := key == kmsg.TxnOffsetCommit
	switch {
	case code == kerr.ProducerFenced && (offsets || version < 2 || key == kmsg.InitProducerID && version < 4):
		return kerr.InvalidProducerEpoch
	case code == kerr.InvalidTxnState && offsets && version >= 4:
		return kerr.TransactionAbortable
	case code == kerr.StaleMemberEpoch && version < 6:
		return kerr.IllegalGeneration
	case code == kerr.CoordinatorLoadInProgress && offsets && version < 2:
		return kerr.CoordinatorNotAvailable
	}
	return code
}

func writerOf(id string, producerID int64, epoch int16, implicit bool) fsm.Writer {
	return fsm.Writer{ID: id, Producer: fsm.Producer{ID: producerID, Epoch: epoch}, Implicit: implicit}
}
