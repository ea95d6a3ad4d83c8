package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/test/simnet"
)

const (
	// electionTimeout is how long a host waits for a leader before it starts an election, plus up to 50% jitter.
	electionTimeout = 800 * time.Millisecond
	electionLook    = 150 * time.Millisecond
)

// errNotProposed means that the command certainly did not enter the log.
var errNotProposed = errors.New("not proposed")

// ledger replaces Raft. It is one log of commands, which a leader with a majority extends and each host applies at
// its own pace. Hosts may have a stale view of the leadership; a deposed leader's verification and proposals then
// fail. The next leader commits or drops the uncommitted entries. Raft's storage is not simulated, so committed
// entries are never lost.
type ledger struct {
	world *world

	mu      sync.Mutex
	rng     *rand.Rand
	state   *fsm.State
	cmds    []fsm.Command
	states  []*fsm.State // after each command
	grown   chan struct{}
	pending []*entry
	term    uint64
	leader  vtop.NodeName
	// views holds each process's view of the leadership.
	views map[*process]*view
}

// view is one process's view of the leadership.
type view struct {
	term   uint64
	leader vtop.NodeName
	heard  time.Time     // last contact with its leader
	wait   time.Duration // its election timeout
	ready  uint64        // the term whose barrier it has passed as leader
}

// entry is a command that the leader has accepted but not committed.
type entry struct {
	cmd  fsm.Command
	term uint64
	done chan struct{}
	out  fsm.Outcome
	err  error
}

func newLedger(w *world) *ledger {
	return &ledger{
		world: w, rng: simnet.Rand(w.seed, "ledger"), state: fsm.NewState(), grown: make(chan struct{}),
		views: map[*process]*view{},
	}
}

func (g *ledger) join(p *process) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.views[p] = &view{heard: time.Now(), wait: g.electionTimeoutLocked()}
}

func (g *ledger) leave(p *process) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.views, p)
}

func (g *ledger) electionTimeoutLocked() time.Duration {
	return electionTimeout + time.Duration(g.rng.Int64N(int64(electionTimeout/2)))
}

// majority reports whether a host reaches running processes on a majority of all hosts.
func (g *ledger) majority(name vtop.NodeName) bool {
	n := 0
	for _, h := range g.world.hosts {
		if p := h.running(); p != nil && g.world.net.Connected(string(name), string(h.name)) {
			n++
		}
	}
	return n > len(g.world.hosts)/2
}

// elect runs one round of elections, in the order of the hosts.
func (g *ledger) elect() {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	for _, h := range g.world.hosts {
		p := h.running()
		v := g.views[p]
		if p == nil || v == nil || g.world.net.Frozen(string(h.name)) {
			continue
		}
		g.listenLocked(p, v, now)
		if now.Sub(v.heard) < v.wait {
			continue
		}
		v.leader, v.ready = "", 0
		if g.majority(h.name) {
			g.wonLocked(p, v, "election timeout")
		} else {
			v.heard, v.wait = now, g.electionTimeoutLocked()
		}
	}
	g.commitLocked(len(g.pending))
}

// listenLocked updates a process's view from the leaders that it can reach.
func (g *ledger) listenLocked(p *process, v *view, now time.Time) {
	if v.leader == p.host.name { // a leader that reaches no majority steps down
		if g.majority(p.host.name) && v.term == g.term {
			v.heard = now
			if v.ready != v.term && p.machine.Applied() >= uint64(len(g.cmds)) {
				v.ready = v.term
			}
		}
	}
	for _, h := range g.world.hosts {
		q := h.running()
		other := g.views[q]
		if q == nil || q == p || other == nil || other.leader != h.name || other.term < v.term ||
			!g.world.net.Connected(string(p.host.name), string(h.name)) {
			continue
		}
		if other.term > v.term || v.leader != h.name {
			v.term, v.leader, v.ready = other.term, h.name, 0
		}
		v.heard = now
	}
}

// wonLocked makes a process the leader, and commits the previous leader's pending entries that reached the new one.
func (g *ledger) wonLocked(p *process, v *view, why string) {
	g.commitLocked(g.rng.IntN(len(g.pending) + 1))
	for _, e := range g.pending {
		e.err = errors.New("the leadership moved before it was committed")
		close(e.done)
	}
	g.pending = nil
	g.term++
	g.leader = p.host.name
	v.term, v.leader, v.heard, v.ready, v.wait = g.term, g.leader, time.Now(), 0, g.electionTimeoutLocked()
	g.world.trace.note("metadata: %s leads term %d: %s", g.leader, g.term, why)
}

// depose transfers the leadership to another host immediately, if that host reaches a majority.
func (g *ledger) depose(to *host) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p := to.running()
	if v := g.views[p]; p != nil && v != nil && to.name != g.leader && g.majority(to.name) {
		g.wonLocked(p, v, "by the plan")
	}
}

// commitLocked commits up to n of the pending entries, while their leader leads and has a majority.
func (g *ledger) commitLocked(n int) {
	for ; n > 0 && len(g.pending) > 0; n-- {
		e := g.pending[0]
		if e.term != g.term || !g.majority(g.leader) {
			return
		}
		g.pending = g.pending[1:]
		index := uint64(len(g.cmds)) + 1
		before := g.state
		after, outs := before.Apply(index, e.cmd)
		g.state, g.cmds, g.states = after, append(g.cmds, e.cmd), append(g.states, after)
		e.out = outs[0]
		close(e.done)
		close(g.grown)
		g.grown = make(chan struct{})
		g.world.oracle.decided(index, e.cmd, e.out, before, after)
	}
}

// now returns the state after all committed commands.
func (g *ledger) now() *fsm.State {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.state
}

// viewOf returns a process's view of the leadership.
func (g *ledger) viewOf(p *process) view {
	g.mu.Lock()
	defer g.mu.Unlock()
	if v := g.views[p]; v != nil {
		return *v
	}
	return view{}
}

// leads reports whether a process considers itself the leader and has passed its barrier.
func (g *ledger) leads(p *process) bool {
	v := g.viewOf(p)
	return v.leader == p.host.name && v.term != 0 && v.ready == v.term
}

// verify proves that a process led when it was called.
func (g *ledger) verify(ctx context.Context, p *process) error {
	v := g.viewOf(p)
	if v.leader != p.host.name {
		return fmt.Errorf("%w: not the leader", errNotProposed)
	}
	if err := simnet.Sleep(ctx, 2*g.world.net.Delay(p.name(), "raft")); err != nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.term != v.term || g.leader != p.host.name || !g.majority(p.host.name) {
		return errors.New("no majority confirms the leadership")
	}
	return nil
}

// propose sends a command to the leader and returns the outcome. Like cluster/meta, it retries a command that was
// certainly not proposed. It retries after an unknown outcome only if the command is idempotent.
func (g *ledger) propose(ctx context.Context, p *process, cmd fsm.Command) (fsm.Outcome, error) {
	raw, err := fsm.Encode(cmd)
	if err != nil {
		return fsm.Outcome{}, err
	}
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, 30*time.Second)
		defer cancel()
	}
	unknown := false
	for pause := 20 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		out, err := g.proposeOnce(ctx, p, raw)
		var refusal *fsm.Refusal
		if err == nil || errors.As(err, &refusal) {
			return out, err
		}
		unknown = unknown || !errors.Is(err, errNotProposed)
		if p.dead.Load() {
			return out, fmt.Errorf("%s: %w", fsm.OpOf(cmd), vtop.ErrClosed)
		}
		if unknown && !fsm.Repeatable(cmd) || simnet.Sleep(ctx, pause) != nil {
			if unknown {
				return out, fmt.Errorf("%s: %w: %w", fsm.OpOf(cmd), vtop.ErrTimeout, err)
			}
			return out, fmt.Errorf("%s: %w: %w", fsm.OpOf(cmd), vtop.ErrNotReady, err)
		}
	}
}

func (g *ledger) proposeOnce(ctx context.Context, p *process, raw []byte) (fsm.Outcome, error) {
	v := g.viewOf(p)
	if v.leader == "" || p.dead.Load() {
		return fsm.Outcome{}, errNotProposed
	}
	n, to := g.world.net, string(v.leader)
	if to != p.name() {
		if ok, _ := n.Passes(p.name(), to); !ok {
			if err := simnet.Sleep(ctx, 300*time.Millisecond); err != nil {
				return fsm.Outcome{}, err
			}
			return fsm.Outcome{}, errNotProposed
		}
		if err := n.Carry(ctx, p.name(), to); err != nil {
			return fsm.Outcome{}, err
		}
	}
	if leader := g.world.process(v.leader); leader != nil && leader.disk.logWrite() > 0 {
		if err := simnet.Sleep(ctx, 2*leader.disk.logWrite()); err != nil { // the write in progress, and its own
			return fsm.Outcome{}, err
		}
	}
	e, err := g.take(v.leader, raw)
	if err != nil {
		return fsm.Outcome{}, err
	}
	if err := simnet.Sleep(ctx, 2*n.Delay(to, "raft")); err != nil {
		return fsm.Outcome{}, err
	}
	g.mu.Lock()
	for i, at := range g.pending {
		if at == e {
			g.commitLocked(i + 1)
			break
		}
	}
	g.mu.Unlock()
	select {
	case <-e.done:
	case <-ctx.Done():
		return fsm.Outcome{}, context.Cause(ctx)
	}
	if e.err != nil {
		return fsm.Outcome{}, e.err
	}
	if to != p.name() {
		if n.Chance(to, p.name(), 0.01) {
			return fsm.Outcome{}, errors.New("the answer to the proposal was lost")
		}
		if err := n.Carry(ctx, to, p.name()); err != nil {
			return fsm.Outcome{}, err
		}
	}
	return e.out, p.machine.WaitApplied(ctx, e.out.Index)
}

// take handles a proposal on the leader.
func (g *ledger) take(name vtop.NodeName, raw []byte) (*entry, error) {
	cmd, err := fsm.Decode(raw)
	if err != nil {
		return nil, err
	}
	p := g.world.process(name)
	g.mu.Lock()
	defer g.mu.Unlock()
	v := g.views[p]
	if p == nil || v == nil || v.leader != name || v.term != g.term {
		return nil, errNotProposed
	}
	if v.ready == v.term {
		if err := p.machine.State().CheckProposal(cmd); err != nil {
			return nil, err
		}
	}
	e := &entry{cmd: cmd, term: v.term, done: make(chan struct{})}
	g.pending = append(g.pending, e)
	return e, nil
}

// readIndex returns an index that covers all commands committed before the call.
func (g *ledger) readIndex(ctx context.Context, p *process) (uint64, error) {
	v := g.viewOf(p)
	if v.leader == "" {
		return 0, errNotProposed
	}
	if v.leader != p.host.name {
		if err := g.world.net.Carry(ctx, p.name(), string(v.leader)); err != nil {
			return 0, err
		}
	}
	q := g.world.process(v.leader)
	if q == nil || !g.leads(q) {
		return 0, errNotProposed
	}
	if err := g.verify(ctx, q); err != nil {
		return 0, err
	}
	index := g.now().Index() // the leader may have applied less
	if v.leader != p.host.name {
		return index, g.world.net.Carry(ctx, string(v.leader), p.name())
	}
	return index, nil
}
