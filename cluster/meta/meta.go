package meta

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/semaphore"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/meta/internal/gossip"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftnode"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/wait"
)

// Meta is one node's part of the metadata group. It proposes commands, serves the read index and keeps the Raft voters
// up to date. Its parts do the rest. All methods may be called by many goroutines.
type Meta struct {
	*process
	addrs        *addresses
	bootstrapper *bootstrapper
	admission    *admission

	proposals *semaphore.Weighted // in flight
	removals  *semaphore.Weighted // the one removal of a node that the leader is applying
	// barriers commits a Raft barrier while this node leads. reads asks the Raft leader for its read index.
	barriers *sharedCall[struct{}]
	reads    *sharedCall[uint64]
	// refreshes asks the Raft leader for its last command. confirmed is this node's last proof of its role for that.
	refreshes *sharedCall[uint64]
	confirmed atomic.Pointer[confirmedRole]
	// readyTerm is the term in which this node leads and has applied its barrier; 0 if it does not lead.
	readyTerm atomic.Uint64
	syncTimes atomic.Pointer[func(vtop.NodeName) time.Duration] // see UseSyncTimes

	gossipKeys *gossip.Keys
	gossip     atomic.Pointer[gossip.Service]

	// startMu is held while Raft and gossip are started, so that Close stops everything that was started.
	startMu   sync.Mutex
	closeOnce sync.Once
}

// snapshotAtStop is the number of ranges from which an orderly stop takes a snapshot. The next start loads it faster
// than it would apply the grants and floors in the log.
const snapshotAtStop = 1000

// maxProposals limits the proposals in flight from this node. More are refused with vtop.ErrOverloaded.
const maxProposals = 1024

// Open opens raft.db and the state directory, and starts the loop that does the rest. It does not wait for other
// nodes. It fails with raftdb.ErrLocked if another process has raft.db open.
func Open(ctx context.Context, cfg Config) (*Meta, error) {
	if err := cfg.complete(); err != nil {
		return nil, err
	}
	if err := cfg.checkPermit(); err != nil {
		return nil, err
	}
	m := newMeta(cfg)
	if err := m.openState(); err != nil {
		return nil, err
	}
	if n := len(m.cfg.Join); m.cfg.BootstrapExpect > 1 && n <= m.cfg.BootstrapExpect/2 {
		m.log.Warn("--join has fewer addresses than a majority of --bootstrap-expect: if all these nodes lose their "+
			"disks while the others are down, they can bootstrap a second cluster",
			"join", n, "bootstrap_expect", m.cfg.BootstrapExpect)
	}
	m.ctx, m.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	m.barriers = newSharedCall(m.commitBarrier, m.whileSlow(barrierTimeout), 0)
	m.reads = newSharedCall(m.askReadIndex, m.whileSlow(readTimeout), readPause)
	m.refreshes = newSharedCall(m.askLastCommand, m.whileSlow(refreshTimeout), refreshPause)
	m.group.Go(func() { m.refreshes.loop(m.ctx) })
	m.group.Go(func() { m.barriers.loop(m.ctx) })
	m.group.Go(func() { m.reads.loop(m.ctx) })
	m.group.Go(m.run)
	m.group.Go(m.addrs.checkCandidates)
	return m, nil
}

// newMeta connects the parts. It opens and starts nothing.
func newMeta(cfg Config) *Meta {
	p := &process{cfg: cfg, log: cfg.Log.Named("meta"), machine: cfg.Machine, fatal: make(chan error, 1),
		joined: newLatch(), caughtUp: newLatch(), reconcileNow: wait.NewSignal(), retryNow: wait.NewSignal()}
	p.setStatus("starting")
	addrs := &addresses{process: p, candidates: newCandidates()}
	m := &Meta{process: p, addrs: addrs, proposals: semaphore.NewWeighted(maxProposals),
		removals: semaphore.NewWeighted(1)}
	m.bootstrapper = &bootstrapper{process: p, addrs: addrs, began: time.Now(), inits: make(chan *initRequest),
		found: make(chan struct{})}
	m.admission = &admission{process: p, addrs: addrs, leader: m, refused: newLatch()}
	return m
}

func (m *Meta) openState() (err error) {
	if err := finishRecovery(m.cfg.RaftDir, m.cfg.StateDir, func(string) error { return nil }); err != nil {
		return fmt.Errorf("finish the recovery of the metadata: %w", err)
	}
	if err := m.admission.readRestored(); err != nil {
		return err
	}
	st, err := m.admission.openRaftDir()
	if err != nil {
		return err
	}
	m.stores.Store(st)
	defer func() {
		if err != nil {
			err = errors.Join(err, st.Close())
		}
	}()
	if m.cluster, err = openClusterStore(m.cfg.FS, m.cfg.StateDir); err != nil {
		return err
	}
	if m.addrs.known, err = openKnownPeers(m.cfg.FS, m.cfg.StateDir); err != nil {
		m.log.Warn("failed to read the known peers", "error", err)
		err = nil
	}
	if m.gossipKeys, err = gossip.OpenKeys(m.cfg.FS, m.cfg.StateDir, m.cfg.gossipKey, m.log); err != nil {
		return err
	}
	if _, err = m.nodeMeta().Encode(); err != nil {
		return err
	}
	m.cfg.Who.update(func(s *transport.Self) { s.ServerID = string(m.db().ServerID) })
	return m.admission.checkDirectories()
}

// Close transfers Raft leadership to another voter, leaves gossip, stops Raft and closes raft.db. It waits for the
// transfer until ctx ends, and a few seconds for the rest. Later calls do nothing. If the disk hangs, Close
// returns an error and raft.db stays open.
func (m *Meta) Close(ctx context.Context) (err error) {
	m.closeOnce.Do(func() { err = m.close(ctx) })
	return err
}

func (m *Meta) close(ctx context.Context) error {
	if m.IsLeader() && len(m.server.Load().OtherVoters()) > 0 {
		if err := m.TransferLeadership(ctx); err != nil {
			m.log.Warn("failed to transfer the Raft leadership before the shutdown", "error", err)
		}
	}
	if s := m.server.Load(); s != nil && m.machine.State().RangeCount() >= snapshotAtStop {
		s.Snapshot(ctx)
	}
	m.cancel(vtop.ErrClosed)
	m.startMu.Lock() // nothing is started after this, because the context has ended
	g, s := m.gossip.Load(), m.server.Load()
	m.startMu.Unlock()
	if g != nil {
		g.Close(ctx)
	}
	var err error
	if s != nil {
		err = s.Stop()
	} else {
		_ = m.cfg.Raft.Close()
	}
	m.group.Wait()
	if e := m.addrs.known.save(); e != nil {
		m.log.Warn("failed to store the known peers", "error", e)
	}
	if errors.Is(err, raftnode.ErrStopping) {
		return err
	}
	return errors.Join(err, m.unreportedFailure(), m.db().Close())
}

// unreportedFailure returns a failed write that nobody has received from Fatal, because the node was stopping already.
func (m *Meta) unreportedFailure() error {
	select {
	case err := <-m.fatal:
		if errors.Is(err, raftdb.ErrWriteFailed) {
			return err
		}
	default:
	}
	return nil
}

// Fatal returns an error if the node can't continue, for example because it belongs to another cluster. The
// process should log it and exit.
func (m *Meta) Fatal() <-chan error { return m.fatal }

// Fail reports that the node can't continue: see Fatal.
func (m *Meta) Fail(err error) { m.fail(err) }

// Status describes what the node is waiting for. It is "joined" after this start of the node was registered.
func (m *Meta) Status() string { return *m.status.Load() }

// ClusterID returns the cluster that this node belongs to. ok is false if the node has none yet.
func (m *Meta) ClusterID() (vtop.ClusterID, bool) {
	id, err := vtop.ParseUUID(m.cluster.get().Cluster)
	return id, err == nil
}

// WaitJoined returns nil when this start of the node is registered with its cluster, or the cause of ctx.
func (m *Meta) WaitJoined(ctx context.Context) error { return waitClosed(ctx, m.ctx, m.joined.ch) }

// Admission returns two channels. refused is closed when the cluster answers that this node's name belongs to another
// data directory. The node keeps asking, and admitted is closed when it is registered.
func (m *Meta) Admission() (refused, admitted <-chan struct{}) {
	return m.admission.refused.ch, m.joined.ch
}

// Joined reports whether this start of the node is registered.
func (m *Meta) Joined() bool { return m.joined.isSet() }

// ReplicasLost returns why this node's replicas may have lost records; empty if there is no reason. It can change
// while the node joins: see Config.RaiseIncarnation.
func (m *Meta) ReplicasLost() string { return m.admission.replicasLost() }

// Copies returns the nodes that use a copy of another node's data directory and have contacted this node
// recently.
func (m *Meta) Copies() []Copy { return m.admission.copies.recent() }

// Heard records that a node of a cluster has called this node, which belongs to none (transport.Options.Heard).
func (m *Meta) Heard(from transport.Caller) { m.bootstrapper.recordCall(from) }

// LogStall returns how long the present write of Raft's log has taken; 0 if no write is running. The disk watchdog
// needs it, because Raft itself remains the leader if its disk hangs.
func (m *Meta) LogStall() time.Duration { return m.db().Log.Stall() }

// LogSyncTime returns how long a sync of Raft's log takes at present; 0 if there was no recent write.
func (m *Meta) LogSyncTime() time.Duration { return m.db().Log.SyncTime() }

// Stats returns statistics of Raft and of this package as text.
func (m *Meta) Stats() map[string]string {
	out := map[string]string{"status": m.Status(), "server_id": string(m.db().ServerID)}
	if s := m.server.Load(); s != nil {
		maps.Copy(out, s.Raft.Stats())
	}
	st := m.db().Log
	out["log_bytes_stored"] = fmt.Sprint(st.Bytes.Load())
	out["log_writes"] = fmt.Sprint(st.Writes.Load())
	out["log_write_failures"] = fmt.Sprint(st.Failed.Load())
	out["log_last_write"] = time.Duration(st.LastWrite.Load()).String()
	out["log_stall"] = st.Stall().String()
	if g := m.gossip.Load(); g != nil {
		if members, dropped, ok := g.Stats(); ok {
			out["gossip_members"], out["gossip_events_dropped"] = fmt.Sprint(members), fmt.Sprint(dropped)
		}
	}
	return out
}

// RaftServer is one member of the Raft configuration.
type RaftServer struct {
	Name     vtop.NodeName
	ServerID string
	Voter    bool
	// Address is where the server can be reached now.
	Address string
}

// RaftServers returns the members of the latest Raft configuration; nil before Raft runs.
func (m *Meta) RaftServers() []RaftServer {
	s := m.server.Load()
	if s == nil {
		return nil
	}
	servers := s.Servers()
	out := make([]RaftServer, 0, len(servers))
	for _, srv := range servers {
		r := raftServer(srv)
		if p, ok := m.addrs.lookup(srv.ID); ok {
			r.Address = p.Addresses.Peer
		}
		out = append(out, r)
	}
	return out
}

// StoredVoters returns the voters that were in the data directory at the start. They are known before Raft runs.
func (m *Meta) StoredVoters() (out []RaftServer) {
	for _, srv := range m.db().Found.Voters {
		out = append(out, raftServer(srv))
	}
	return out
}

// raftServer describes a member with the address that it had when it was added.
func raftServer(srv raft.Server) RaftServer {
	at, _ := raftdb.TargetOf(srv.Address)
	return RaftServer{Name: raftdb.ServerName(srv.ID), ServerID: string(srv.ID), Voter: srv.Suffrage == raft.Voter,
		Address: at.Addr}
}

// NodeAddress returns the addresses at which a node last answered, or its registered ones.
func (m *Meta) NodeAddress(name vtop.NodeName) (fsm.Addresses, bool) { return m.addrs.ofNode(name) }

// ServerAddr implements raft.ServerAddressProvider with the latest known address of a server.
func (m *Meta) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	return m.addrs.ServerAddr(id)
}
