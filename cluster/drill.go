package cluster

import (
	"fmt"

	"github.com/vtop-log/vtop"
)

// HasReplica reports whether this node's disk has a replica of r.
func (n *Node) HasReplica(r vtop.Range) bool { return n.store.Has(r) }

// WipeReplica simulates the accidental loss of this node's replica of r. The caller must end the process immediately.
// After the restart the replica is reported as lost, stops voting (I10) and is rebuilt.
func (n *Node) WipeReplica(r vtop.Range) error {
	if err := n.store.Wipe(r); err != nil {
		return fmt.Errorf("wipe replica of %s: %w", n.State().RangeName(r), err)
	}
	return nil
}
