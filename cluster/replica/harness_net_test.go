package replica

import (
	"context"
	"fmt"
	"sync"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
)

// ledger replaces Raft with one list of commands. Each node applies them in its own goroutine, so that a test can make
// a node lag.
type ledger struct {
	mu      sync.Mutex
	state   *fsm.State
	cmds    []fsm.Command
	grown   chan struct{}
	refuses func(fsm.Command) error // may fail a command before it is appended; nil accepts all

	snapshot *fsm.State // the state that a node starts with; nil unless the metadata was recovered
}

func newLedger() *ledger { return &ledger{state: fsm.NewState(), grown: make(chan struct{})} }

func (l *ledger) propose(cmd fsm.Command) (fsm.Outcome, error) {
	raw, err := fsm.Encode(cmd)
	if err != nil {
		return fsm.Outcome{}, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.refuses != nil {
		if err := l.refuses(cmd); err != nil {
			return fsm.Outcome{}, err
		}
	}
	copied, err := fsm.Decode(raw)
	if err != nil {
		return fsm.Outcome{}, err
	}
	next, outs := l.state.Apply(uint64(len(l.cmds))+1, copied)
	l.state, l.cmds = next, append(l.cmds, copied)
	close(l.grown)
	l.grown = make(chan struct{})
	return outs[0], nil
}

// next returns the command at index or, if it does not exist yet, a channel that is closed when the list grows.
func (l *ledger) next(index uint64) (fsm.Command, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if index <= uint64(len(l.cmds)) {
		return l.cmds[index-1], nil
	}
	return nil, l.grown
}

// network is the real network, except that it remembers its streams so that cutOff can close them.
type network struct {
	transport.Nodes
	n *node
}

func (w network) Dial(ctx context.Context, to vtop.NodeName) (*transport.Stream, error) {
	n := w.n
	stream, err := w.Nodes.Dial(ctx, to)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.cut[to] { // cut off while dialing
		stream.Close()
		return nil, fmt.Errorf("%w: %s", transport.ErrUnreachable, to)
	}
	n.streams[to] = stream
	return stream, nil
}

// cutOff breaks the connections to the given nodes, including those being opened, and prevents new ones until the nodes
// are removed from n.cut. No data gets through after it returns.
func (n *node) cutOff(to ...vtop.NodeName) {
	n.mu.Lock()
	for _, other := range to {
		n.cut[other] = true
		if stream := n.streams[other]; stream != nil {
			stream.Close()
		}
	}
	n.mu.Unlock()
	n.engine.breakConnections()
}

func (n *node) target(to vtop.NodeName) (transport.Target, error) {
	n.mu.Lock()
	cut := n.cut[to]
	n.mu.Unlock()
	addr := n.c.address(to)
	if cut || addr == "" {
		return transport.Target{}, fmt.Errorf("%w: %s", transport.ErrUnreachable, to)
	}
	return transport.Target{Name: to, Addr: addr}, nil
}

var addresses sync.Map // by cluster and node name; nodes start and stop while others dial

type addressKey struct {
	c    *cluster
	name vtop.NodeName
}

func (c *cluster) address(name vtop.NodeName) string {
	if v, ok := addresses.Load(addressKey{c, name}); ok {
		return v.(string)
	}
	return ""
}
