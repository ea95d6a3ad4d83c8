package inspect

import (
	"fmt"

	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// connectionLimit describes the Kafka port of this node.
type connectionLimit struct {
	open   func() int
	limit  int
	origin string
}

// WatchConnections makes the status report when nine tenths of the Kafka connections are in use. open counts them, and
// origin names the setting or the limit of the process that limit follows from.
func (a *Admin) WatchConnections(open func() int, limit int, origin string) {
	a.connections.Store(&connectionLimit{open, limit, origin})
}

func (a *Admin) connectionProblems() []adminapi.Problem {
	c := a.connections.Load()
	if c == nil {
		return nil
	}
	open := c.open()
	if open*10 < c.limit*9 {
		return nil
	}
	return []adminapi.Problem{{
		Kind: kind.Connections, Subject: "Kafka port",
		Message: fmt.Sprintf("%d of %d connections are open; the maximum follows from %s", open, c.limit, c.origin),
		Hint: "further clients are refused: raise that limit and restart the node, or restrict a client that leaks " +
			"connections with --kafka-max-connections-per-ip",
	}}
}
