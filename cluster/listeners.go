package cluster

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/wait"
)

// AnnounceListeners stores Config.MoreKafka in the metadata. The registration cannot carry these addresses, because a
// node learns the cluster's feature level only after it. Call it once the node has joined. It returns when the metadata
// has the addresses, or when ctx ends.
func (n *Node) AnnounceListeners(ctx context.Context) error {
	pause := wait.Backoff{Min: 5 * time.Millisecond, Max: time.Second}
	for {
		if n.meta.CaughtUp() && n.ListenersRefused() == nil {
			self, addresses := n.who.Self(), strings.Join(n.cfg.MoreKafka, ",")
			if node, ok := n.State().Node(self.Name); ok && node.MoreKafka == addresses {
				return nil
			}
			err := n.propose(ctx, &fsm.UpdateNode{Name: self.Name, Incarnation: self.Incarnation, MoreKafka: &addresses})
			if err == nil {
				return nil
			}
			n.log.Debug("failed to announce the Kafka listeners, retrying", "error", err)
		}
		if err := pause.Sleep(ctx); err != nil {
			return fmt.Errorf("%w: %w", vtop.ErrClosed, err)
		}
	}
}

// ListenersRefused returns an error if this node has several Kafka listeners, and the cluster's level allows only one.
func (n *Node) ListenersRefused() error {
	level := n.State().Cluster().Level
	if len(n.cfg.MoreKafka) == 0 || level == 0 { // the level is 0 until the metadata is loaded
		return nil
	}
	return feature.Require(feature.KafkaListeners, level, "a second Kafka listener")
}
