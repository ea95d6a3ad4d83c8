package inspect

import (
	"context"
	"errors"
	"time"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// refreshWait limits the wait for the Raft leader, because operators also ask while the cluster has none.
const refreshWait = time.Second

// refresh applies the changes that were made through other nodes.
func refresh(ctx context.Context, n *cluster.Node) error {
	ctx, cancel := context.WithTimeout(ctx, refreshWait)
	defer cancel()
	return n.Refresh(ctx)
}

// lacksTopic reports whether a request names a topic or range that this node does not know.
func lacksTopic(n *cluster.Node, req any) bool {
	var err error
	if r, ok := req.(adminapi.RangeRequest); ok {
		_, _, err = lookup.RangeNamed(n.State(), r)
	} else if r, ok := req.(interface{ InTopic() string }); ok && r.InTopic() != "" {
		_, err = lookup.TopicNamed(n.State(), r.InTopic())
	}
	return err != nil
}

// noteOutdated adds to "not found" that the topic may be new, if refresh has failed. Programs rely on the code.
func noteOutdated(err, refreshErr error) error {
	if e, ok := errors.AsType[*adminapi.Error](err); ok && e.Code == adminapi.CodeNotFound && refreshErr != nil {
		return e.WithHint("this node may lack recent changes, because no Raft leader answers: see vtopctl status")
	}
	return err
}

// spreading wraps a handler that changes topics, so that the other nodes know the change when it is answered.
func spreading[Req, Resp any](a *Admin,
	change func(context.Context, Req) (Resp, error)) func(context.Context, Req) (Resp, error) {
	return func(ctx context.Context, req Req) (Resp, error) {
		out, err := change(ctx, req)
		if err == nil {
			a.node.Load().Spread(ctx)
		}
		return out, err
	}
}
