package cluster

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/aside"
	"github.com/vtop-log/vtop/cluster/internal/catchup"
	"github.com/vtop-log/vtop/cluster/internal/foreign"
	"github.com/vtop-log/vtop/cluster/internal/rollback"
	"github.com/vtop-log/vtop/cluster/liveness"
	"github.com/vtop-log/vtop/cluster/meta"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/forward"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/wait"
)

// Node contains all parts of one vtopd except the Kafka API and the admin API. It is safe for concurrent use.
type Node struct {
	Core
	spreader
	keeper   *rollback.Keeper
	who      *meta.Who
	port     peerPort
	meta     *meta.Meta
	disk     diskGauge
	catchUp  catchup.Watch
	appender forward.Appender
	ids      producerIDs

	levelChanged, cutOffChanged wait.Signal

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// Start opens the data directory and the peer port, and begins to bootstrap, join or rejoin the cluster in the
// background; see Ready. An error indicates a problem with the directory, the ports or the settings.
func Start(cfg Config) (_ *Node, err error) {
	cfg.withDefaults()
	cfg.withFaults()
	if err := cfg.Groups.CheckLease(cfg.LeaseTime); err != nil {
		return nil, err
	}
	n := &Node{Core: Core{cfg: cfg, log: cfg.Log, started: time.Now()},
		levelChanged: wait.NewSignal(), cutOffChanged: wait.NewSignal()}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	defer func() {
		if err != nil {
			err = errors.Join(err, n.closeParts(context.Background()))
		}
	}()
	n.machine = fsm.New(fsm.Options{Clock: cfg.Host.Clock, OnFault: cfg.OnFault, Log: cfg.Log})
	n.port = peerPort{cfg: &n.cfg, state: n.machine.State, joined: n.joined.Load, nodesChanged: wait.NewSignal()}
	n.spreader = spreader{core: &n.Core, ctx: n.ctx}
	if err := meta.FindNewer(filepath.Join(cfg.DataDir, "raft"), stateDir(cfg.DataDir)); err != nil {
		return nil, fmt.Errorf("%w: %w", storage.ErrBadDirectory, err)
	}
	if err := n.cfg.migrate(); err != nil {
		return nil, err
	}
	if err := n.openStore(); err != nil {
		return nil, err
	}
	if err := n.port.open(n.who.Self); err != nil {
		return nil, err
	}
	if err := n.openMeta(); err != nil {
		return nil, err
	}
	n.mux, n.port.meta, n.disk = n.port.mux, n.meta, diskGauge{cfg: &n.cfg, store: n.store, meta: n.meta}
	n.disk.watchdog = liveness.StartDisk(liveness.DiskConfig{
		Probe: n.store.Probe, InFlight: n.meta.LogStall, Interval: probeInterval, Limit: cfg.DiskStallLimit,
		OnStall: n.endHung, Clock: cfg.Host.Clock, Log: cfg.Log.Named("disk"),
	})
	if err := n.startCore(); err != nil {
		return nil, err
	}
	n.meta.UseSyncTimes(n.syncTimeOf)
	n.startImporter()
	n.startShares()
	n.wg.Go(func() { n.port.recheck(n.ctx) })
	n.wg.Go(n.joinWhenRegistered)
	n.wg.Go(n.watchCatchUp)
	n.wg.Go(n.scrub)
	n.wg.Go(n.watchDisk)
	n.wg.Go(func() { n.meta.ResignIfUnreachable(n.ctx, n.belief.HasHeartbeatMajority, cfg.Host.Clock) })
	n.wg.Go(n.watchCutOff)
	n.wg.Go(n.resignIfSlow)
	n.wg.Go(n.watchClock)
	n.wg.Go(n.recordLevel)
	return n, nil
}

func (n *Node) openStore() (err error) {
	n.store, err = storage.Open(n.cfg.FS, filepath.Join(n.cfg.DataDir, "store"), storage.Options{
		Fence: n.machine.Leases(), Log: n.cfg.Log, Reserve: n.cfg.DiskReserve, OnDamage: n.onDamage,
		OnSync: n.cfg.OnSync, JournalDir: n.cfg.JournalDir, JournalInterval: n.cfg.JournalInterval, OpenLazily: true,
		OpenFiles: n.cfg.OpenFiles, FlushParallel: n.cfg.FlushParallel, JournalBytes: n.cfg.JournalSize / 2,
		MaxJournalBytes: n.cfg.MaxJournalSize / 2,
	})
	if err != nil {
		return fmt.Errorf("open store: %w", err)
	}
	if n.keeper, err = rollback.Open(n.cfg.FS, filepath.Join(n.cfg.DataDir, "store"), n.log); err != nil {
		return fmt.Errorf("open store: %w", err)
	}
	id := n.store.Identity()
	if _, err := n.cfg.FS.Stat(filepath.Join(n.cfg.DataDir, "raft", "raft.db")); err == nil && id.Incarnation == 1 {
		n.log.Warn("the data directory has metadata but no records: store/ is gone, so the node joins as a new disk", "dir",
			n.cfg.DataDir)
	}
	n.who = meta.NewWho(n.cfg.Name, id.Storage, id.Incarnation)
	return nil
}

func (n *Node) openMeta() (err error) {
	id := n.store.Identity()
	cfg := meta.Config{
		Who: n.who, Boot: vtop.NewUUID(), Cluster: id.Cluster, HoldsData: len(n.store.List()) > 0 || !id.Cluster.IsZero(),
		SetCluster: n.store.SetCluster,
		RaiseIncarnation: func(above vtop.Incarnation) (vtop.Incarnation, error) {
			return above + 1, n.store.SetIncarnation(above + 1)
		},
		RaftDir: filepath.Join(n.cfg.DataDir, "raft"), StateDir: stateDir(n.cfg.DataDir),
		Addresses: n.cfg.Advertise, GossipBind: n.cfg.GossipBind, GossipKey: n.cfg.GossipKey,
		Join: n.cfg.Join, BootstrapExpect: n.cfg.BootstrapExpect, BootstrapWait: n.cfg.BootstrapWait,
		BootstrapPermit: n.cfg.BootstrapPermit, DNSCacheTime: n.cfg.DNSCacheTime, Rack: n.cfg.Rack, Version: n.cfg.Version,
		HeartbeatTimeout: n.cfg.RaftHeartbeat, HealAfter: n.cfg.HealAfter, InitialACLMode: n.cfg.InitialACLMode,
		Level: fsm.Level(id.Level), Keeper: n.keeper,
		Machine: n.machine, Peers: n.port.client, Raft: n.port.mux.Raft(), Log: n.cfg.Log,
	}
	if f := n.cfg.faults; f != nil {
		cfg.FS = f.disk.FS(vfs.OS())
		cfg.BeforeSync = f.disk.BeforeSync
	}
	if n.meta, err = meta.Open(n.ctx, cfg); err != nil {
		return fmt.Errorf("metadata: %w", err)
	}
	return nil
}

// startCore starts the core on Raft and the peer port, and adds the other handlers of that port.
func (n *Node) startCore() error {
	n.history = aside.History{OldCopy: func() bool { return n.meta.ReplicasLost() != "" },
		WasCommitted: n.keeper.WasCommitted}
	n.slowRound = func() time.Duration { return n.meta.SlowRound() }
	n.commit = func(ctx context.Context, cmd fsm.Command) (fsm.Outcome, error) {
		return n.meta.Commit(ctx, cmd)
	}
	if err := n.start(Env{
		Self: n.who.Self, Clock: n.cfg.Host.Clock, Dialer: n.cfg.Host.Dialer,
		Quorum: n.meta, Voters: n.voterNames, CaughtUp: n.meta.CaughtUp, CatchUp: n.meta.CatchUp,
		VoterGone: n.meta.HintLeaderDead,
		Network:   n.port.nodes(), Address: n.port.address, DialHeartbeat: n.port.dialHeartbeat,
		Disk: n.disk.hung, SyncTime: n.disk.syncTime, FreeBytes: n.disk.freeBytes, Diverged: n.keeper.KeepRecords,
	}); err != nil {
		return err
	}
	n.port.opened.Store(true)
	n.machine.Observe(n.observeNodes)
	n.meta.Serve(n.mux)
	transport.TransferLease.Handle(n.mux, n.handleTransferLease)
	n.appender = forward.Appender{Self: n.cfg.Name, State: n.State, Engine: n.engine}
	transport.AppendAudit.Handle(n.mux, auditTopic{n.appender, n.port.nodes()}.handle)
	return nil
}

func stateDir(dataDir string) string { return filepath.Join(dataDir, "meta") }

// MarkRestored records that a stopped node's data directory was restored from a backup. At its next start, the node
// trusts neither its Raft state nor its replicas.
func MarkRestored(dataDir, reason string) error {
	return meta.MarkRestored(vfs.OS(), stateDir(dataDir), reason)
}

// KeepsGossipKey reports whether the data directory holds a gossip key from an earlier rotation, which the node can
// use if none is configured.
func KeepsGossipKey(dataDir string) bool { return meta.KeepsGossipKey(vfs.OS(), stateDir(dataDir)) }

// joinWhenRegistered waits until the node is in a cluster, and then starts the parts that need its incarnation.
func (n *Node) joinWhenRegistered() {
	if n.meta.WaitJoined(n.ctx) != nil {
		return // the node is closing, or Fatal has the reason
	}
	if err := n.keeper.KeepForkedRecords(func() (*fsm.State, error) {
		err := n.meta.WaitCaughtUp(n.ctx)
		return n.State(), err
	}, n.store); n.ctx.Err() != nil {
		return
	} else if err != nil {
		n.log.Error("failed to copy the records that the cluster has lost; the old replicas are kept", "error", err)
	}
	if err := n.Join(); err != nil {
		n.meta.Fail(err)
		return
	}
	self := n.who.Self()
	n.log.Info("joined", "cluster", self.Cluster, "node", self.Name, "incarnation", self.Incarnation)
}

// Fatal delivers an unrecoverable error. The process should log it and exit.
func (n *Node) Fatal() <-chan error { return n.meta.Fatal() }

// Ready returns nil once the node has joined, caught up with the metadata and can serve. Otherwise the error says
// what it is waiting for.
func (n *Node) Ready() error {
	if why := n.WhyNotReady(); why != nil {
		return fmt.Errorf("%w: %w", vtop.ErrNotReady, why)
	}
	return nil
}

// WhyNotReady returns only the cause in the error of Ready, or nil.
func (n *Node) WhyNotReady() error {
	if err := n.port.removal.Load(); err != nil {
		return *err
	}
	if !n.joined.Load() {
		return errors.New(n.meta.Status())
	}
	if !n.engine.Active() {
		return errors.New("catching up with the metadata")
	}
	return nil
}

// State is the newest applied metadata.
func (n *Node) State() *fsm.State { return n.machine.State() }

// StateAt is the metadata as it was after the entry at index: see fsm.Machine.
func (n *Node) StateAt(ctx context.Context, index uint64) (*fsm.State, error) {
	return n.machine.StateAt(ctx, index)
}

// Identity identifies this process's data directory and the cluster generation that it belongs to.
func (n *Node) Identity() transport.Self { return n.who.Self() }

// Self is this node's name.
func (n *Node) Self() vtop.NodeName { return n.cfg.Name }

// Close shuts the node down gracefully. It transfers its leases and coordinator slots while it still serves, reports
// floors, flushes the logs and transfers Raft leadership. If ctx ends first, the remaining steps are skipped as in a
// crash, which loses no data.
func (n *Node) Close(ctx context.Context) error {
	n.TransferAll(ctx)
	return n.closeParts(ctx)
}

// endHung closes all peer connections without waiting, and then ends the process. A thread stuck in disk I/O can keep
// the process and its sockets alive in the kernel. Closing the sockets first lets other nodes detect the failure
// immediately.
func (n *Node) endHung(stalled time.Duration) {
	n.port.mux.Raft().Suspend(meta.ErrDiskHung)
	go func() { _ = n.port.mux.Close() }()
	go func() { _ = n.port.client.Close() }()
	if s := n.sender.Load(); s != nil {
		go s.Close()
	}
	if n.cfg.OnDiskStall != nil {
		n.cfg.OnDiskStall(stalled)
	}
}

// closeParts closes the parts in reverse start order. Each part waits for its own goroutines.
func (n *Node) closeParts(ctx context.Context) error {
	n.cancel()
	n.cfg.faults.end()
	n.wg.Wait()
	if n.Importer != nil {
		n.Importer.Close()
		n.Queues.Close()
	}
	errs := []error{n.Stop(ctx)}
	if n.meta != nil {
		errs = append(errs, n.meta.Close(ctx))
	}
	if n.port.mux != nil {
		errs = append(errs, n.port.mux.Close())
	}
	if n.port.client != nil {
		errs = append(errs, n.port.client.Close())
	}
	if n.store != nil {
		errs = append(errs, n.store.Close())
	}
	if n.disk.watchdog != nil { // last, because the store waits for its disks
		n.disk.watchdog.Close()
	}
	return errors.Join(errs...)
}

// SetAside lists the committed data that the cluster has lost, and that this node has kept.
func (n *Node) SetAside() []rollback.Kept { return n.keeper.List() }

// ForeignNodes lists the nodes of other clusters that this node is in contact with.
func (n *Node) ForeignNodes() []foreign.Node { return n.port.foreign.Recent() }

// JoinAddresses returns the addresses at which the node looks for its cluster.
func (n *Node) JoinAddresses() []string { return n.cfg.Join }

// BootstrapExpect is the value that would apply if this member lost its disk.
func (n *Node) BootstrapExpect() int {
	if n.cfg.BootstrapPermit != "" {
		return 0
	}
	return n.cfg.BootstrapExpect
}

// Meta returns this node's part of the Raft group and of gossip. The node closes it.
func (n *Node) Meta() *meta.Meta { return n.meta }

// RaftLeader names the Raft leader; ok is false if none is known.
func (n *Node) RaftLeader() (name vtop.NodeName, ok bool) { return n.meta.LeaderName() }

// observeNodes wakes peerPort.recheck and recordLevel without waiting for them.
func (n *Node) observeNodes(c fsm.Change) {
	if c.Nodes {
		n.port.nodesChanged.Send()
		n.levelChanged.Send()
	}
}
