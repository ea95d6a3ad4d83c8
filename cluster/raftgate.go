package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport"
)

// raftStall is how long the disk may hang before this node disconnects from Raft. Raft heartbeats don't touch the
// disk, so a leader with a hung disk would keep its role indefinitely without committing anything. Once its
// heartbeats stop, the followers elect another leader.
const raftStall = 3 * time.Second

var errRaftGate = errors.New("this node is disconnected from Raft because its disk is hung")

// raftGate tracks outgoing Raft connections. Shutting it closes them and prevents new ones.
type raftGate struct {
	dial func(context.Context, transport.Target) (net.Conn, error)

	mu    sync.Mutex
	shut  bool
	conns map[*gatedConn]struct{}
}

type gatedConn struct {
	net.Conn
	gate *raftGate
}

func newRaftGate(dial func(context.Context, transport.Target) (net.Conn, error)) *raftGate {
	return &raftGate{dial: dial, conns: map[*gatedConn]struct{}{}}
}

// Dial opens a Raft connection while the gate is open.
func (g *raftGate) Dial(ctx context.Context, to transport.Target) (net.Conn, error) {
	if g.isShut() {
		return nil, fmt.Errorf("%w: %w", vtop.ErrNotReady, errRaftGate)
	}
	conn, err := g.dial(ctx, to)
	if err != nil {
		return nil, err
	}
	c := &gatedConn{Conn: conn, gate: g}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.shut {
		return nil, errors.Join(fmt.Errorf("%w: %w", vtop.ErrNotReady, errRaftGate), conn.Close())
	}
	g.conns[c] = struct{}{}
	return c, nil
}

func (g *raftGate) isShut() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.shut
}

// Set opens or shuts the gate and reports whether its state changed. Shutting it closes every connection.
func (g *raftGate) Set(shut bool) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	changed := g.shut != shut
	g.shut = shut
	if shut {
		for c := range g.conns {
			_ = c.Conn.Close()
		}
		clear(g.conns)
	}
	return changed
}

// Close implements net.Conn.
func (c *gatedConn) Close() error {
	c.gate.mu.Lock()
	delete(c.gate.conns, c)
	c.gate.mu.Unlock()
	return c.Conn.Close()
}

// stepAside stops leading while the disk is hung, without waiting for the leases to move. This node cannot
// acknowledge anything, so clients should start looking for the next leader.
func (n *Node) stepAside() {
	n.machine.Leases().Expire()
	n.engine.RefuseWaiting("the leader's disk is hung")
}

// watchRaftGate steps aside and shuts the gate while the disk hangs.
func (n *Node) watchRaftGate() {
	defer n.wg.Done()
	ticker := time.NewTicker(beatInterval)
	defer ticker.Stop()
	for {
		select {
		case <-n.ctx.Done():
			return
		case <-ticker.C:
		}
		stalled := n.disk.Stalled()
		if stalled > diskStallSuspect {
			n.stepAside()
		}
		if n.gate.Set(stalled > raftStall) {
			if stalled > raftStall {
				n.log.Warn("disk is hung: disconnecting from Raft so that another node can lead", "stalled", stalled)
			} else {
				n.log.Info("disk is responding again: reconnecting to Raft")
			}
		}
	}
}
