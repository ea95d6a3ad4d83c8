package replica

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/wait"
)

// sender is the leader's side of replication. It keeps one peer for each node that follows this node.
type sender struct {
	*env
	reporter *reporter

	sentBytes atomic.Uint64
	rebuilds  atomic.Uint64 // connections closed because a follower made no progress

	mu    sync.Mutex
	peers map[vtop.NodeName]*peer
}

// peerOf returns the peer for a node, and starts it on first use.
func (s *sender) peerOf(node vtop.NodeName) *peer {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.peers[node]
	if p == nil {
		p = &peer{sender: s, node: node, log: s.log.With("peer", node), ctx: s.ctx,
			wake: wait.NewSignal(), flows: make(map[uint32]*flow)}
		s.peers[node] = p
		s.goroutine(p.run)
	}
	return p
}

func (s *sender) dial(ctx context.Context, to vtop.NodeName) (*transport.Stream, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	return s.cfg.Network.Dial(ctx, to)
}
