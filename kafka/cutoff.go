package kafka

import (
	"errors"
	"net"

	"github.com/vtop-log/vtop/internal/base/socket"
)

var errCutOff = errors.New("this node is cut off from the cluster")

// SetCutOff with true resets all client connections, and then every new one, on all listeners. With false, the server
// accepts clients again.
//
// An error response would not do: the client would ask this node for the new leaders, which it cannot know.
func (s *Server) SetCutOff(cutOff bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cutOff = cutOff; !cutOff {
		return
	}
	for c := range s.conns {
		discardOnClose(c.socket.Conn) // first, because the cancellation may close the socket too
		c.cancel(asCanceled(errCutOff))
		c.socket.Close()
	}
}

// discardOnClose makes Close send a TCP reset. After an orderly end before the first response, franz-go would assume
// wrong TLS or SASL settings, and not retry.
func discardOnClose(nc net.Conn) {
	if tcp, ok := socket.TCP(nc); ok {
		_ = tcp.SetLinger(0) // after an error, the close is an ordinary one
	}
}
