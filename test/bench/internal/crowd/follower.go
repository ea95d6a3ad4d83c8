package crowd

import (
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// follower is a Raft server that stores nothing. The cluster has only one leader, so its log never conflicts.
type follower struct {
	last atomic.Uint64
	// uncommitted has the entries that the state machine has not got yet, if the follower applies.
	applies     bool
	uncommitted []*raft.Log
}

// follow answers the leader's Raft requests until the node is killed.
func (n *Node) follow() {
	network := raft.NewNetworkTransportWithLogger(listener{n}, 1, time.Minute, hclog.NewNullLogger())
	defer closeAll(network)
	for {
		select {
		case <-n.ctx.Done():
			return
		case rpc := <-network.Consumer():
			if req, ok := rpc.Command.(*raft.AppendEntriesRequest); ok {
				rpc.Respond(n.store(req), nil)
			} else {
				n.crowd.t.Errorf("%s got a %T: the leader has lost its role, or the node is far behind", n.Name, rpc.Command)
				rpc.Respond(nil, errors.ErrUnsupported)
			}
		}
	}
}

func (n *Node) store(req *raft.AppendEntriesRequest) *raft.AppendEntriesResponse {
	f := &n.log
	resp := &raft.AppendEntriesResponse{Term: req.Term, LastLog: f.last.Load(), NoRetryBackoff: true,
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
	if resp.Success = req.PrevLogEntry <= f.last.Load(); !resp.Success {
		return resp
	}
	for _, entry := range req.Entries {
		if f.last.CompareAndSwap(entry.Index-1, entry.Index) && f.applies {
			f.uncommitted = append(f.uncommitted, entry)
		}
	}
	count := 0
	for count < len(f.uncommitted) && f.uncommitted[count].Index <= req.LeaderCommitIndex {
		count++
	}
	if count > 0 {
		select {
		case n.crowd.committed <- f.uncommitted[:count]:
		case <-n.ctx.Done():
		}
		f.uncommitted = f.uncommitted[count:]
	}
	return resp
}

// listener is a raft.StreamLayer that only accepts connections.
type listener struct{ *Node }

func (l listener) Accept() (net.Conn, error) {
	conn, _, err := l.mux.Raft().Accept()
	return countingConn{conn, &l.crowd.Received}, err
}

func (l listener) Close() error   { return l.mux.Raft().Close() }
func (l listener) Addr() net.Addr { return l.mux.Addr() }

func (listener) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	return nil, errors.ErrUnsupported
}

type countingConn struct {
	net.Conn
	read *atomic.Int64
}

func (c countingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.read.Add(int64(n))
	return n, err
}
