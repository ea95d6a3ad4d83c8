package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/vtop-log/vtop/internal/service/loadhistory"
	"github.com/vtop-log/vtop/kafka"
)

// recordLoad starts the watcher that keeps the last hour of the node's load.
func (n *Node) recordLoad(watching context.Context, server *kafka.Server) error {
	produces, err := loadhistory.NewHistogram(server.ProduceLatency())
	syncs, syncErr := loadhistory.NewHistogram(n.syncs)
	if err := errors.Join(err, syncErr); err != nil {
		return fmt.Errorf("history of the load: %w", err)
	}
	n.watchers.Go(func() { n.operators.RecordLoad(watching, produces, syncs) })
	return nil
}
