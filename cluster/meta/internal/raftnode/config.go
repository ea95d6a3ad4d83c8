package raftnode

import (
	"context"
	"net"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/rollback"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// Network has the connections between Raft servers: see transport.RaftLayer.
type Network interface {
	Accept() (net.Conn, transport.Caller, error)
	Dial(ctx context.Context, to transport.Target) (net.Conn, error)
	Close() error
}

// Config is the configuration of a Node. All fields are required, except Founders and Keeper.
type Config struct {
	DB      *raftdb.DB
	Machine *fsm.Machine
	// Storage is this node's data directory, and Address its peer address.
	Storage vtop.StorageID
	Address string
	// Founders become the first configuration if the log is empty. All founders write the same first entry, so any
	// majority of them can continue without the others.
	Founders []raft.Server

	// These are described in meta.Config.
	HeartbeatTimeout                               time.Duration
	TrailingLogs, TrailingBytes, SnapshotThreshold uint64

	// Network carries Raft's messages, and Calls all others.
	Network Network
	Calls   transport.Invoker
	// Addresses and Lookup return where a server is now, for Raft and for a call.
	Addresses raft.ServerAddressProvider
	Lookup    func(raft.ServerID) (transport.Target, bool)
	// Identify asks a node for its identity and status. It has its own timeout.
	Identify func(context.Context, transport.Target) (*peerpb.IdentifyResponse, error)

	// CheckPeer can refuse a connection to or from a server before it is used. Superseded is asked after each read, and
	// closes the connection.
	CheckPeer  func(context.Context, transport.Target) error
	Superseded func(transport.Caller) bool
	// DialFailed receives the error of a connection that could not be opened.
	DialFailed func(transport.Target, error)
	// SyncTime returns how long a sync takes on a node; 0 if that is unknown, or if the node does not run.
	SyncTime func(vtop.NodeName) time.Duration
	// Progress records that another server has stored the committed entry at index, and has reached term.
	Progress func(id raft.ServerID, index, term uint64)

	// Keeper receives the entries that the history of another leader replaces. ReportedIndex is the highest committed
	// index and ReportedTerm the highest term that Progress had recorded before this start. What later leaders report is
	// about their history.
	Keeper                      *rollback.Keeper
	ReportedIndex, ReportedTerm uint64

	// Fail receives an error after which the node must stop.
	Fail func(error)
	Log  hclog.Logger
}
