package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"

	"github.com/vtop-log/vtop/transport/peerpb"
)

// RaftLayer is the part of the peer port for Raft, from which cluster/meta makes a raft.StreamLayer. Both sides of each
// connection have checked each other's cluster and generation.
type RaftLayer struct {
	accepted *handoff
	conns    *connSet // of the Mux
	dialer   *Dialer
	// suspended is set between Suspend and Resume. Dial then returns this error.
	suspended atomic.Pointer[error]
}

// Accept returns the next Raft connection, and the node that has opened it.
func (l *RaftLayer) Accept() (net.Conn, Caller, error) {
	c, err := l.accepted.Accept()
	if err != nil {
		return nil, Caller{}, err
	}
	return c, c.(*conn).from, nil
}

// Dial connects to the given node. Another node at that address is refused.
func (l *RaftLayer) Dial(ctx context.Context, to Target) (net.Conn, error) {
	if reason := l.suspended.Load(); reason != nil {
		return nil, *reason
	}
	c, _, err := l.dialer.greet(ctx, to, peerpb.Purpose_PURPOSE_RAFT)
	if err != nil {
		return nil, fmt.Errorf("raft connection to %s: %w", to, err)
	}
	l.dialer.conns.setKind(c, kindRaft)
	if reason := l.suspended.Load(); reason != nil { // Suspend may have missed this connection
		return nil, errors.Join(*reason, c.Close())
	}
	return c, nil
}

// Suspend closes the connections that Dial has opened, and makes it fail with reason until Resume. It returns false if
// the layer was suspended already.
func (l *RaftLayer) Suspend(reason error) bool {
	first := l.suspended.Swap(&reason) == nil
	l.dialer.conns.closeKind(kindRaft)
	return first
}

// Resume lets Dial work again. It returns false if the layer was not suspended.
func (l *RaftLayer) Resume() bool { return l.suspended.Swap(nil) != nil }

// Close ends Accept and closes all Raft connections, accepted and dialled: Raft's own transport would leave them open.
// The rest of the Mux keeps working.
func (l *RaftLayer) Close() error {
	l.accepted.close()
	l.conns.closeKind(kindRaft)
	return l.dialer.Close()
}
