package meta

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftnode"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/loglimit"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/wait"
)

// process is what Meta and its parts share: this start of the node, with its files, its status and its goroutines.
type process struct {
	cfg     Config
	log     hclog.Logger
	machine *fsm.Machine
	// cluster stores which cluster the node belongs to.
	cluster *clusterStore

	ctx    context.Context
	cancel context.CancelCauseFunc
	group  sync.WaitGroup // Close waits for it
	fatal  chan error
	status atomic.Pointer[string]

	// Written by the run loop. server is nil until Raft runs.
	stores           atomic.Pointer[raftdb.DB]
	server           atomic.Pointer[raftnode.Node]
	joined, caughtUp *latch
	// reconcileNow wakes reconcileLoop.
	reconcileNow wait.Signal
	// retryNow ends a pause of retry, because its next try may succeed.
	retryNow wait.Signal
}

// db returns the open stores. They are replaced only before Raft starts.
func (pr *process) db() *raftdb.DB { return pr.stores.Load() }

func (pr *process) name() vtop.NodeName { return pr.cfg.Who.Self().Name }

func (pr *process) setStatus(s string) { pr.status.Store(&s) }

// fail stops the node: see Meta.Fatal.
func (pr *process) fail(err error) {
	pr.setStatus(err.Error())
	pr.log.Error("the node can't continue", "error", err)
	select {
	case pr.fatal <- err:
	default:
	}
}

// waitFor reports what the node is waiting for, in its status and in the log.
func (pr *process) waitFor(log *loglimit.Repeats, text string, args ...any) {
	status := text
	for i := 0; i+1 < len(args); i += 2 {
		status += fmt.Sprintf("; %v: %v", args[i], args[i+1])
	}
	pr.setStatus(status)
	log.Warn(text, args...)
}

// retry calls try until it is done or fails, with growing pauses. It ends when the node closes.
func (pr *process) retry(try func(log *loglimit.Repeats) (done bool, err error)) error {
	pause, log := wait.Backoff{Min: 10 * time.Millisecond, Max: 2 * time.Second}, loglimit.NewRepeats(pr.log)
	for {
		if done, err := try(log); done || err != nil {
			return err
		}
		if pr.retryNow.WaitAtMost(pr.ctx, pause.Next()) {
			pause.Reset()
		}
		if err := context.Cause(pr.ctx); err != nil {
			return err
		}
	}
}

// nodeInfo describes this node to others.
func (pr *process) nodeInfo() *peerpb.NodeInfo {
	self := pr.cfg.Who.Self()
	started := self.Incarnation
	if pr.server.Load() == nil {
		started = 0 // others must not store this incarnation yet, because the disk may be a copy: see checkDisk
	}
	return &peerpb.NodeInfo{
		Name: string(self.Name), StorageId: transport.UUIDBytes(self.Storage), ServerId: self.ServerID,
		Incarnation: uint64(started), BootNonce: transport.UUIDBytes(pr.cfg.Boot),
		Addresses: addressesTo(pr.cfg.Addresses), Rack: pr.cfg.Rack,
		FeatureLevel: uint32(fsm.LevelMax), Version: pr.cfg.Version,
	}
}

func (pr *process) asMember() member {
	self := pr.cfg.Who.Self()
	return member{Name: self.Name, Storage: self.Storage.String(), ServerID: self.ServerID, Peer: pr.cfg.Addresses.Peer}
}

// isEmpty reports whether this node has nothing of any cluster.
func (pr *process) isEmpty(st clusterState) bool {
	return st.Cluster == "" && !pr.cfg.HoldsData && pr.cfg.Cluster.IsZero() && !pr.db().HasState.Load()
}

// leaderHint returns the leader with its address; nil if it is not known.
func (pr *process) leaderHint() *peerpb.LeaderHint {
	if s := pr.server.Load(); s != nil {
		return s.LeaderHint()
	}
	return nil
}

func (pr *process) notLeader() error { return transport.NotRaftLeader(pr.name(), pr.leaderHint()) }

// isMember reports whether a server is in the latest Raft configuration.
func (pr *process) isMember(id raft.ServerID) bool {
	s := pr.server.Load()
	return s != nil && slices.ContainsFunc(s.Servers(), func(srv raft.Server) bool { return srv.ID == id })
}

// Who is the node's identity, as far as it is known. The transport reads it for every connection, and Meta
// updates it. Create it before both.
type Who struct {
	mu   sync.RWMutex
	self transport.Self
}

// NewWho returns the identity according to the data directory and the configuration.
func NewWho(name vtop.NodeName, storage vtop.StorageID, incarnation vtop.Incarnation) *Who {
	return &Who{self: transport.Self{Name: name, Storage: storage, Incarnation: incarnation}}
}

// Self returns the identity. Use it as transport.Options.Self.
func (w *Who) Self() transport.Self {
	w.mu.RLock()
	defer w.mu.RUnlock()
	return w.self
}

func (w *Who) update(fn func(*transport.Self)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	fn(&w.self)
}
