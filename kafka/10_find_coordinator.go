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

func runFindCoordinator(c *call, req *kmsg.FindCoordinatorRequest, resp *kmsg.FindCoordinatorResponse) {
	ctx, cancel := context.WithTimeout(c, c.server.cfg.LeaderWait)
	defer cancel()
	if req.Version < 4 {
		found := c.findCoordinator(ctx, req.CoordinatorType, req.CoordinatorKey)
		resp.NodeID, resp.Host, resp.Port = found.NodeID, found.Host, found.Port
		resp.ErrorCode, resp.ErrorMessage = found.ErrorCode, found.ErrorMessage
		return
	}
	asked := map[string]bool{}
	for _, key := range req.CoordinatorKeys {
		if !asked[key] {
			asked[key] = true
			resp.Coordinators = append(resp.Coordinators, c.findCoordinator(ctx, req.CoordinatorType, key))
		}
	}
}

func (c *call) findCoordinator(ctx context.Context, kind int8, key string) kmsg.FindCoordinatorResponseCoordinator {
	rc := kmsg.NewFindCoordinatorResponseCoordinator()
	rc.Key, rc.NodeID, rc.Port = key, -1, -1
	at, err := c.coordinator(ctx, kind, key)
	rc.ErrorCode, rc.ErrorMessage = c.groupCode(err), text(err)
	if err == nil {
		rc.NodeID, rc.Host, rc.Port = at.id, at.host, at.port
	}
	return rc
}

func (c *call) coordinator(ctx context.Context, kind int8, key string) (broker, error) {
	var name vtop.NodeName
	var err error
	switch kind {
	case coordinatorOfGroup:
		name, err = c.groupHolder(ctx, key)
	case coordinatorOfTxn:
		name, err = c.transactionHolder(ctx, key)
	default:
		err = refusef(kerr.InvalidRequest,
			"coordinator type %d is not supported: only consumer groups (0) and transactions (1) are", kind)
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

func (c *call) groupHolder(ctx context.Context, id string) (vtop.NodeName, error) {
	groups, err := c.coordinatorFor(id)
	if err != nil {
		return "", err
	}
	name, err := groups.Holder(ctx, id)
	if err == nil {
		groups.ShowOffsetsTopic(ctx)
	}
	return name, err
}

func (c *call) transactionHolder(ctx context.Context, id string) (vtop.NodeName, error) {
	if err := c.frame.authorize(acl.TransactionalID, id); err != nil {
		return "", err
	}
	coordinator, err := c.transactions()
	if err != nil {
		return "", c.firstContact(id, err)
	}
	return coordinator.Holder(ctx, id)
}
