package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/replica"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/resend"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/test/simnet"
	"github.com/vtop-log/vtop/transport"
)

// process is one start of vtopd on a host. It runs the cluster.Core of a real node.
type process struct {
	host *host
	disk *disk
	log  hclog.Logger

	ctx    context.Context
	cancel context.CancelFunc
	dead   atomic.Bool // it can no longer affect other processes
	goal   atomic.Int64

	id       storage.Identity
	serverID string
	boot     vtop.UUID
	machine  *fsm.Machine
	store    *storage.Store
	mux      *transport.Mux
	dialer   *transport.Dialer
	resends  resend.Table
	// core is nil until the process listens.
	core atomic.Pointer[cluster.Core]

	mu      sync.Mutex
	closing bool
	closed  chan struct{} // once close is done
	wg      sync.WaitGroup
}

func (p *process) name() string { return string(p.host.name) }

// Host implements simnet.Process.
func (p *process) Host() string { return p.name() }

// Dead implements simnet.Process.
func (p *process) Dead() bool { return p.dead.Load() }

// DialContext implements transport.NetDialer: an address is the name of a host.
func (p *process) DialContext(ctx context.Context, _, to string) (net.Conn, error) {
	return p.host.world.net.Dial(ctx, p, to)
}

func (p *process) self() transport.Self {
	return transport.Self{
		Name: p.host.name, Cluster: p.host.world.cluster, Generation: 1, Storage: p.id.Storage, Incarnation: p.id.Incarnation,
		ServerID: p.serverID,
	}
}

// start restores the host's power and starts a process, unless one exists.
func (h *host) start() {
	h.mu.Lock()
	taken := h.starting || h.proc != nil
	h.starting = h.starting || !taken
	h.mu.Unlock()
	if taken {
		return
	}
	p := h.open()
	h.mu.Lock()
	h.starting, h.proc = false, p
	h.mu.Unlock()
	if p == nil {
		return
	}
	w := h.world
	w.ledger.join(p)
	w.trace.note("%s: started, incarnation %d", h.name, p.id.Incarnation)
	p.spawn(func(context.Context) { w.ledger.feed(p) })
	p.spawn(p.join)
	p.spawn(p.catchUp)
}

// open initializes a process up to the point where it listens. It returns nil on failure.
func (h *host) open() *process {
	w := h.world
	w.net.SetOff(string(h.name), false)
	p := &process{host: h, closed: make(chan struct{}), boot: w.uuid(), serverID: fmt.Sprintf("%s-%d", h.name, h.disks),
		log: w.log.Named(string(h.name))}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.goal.Store(-1)
	p.disk = &disk{p: p, rng: simnet.Rand(w.seed, fmt.Sprintf("disk %s %d", h.name, w.starts.Add(1)))}
	h.fs.SetHook(p.disk.hook)
	p.machine = fsm.New(fsm.Options{Clock: w.clock})
	var err error
	if p.store, err = storage.Open(h.fs, "/store", storage.Options{
		Fence: p.machine.Leases(), Log: p.log, Reserve: 1, OpenFiles: 64, IndexBytes: 512,
		JournalBytes: [...]int64{16 << 10, 64 << 10, 256 << 10}[w.seed%3], OnDamage: p.damaged,
		JournalInterval: 5 * time.Millisecond, OpenLazily: true, CheckpointBytes: 256,
		SmallRoundBytes: [...]int64{0, 0, 0, 100, 120}[w.seed%5], // with a low limit, rounds are synced in pieces
	}); err != nil {
		w.oracle.fail("open the store of %s: %v", h.name, err)
		return nil
	}
	p.id = p.store.Identity()
	if p.id.Cluster.IsZero() {
		if err := p.store.SetCluster(w.cluster); err != nil {
			w.oracle.fail("set the cluster id in the store of %s: %v", h.name, err)
			return nil
		}
	}
	if err := p.store.SetLevel(uint32(cmp.Or(w.plan.level, fsm.LevelMax))); err != nil {
		w.oracle.fail("record the feature level in the store of %s: %v", h.name, err)
		return nil
	}
	w.oracle.opened(p)
	if index := h.snapshot; index > 0 {
		p.machine.Replace(reload(w.ledger.at(index)))
	}
	opt := transport.Options{Self: p.self, Log: p.log, Dialer: p}
	p.mux, err = transport.Serve(w.net.Listen(p), opt)
	if err == nil {
		p.dialer, err = transport.NewDialer(opt)
	}
	if err == nil {
		err = p.startCore()
	}
	if err != nil {
		w.oracle.fail("start %s: %v", h.name, err)
		return nil
	}
	p.disk.with(func() { p.disk.live = true })
	return p
}

func (p *process) damaged(d storage.Damage) {
	p.host.world.trace.note("%s: damage: %+v", p.name(), d)
	// No fault changes synced bytes, so vtop has stored wrong ones. A repair would hide that from the final comparison.
	if d.Hole && !p.Dead() {
		p.host.world.oracle.fail("I9: sealed segment %d of range %d on %s is damaged: %s", d.Base, d.Range.Index, p.name(),
			d.Reason)
	}
	if core := p.core.Load(); core != nil {
		core.Engine().Damaged(d)
	}
}

// startCore starts the core on the simulated metadata and network. Compared with a real node, it has shorter timeouts
// and fewer heartbeats, and no disk watchdog.
func (p *process) startCore() error {
	w := p.host.world
	cfg := cluster.Config{
		Name: p.host.name, NodeTimeout: 2 * time.Second, LeaseTime: 4 * time.Second, HealAfter: 8 * time.Second, Log: p.log,
		Backup: p.backupSettings(),
	}
	core, err := cluster.StartCore(cfg, p.machine, p.store, p.mux, cluster.Env{
		Self: p.self, Clock: w.clock,
		Quorum: quorum{p}, Voters: w.names, CaughtUp: p.caughtUp, CatchUp: p.readMetadata, VoterGone: func(vtop.NodeName) {},
		Network: peers{p}, Address: func(n vtop.NodeName) (string, bool) { return string(n), true }, Dialer: p,
		DialHeartbeat: func(ctx context.Context, to transport.Target) (*transport.Stream, error) {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			return p.dialer.DialStream(ctx, to, transport.Heartbeat)
		},
		Disk: func() (time.Duration, bool) { return 0, false }, FreeBytes: func() uint64 { return 0 },
		SyncTime: p.disk.syncTime, BeforeMarkers: p.markerDelay(),
		Tuning: cluster.Tuning{
			BeatInterval: 400 * time.Millisecond, PromotionDeadline: 4 * time.Second, BalanceEvery: 5 * time.Second,
			HomeAfter: 6 * time.Second, TargetInterval: 2 * time.Second, RepairChunks: 4,
		},
	})
	if err == nil {
		p.core.Store(core)
	}
	return err
}

func (p *process) engine() *replica.Engine { return p.core.Load().Engine() }

// join registers this incarnation, then starts the parts that depend on the registration.
func (p *process) join(ctx context.Context) {
	for !p.register(ctx) {
		if simnet.Sleep(ctx, 200*time.Millisecond) != nil {
			return
		}
	}
	p.mu.Lock() // so that close cannot stop the core meanwhile
	defer p.mu.Unlock()
	if p.closing {
		return
	}
	p.machine.Leases().SetIdentity(p.host.name, p.id.Incarnation)
	if err := p.core.Load().Join(); err != nil {
		p.host.world.oracle.fail("join of %s: %v", p.name(), err)
	}
}

func (p *process) register(ctx context.Context) bool {
	cmd := &fsm.RegisterNode{Name: p.host.name, Identity: fsm.Identity{
		Storage: p.id.Storage, RaftID: p.serverID, Incarnation: p.id.Incarnation, BootNonce: p.boot, MaxLevel: fsm.LevelMax,
		Addresses: fsm.Addresses{Peer: p.name() + ":1", Kafka: p.name() + ":2", Gossip: p.name() + ":3",
			Admin: p.name() + ":4"},
	}}
	if old, known := p.host.world.ledger.now().Node(p.host.name); known {
		cmd.Expected = old.Incarnation
		if old.Pending != nil {
			cmd.ClaimantGone = old.Pending.Storage // a host runs one process, and this is it
		}
	}
	out, err := p.propose(ctx, cmd)
	if err == nil && out.Refusal != nil && out.Refusal.Code == fsm.CodeRestoredCopy {
		p.host.world.oracle.fail("I10: registration of %s, incarnation %d, was refused: %v", p.name(), p.id.Incarnation,
			out.Refusal)
	}
	return err == nil && out.Refusal == nil
}

// catchUp asks for the index that this process must have applied before it does anything.
func (p *process) catchUp(ctx context.Context) {
	for {
		index, err := p.host.world.ledger.readIndex(ctx, p)
		if err == nil {
			p.goal.Store(int64(index))
			return
		}
		if simnet.Sleep(ctx, 100*time.Millisecond) != nil {
			return
		}
	}
}

// readMetadata returns nil once this process has applied all commands committed before the call.
func (p *process) readMetadata(ctx context.Context) error {
	index, err := p.host.world.ledger.readIndex(ctx, p)
	if err != nil {
		return err
	}
	return p.machine.WaitApplied(ctx, index)
}

func (p *process) caughtUp() bool {
	goal := p.goal.Load()
	return goal >= 0 && p.machine.Applied() >= uint64(goal)
}

func (p *process) propose(ctx context.Context, cmd fsm.Command) (fsm.Outcome, error) {
	return p.host.world.ledger.propose(ctx, p, cmd)
}

// quorum is the controller's interface to the metadata group.
type quorum struct{ p *process }

// IsLeader implements controller.Quorum.
func (q quorum) IsLeader() bool { return q.p.host.world.ledger.leads(q.p) }

// Term implements controller.Quorum.
func (q quorum) Term() uint64 { return q.p.host.world.ledger.viewOf(q.p).term }

// VerifyLeader implements controller.Quorum.
func (q quorum) VerifyLeader(ctx context.Context) error {
	return q.p.host.world.ledger.verify(ctx, q.p)
}

// Propose implements controller.Quorum.
func (q quorum) Propose(ctx context.Context, cmd fsm.Command) (fsm.Outcome, error) {
	return q.p.propose(ctx, cmd)
}

// stop shuts down gracefully. The process keeps serving for a limited time while its leases move to other nodes.
func (h *host) stop() {
	p := h.running()
	if p == nil {
		return
	}
	p.core.Load().TransferAll(p.ctx)
	if h.running() != p {
		return // another fault killed it
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	p.close(ctx)
	h.world.oracle.dies(p)
	if p.dead.Load() { // it was killed during the shutdown
		h.killIfCurrent(p, true)
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.proc == p {
		h.proc = nil
		p.dead.Store(true)
		h.world.net.Sever(p, false)
		h.world.ledger.leave(p)
	}
}

// reap closes the components of a dead process.
func (p *process) reap() {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	p.close(ctx)
}

// close closes the parts in the order of cluster.Node. A second call waits for the first.
func (p *process) close(ctx context.Context) {
	p.mu.Lock()
	again := p.closing
	p.closing = true
	p.mu.Unlock()
	if again {
		<-p.closed
		return
	}
	defer close(p.closed)
	if p.dead.Load() {
		p.cancel()
		p.wg.Wait()
	}
	err := p.core.Load().Stop(ctx)
	if n := p.engine().Metrics().OrphanedSpans; n > 0 {
		p.host.world.oracle.fail("T1: %s has aborted %d spans that no transaction and no due marker covered", p.name(), n)
	}
	p.cancel()
	p.wg.Wait()
	_ = errors.Join(err, p.mux.Close(), p.dialer.Close()) // errors no longer matter
	if err := p.store.Close(); err != nil && !p.dead.Load() {
		p.host.world.trace.note("%s: close the store: %v", p.name(), err)
	}
}
