package kafka

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
)

// FindCoordinator: v0-6
//
//   - Any node responds, from its applied state. The coordinator is the node that holds the lease of the group's
//     slot. If that node has just died, the request waits briefly for a successor, which saves the client a backoff.
//     After that it gets COORDINATOR_NOT_AVAILABLE.
//   - A request has one key up to v3, and several from v4.
//   - A transactional id has a slot like a group. Below the feature level of transactions, it gets
//     TRANSACTIONAL_ID_AUTHORIZATION_FAILED, which no client retries.
//   - A share group is found like any group. The key type of v6, which only Kafka's brokers use, gets INVALID_REQUEST.

const (
	coordinatorOfGroup = 0
	coordinatorOfTxn   = 1
)

// coordinatorSearch is a FindCoordinator request in progress. All its keys share the time of ctx.
type coordinatorSearch struct {
	*call
	ctx  context.Context
	kind int8
}

func runFindCoordinator(c *call, req *kmsg.FindCoordinatorRequest, resp *kmsg.FindCoordinatorResponse) {
	ctx, cancel := context.WithTimeout(c, c.server.cfg.LeaderWait)
	defer cancel()
	search := coordinatorSearch{c, ctx, req.CoordinatorType}
	if req.Version < 4 {
		found := search.find(req.CoordinatorKey)
		resp.NodeID, resp.Host, resp.Port = found.NodeID, found.Host, found.Port
		resp.ErrorCode, resp.ErrorMessage = found.ErrorCode, found.ErrorMessage
		return
	}
	for _, key := range distinct(req.CoordinatorKeys) {
		resp.Coordinators = append(resp.Coordinators, search.find(key))
	}
}

func (c coordinatorSearch) find(key string) kmsg.FindCoordinatorResponseCoordinator {
	rc := kmsg.NewFindCoordinatorResponseCoordinator()
	rc.Key, rc.NodeID, rc.Port = key, -1, -1
	at, err := c.coordinator(key)
	rc.ErrorCode, rc.ErrorMessage = c.groupCode(err), c.server.text(err)
	if err == nil {
		rc.NodeID, rc.Host, rc.Port = at.id, at.host, at.port
	}
	return rc
}

func (c coordinatorSearch) coordinator(key string) (broker, error) {
	var name vtop.NodeName
	var err error
	switch c.kind {
	case coordinatorOfGroup:
		name, err = c.groupHolder(key)
	case coordinatorOfTxn:
		name, err = c.transactionHolder(key)
	default:
		err = refusef(kerr.InvalidRequest,
			"coordinator type %d is not supported: only consumer groups (0) and transactions (1) are", c.kind)
	}
	if errors.Is(err, vtop.ErrNotReady) {
		return broker{}, refuse(kerr.CoordinatorNotAvailable, err.Error())
	} else if err != nil {
		return broker{}, err
	}
	v := c.frame.conn.view()
	if n, ok := v.state.Node(name); ok {
		if b, ok := v.broker(int32(n.Broker)); ok {
			return b, nil
		}
	}
	return broker{}, refusef(kerr.CoordinatorNotAvailable, "coordinator %q has no address for clients", name)
}

func (c coordinatorSearch) groupHolder(id string) (vtop.NodeName, error) {
	groups, err := c.coordinatorFor(id)
	if err != nil {
		return "", err
	}
	name, err := groups.Holder(c.ctx, id)
	if err == nil {
		groups.ShowOffsetsTopic(c.ctx)
	}
	return name, err
}

func (c coordinatorSearch) transactionHolder(id string) (vtop.NodeName, error) {
	if err := c.frame.authorize(acl.TransactionalID, id); err != nil {
		return "", err
	}
	coordinator, err := c.transactions()
	if err != nil {
		return "", firstContact(c.server.log, id, err)
	}
	return coordinator.Holder(c.ctx, id)
}
