package sim

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/controller"
	"github.com/vtop-log/vtop/cluster/liveness"
	"github.com/vtop-log/vtop/cluster/repair"
	"github.com/vtop-log/vtop/cluster/replica"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/test/simnet"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// Timing of the simulated cluster: like cluster.Config and its constants, but shorter and with fewer heartbeats.
const (
	beatInterval      = 400 * time.Millisecond
	nodeTimeout       = 2 * time.Second
	leaseTime         = 4 * time.Second
	promotionDeadline = 4 * time.Second
	healAfter         = 8 * time.Second
)

// process is one start of vtopd on a host. It has the components of cluster.Node, wired the same way.
type process struct {
	host *host
	disk *disk
	log  hclog.Logger

	ctx     context.Context
	cancel  context.CancelFunc
	dead    atomic.Bool // it can no longer affect other processes
	goal    atomic.Int64
	leaving atomic.Bool

	id       storage.Identity
	serverID string
	boot     vtop.UUID
	machine  *fsm.Machine
	store    *storage.Store
	mux      *transport.Mux
	dialer   *transport.Dialer
	tracker  *liveness.Tracker
	receive  *liveness.Receiver
	control  *controller.Controller

	engine atomic.Pointer[replica.Engine]
	runner atomic.Pointer[repair.Runner]
	sender atomic.Pointer[liveness.Sender]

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
		OpenLazily: true, CheckpointBytes: 256,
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
	w.oracle.opened(p)
	if index := h.snapshot; index > 0 {
		p.machine.Replace(reload(w.ledger.at(index)))
	}
	opt := transport.Options{Self: p.self, Log: p.log, Dialer: p}
	p.mux, err = transport.Serve(w.net.Listen(p), opt)
	if err == nil {
		p.dialer, err = transport.NewDialer(opt)
	}
	if err != nil {
		w.oracle.fail("start %s: %v", h.name, err)
		return nil
	}
	p.tracker = liveness.NewTracker(liveness.Limits{Silence: nodeTimeout, DiskStall: time.Second, Behind: leaseTime},
		w.clock)
	p.startControl()
	p.disk.with(func() { p.disk.live = true })
	return p
}

func (p *process) damaged(d storage.Damage) {
	p.host.world.trace.note("%s: damage: %+v", p.name(), d)
	if e := p.engine.Load(); e != nil {
		e.Damaged(d)
	}
}

func (p *process) startControl() {
	w := p.host.world
	p.receive = liveness.NewReceiver(liveness.ReceiverConfig{
		Tracker: p.tracker, Address: func(n vtop.NodeName) (string, bool) { return string(n), true },
		Evidence: func(vtop.NodeName) { p.control.Wake() }, Log: p.log, Dialer: p,
	})
	p.control = controller.Start(controller.Config{
		Self: p.host.name, Machine: p.machine, Quorum: quorum{p}, Tracker: p.tracker, Receiver: p.receive,
		SelfHealth: p.health,
		LogEnds:    p.logEnds, Extend: p.extend, Interval: beatInterval, LogEndTimeout: 200 * time.Millisecond,
		PromotionDeadline: promotionDeadline, BalanceEvery: 5 * time.Second, HomeAfter: 6 * time.Second, HealAfter: healAfter,
		Clock: w.clock, Log: p.log.Named("controller"),
	})
	p.mux.HandleStream(transport.Heartbeat, p.receive.Serve)
}

// join registers this incarnation, then starts the components that depend on the registration.
func (p *process) join(ctx context.Context) {
	for !p.register(ctx) {
		if simnet.Sleep(ctx, 200*time.Millisecond) != nil {
			return
		}
	}
	p.machine.Leases().SetIdentity(p.host.name, p.id.Incarnation)
	engine, err := replica.New(replica.Config{
		Self: p.host.name, Incarnation: func() vtop.Incarnation { return p.id.Incarnation }, Machine: p.machine,
		Store:   p.store,
		Network: peers{p}, Propose: p.propose,
		CaughtUp: p.caughtUp, CatchUp: p.readMetadata, TargetInterval: 2 * time.Second, Log: p.log,
	})
	if err != nil {
		p.host.world.oracle.fail("engine of %s: %v", p.name(), err)
		return
	}
	runner, err := repair.New(repair.Config{
		Self: p.host.name, Incarnation: p.id.Incarnation, Machine: p.machine, Store: p.store, Peers: peers{p},
		Propose:  p.propose,
		CaughtUp: p.caughtUp, Alive: p.alive, Wake: engine.WakeRange, Pressure: engine.Pressure.Level,
		Log: p.log, Chunks: 4,
		Follows: func(r vtop.Range) repair.Following {
			d, err := engine.Describe(r)
			if err != nil {
				return repair.Following{HighWatermark: fsm.NoOffset, Why: err.Error()}
			}
			return repair.Following{HighWatermark: d.HighWatermark, Why: d.Why}
		},
	})
	if err != nil {
		p.host.world.oracle.fail("runner of %s: %v", p.name(), err)
		return
	}
	engine.Serve(p.mux)
	p.engine.Store(engine)
	p.runner.Store(runner)
	p.sender.Store(liveness.StartSender(liveness.SenderConfig{
		Interval: beatInterval, AckTimeout: 2 * nodeTimeout, Voters: p.others, Beat: p.beat, Extend: p.extend,
		Gone: func(vtop.NodeName) {}, Leads: quorum{p}.IsLeader,
		Clock: p.host.world.clock, Log: p.log,
		Dial: func(ctx context.Context, to transport.Target) (*transport.Stream, error) {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			return p.dialer.DialStream(ctx, to, transport.Heartbeat)
		},
	}))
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

func (p *process) extend(sent time.Duration) { p.machine.Leases().SetDeadline(sent + leaseTime) }

func (p *process) health() liveness.Health {
	return liveness.Health{Storage: p.id.Storage, Incarnation: p.id.Incarnation, Leaving: p.leaving.Load(),
		Applied: p.machine.Applied()}
}

func (p *process) beat() *peerpb.Beat {
	return &peerpb.Beat{DiskOk: true, Draining: p.leaving.Load(), AppliedIndex: p.machine.Applied()}
}

func (p *process) others() (out []transport.Target) {
	for _, h := range p.host.world.hosts {
		if h != p.host {
			out = append(out, transport.Target{Name: h.name, Addr: string(h.name)})
		}
	}
	return out
}

func (p *process) alive(name vtop.NodeName) bool {
	if p.machine.Leases().Deadline() <= p.host.world.clock() {
		return name != p.host.name
	}
	return p.tracker.Verdict(name).Alive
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
	p.leaving.Store(true)
	if s := p.sender.Load(); s != nil {
		s.Now()
	}
	p.control.Wake()
	_ = simnet.Sleep(p.ctx, 2*time.Second) // whatever happens meanwhile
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
	if r := p.runner.Load(); r != nil {
		r.Close()
	}
	var err error
	if e := p.engine.Load(); e != nil {
		err = e.Close(ctx)
	}
	p.control.Close()
	if s := p.sender.Load(); s != nil {
		s.Close()
	}
	p.cancel()
	p.wg.Wait()
	_ = errors.Join(err, p.mux.Close(), p.dialer.Close()) // errors no longer matter
	if err := p.store.Close(); err != nil && !p.dead.Load() {
		p.host.world.trace.note("%s: close the store: %v", p.name(), err)
	}
}
