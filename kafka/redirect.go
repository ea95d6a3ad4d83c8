package kafka

import (
	"context"
	"crypto/tls"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/internal/base/socket"
	"github.com/vtop-log/vtop/wait"
)

// A stopping node keeps answering after its leases have moved. An error response sends a client to the next leader or
// coordinator, but after a closed socket franz-go backs off, dials this node again, and backs off for longer.
const (
	// nextRecords is how soon the next request of a busy producer or consumer is expected.
	nextRecords = 500 * time.Millisecond
	// nextSearch covers the backoff before a client asks for the new coordinator, possibly on this node.
	nextSearch = 500 * time.Millisecond
	// nextHeartbeat is a little more than the default interval of a member's heartbeats.
	nextHeartbeat = 3500 * time.Millisecond
)

// nextRequest is the time after its opening until which a connection is expected to send a request for a leader or a
// coordinator.
type nextRequest struct{ leader, coordinator atomic.Int64 }

// note updates the times after a response.
func (n *nextRequest) note(f *frame, opened time.Time) {
	switch f.api.key {
	case kmsg.Produce, kmsg.Fetch, kmsg.ShareFetch, kmsg.ShareAcknowledge:
		n.leader.Store(int64(time.Since(opened) + nextRecords))
	case kmsg.Heartbeat, kmsg.ConsumerGroupHeartbeat, kmsg.ShareGroupHeartbeat, kmsg.SyncGroup, kmsg.OffsetCommit,
		kmsg.EndTxn:
		if f.failed {
			n.coordinator.Store(int64(time.Since(opened) + nextSearch))
		} else {
			n.coordinator.Store(int64(time.Since(opened) + nextHeartbeat))
		}
	}
}

// RedirectClients waits until the active clients have had a response that sends them elsewhere. Call it between the
// transfer of the leases and Close. It ends with ctx, after 4 s, or when no other node is alive.
func (s *Server) RedirectClients(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, nextHeartbeat+nextSearch)
	defer cancel()
	for began := time.Now(); wait.Sleep(ctx, alivePause) == nil; {
		// Requests for records never end if a range could not move.
		if len(viewOf(s.node).brokers()) < 2 || !s.expectsRequest(time.Since(began) < 2*nextRecords) {
			return
		}
	}
}

func (s *Server) expectsRequest(forLeader bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	for c := range s.conns {
		if age := int64(now.Sub(c.opened)); age < c.next.coordinator.Load() || forLeader && age < c.next.leader.Load() {
			return true
		}
	}
	return false
}

// delayedAck is how long a client's TCP may wait before it acknowledges a response.
const delayedAck = 250 * time.Millisecond

// resetOnClose makes the close of an idle connection send a TCP reset after the orderly end of the stream.
//
// franz-go does not read from an idle connection, and uses it again when the node is back. After a reset its write
// fails, and it reconnects immediately. Otherwise only its read fails, and it backs off for up to a second.
func (c *conn) resetOnClose() {
	tcp, ok := socket.TCP(c.socket.Conn)
	if !ok || int64(time.Since(c.opened)) < c.next.leader.Load() {
		return
	}
	for began := time.Now(); !allDelivered(tcp); { // a reset would discard the rest
		if time.Since(began) > delayedAck || wait.Sleep(c.ctx, roomPause) != nil {
			return
		}
	}
	// After an error, the close is an ordinary one.
	if secure, ok := c.nc.(*tls.Conn); ok {
		_ = secure.CloseWrite()
	}
	_, _ = tcp.CloseWrite(), tcp.SetLinger(0)
}
