package metascale

import (
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// wire is Raft's transport between the leader and one follower, over a pipe in memory.
type wire struct {
	transport *raft.NetworkTransport
	accepted  chan net.Conn
	// bytes counts both directions.
	bytes atomic.Int64
}

func newWire(tb testing.TB) *wire {
	w := &wire{accepted: make(chan net.Conn)}
	w.transport = raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{Stream: w, MaxPool: 1,
		Logger: hclog.NewNullLogger()})
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			select {
			case rpc := <-w.transport.Consumer():
				request := rpc.Command.(*raft.AppendEntriesRequest)
				rpc.Respond(&raft.AppendEntriesResponse{RPCHeader: request.RPCHeader, Term: request.Term,
					LastLog: request.PrevLogEntry + 1, Success: true}, nil)
			case <-tb.Context().Done():
				return
			}
		}
	}()
	tb.Cleanup(func() {
		<-done
		w.transport.CloseStreams()
		_ = w.transport.Close()
	})
	return w
}

// send replicates a command in a request of its own, and returns the bytes of the request and its answer.
func (w *wire) send(tb testing.TB, command []byte) int64 {
	const id, index = "5f0c1f4e-8a52-4d0b-9d57-0c6f3b1e7a24", 10_000_000
	before := w.bytes.Load()
	request := &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(id),
			Addr: []byte(id + "@node-001:9640")},
		Term: 2, PrevLogEntry: index - 1, PrevLogTerm: 2, LeaderCommitIndex: index - 1,
		Entries: []*raft.Log{{Index: index, Term: 2, Data: command, Extensions: make([]byte, 4), AppendedAt: time.Now()}},
	}
	if err := w.transport.AppendEntries(id, "follower", request, &raft.AppendEntriesResponse{}); err != nil {
		tb.Fatal(err)
	}
	return w.bytes.Load() - before
}

// Dial, Accept, Close and Addr implement raft.StreamLayer.
func (w *wire) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	leader, follower := net.Pipe()
	w.accepted <- follower
	return countedConn{leader, &w.bytes}, nil
}

func (w *wire) Accept() (net.Conn, error) {
	if conn, ok := <-w.accepted; ok {
		return conn, nil
	}
	return nil, io.EOF
}

func (w *wire) Close() error {
	close(w.accepted)
	return nil
}

func (w *wire) Addr() net.Addr { return &net.UnixAddr{Name: "leader"} }

type countedConn struct {
	net.Conn
	bytes *atomic.Int64
}

func (c countedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.bytes.Add(int64(n))
	return n, err
}

func (c countedConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.bytes.Add(int64(n))
	return n, err
}
