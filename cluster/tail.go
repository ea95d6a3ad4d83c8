package cluster

import (
	"time"

	"github.com/vtop-log/vtop"
)

// TailSince returns when the open segment of this node's replica got its first record, as far as this process knows. It
// is zero if that segment is empty, or if the node has no replica.
func (n *Node) TailSince(r vtop.Range) time.Time {
	if log := n.store.Get(r); log != nil {
		return log.TailSince()
	}
	return time.Time{}
}
