package raftnode

import (
	"errors"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// appendPool keeps connections open for appends and heartbeats.
//
// hashicorp/raft never checks a pooled connection, so the first request after a restart of the other server fails.
// It does not repeat a vote request, which would cost an election timeout. So all requests except appends use fresh,
// which opens a connection for each of them.
type appendPool struct {
	pooled, fresh *raft.NetworkTransport
}

// newAppendPool creates the pool with the configuration of fresh.
func newAppendPool(fresh *raft.NetworkTransport, cfg raft.NetworkTransportConfig) appendPool {
	cfg.Stream, cfg.MaxPool = &dialOnly{StreamLayer: cfg.Stream, closed: make(chan struct{})}, raftMaxPool
	return appendPool{pooled: raft.NewNetworkTransportWithConfig(&cfg), fresh: fresh}
}

// send sends an append. If the connection turns out to be broken, it repeats the append on a new one. That is safe,
// because Raft repeats appends too.
func (p appendPool) send(id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest,
	resp *raft.AppendEntriesResponse) error {
	began := time.Now()
	err := p.pooled.AppendEntries(id, target, req, resp)
	if err == nil || time.Since(began) >= raftIOTimeout {
		return err
	}
	if _, failed := errors.AsType[dialError](err); failed {
		return err
	}
	*resp = raft.AppendEntriesResponse{}
	return p.fresh.AppendEntries(id, target, req, resp)
}

// empty closes the idle connections. A candidate calls it: its connections are from an earlier term, and one to a
// machine that has vanished since would hold up its first heartbeat for raftIOTimeout.
func (p appendPool) empty() { p.pooled.CloseStreams() }

func (p appendPool) close() {
	_ = p.pooled.Close() // never fails
	p.empty()
}

// dialOnly is a raft.StreamLayer that accepts no connections.
type dialOnly struct {
	raft.StreamLayer
	once   sync.Once
	closed chan struct{}
}

// dialError is the failure to open a connection.
type dialError struct{ error }

func (e dialError) Unwrap() error { return e.error }

// Dial implements raft.StreamLayer.
func (d *dialOnly) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	conn, err := d.StreamLayer.Dial(address, timeout)
	if err != nil {
		return nil, dialError{err}
	}
	return conn, nil
}

// Accept implements net.Listener.
func (d *dialOnly) Accept() (net.Conn, error) {
	<-d.closed
	return nil, net.ErrClosed
}

// Close implements net.Listener.
func (d *dialOnly) Close() error {
	d.once.Do(func() { close(d.closed) })
	return nil
}
