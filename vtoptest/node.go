package vtoptest

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/vtop-log/vtop/internal/node"
	"github.com/vtop-log/vtop/internal/service/selffault"
)

// Node is one node of a Cluster.
type Node struct {
	cluster  *Cluster
	settings node.Config

	// current is nil while the node is down. It changes only under mu.
	current atomic.Pointer[process]
	// starting is set during a restart.
	starting atomic.Bool
	// ending waits for the goroutines and files of a process that was killed, or has failed.
	ending sync.WaitGroup

	// mu is held during a start, a stop and a fault.
	mu sync.Mutex
	// failure is why a process has ended by itself.
	failure error
	closed  bool
}

// process is one start of a node.
type process struct {
	*node.Node
	network *selffault.Network
	paused  atomic.Bool

	// ended is closed, and result set, when the one call of end that counts has returned.
	once   sync.Once
	ended  chan struct{}
	result error
}

// end calls stop, unless the process is ending already. It returns the result of the first call.
func (p *process) end(stop func() error) error {
	p.once.Do(func() {
		defer close(p.ended)
		p.result = stop()
	})
	return p.result
}

// stopOnFailure stops a node that cannot continue, where vtopd would exit. It returns when the process has ended.
func (p *process) stopOnFailure() {
	select {
	case <-p.Failed():
		_ = p.end(p.Stop) // kill reports it
	case <-p.ended:
	}
}

// Name returns n1 for the first node, n2 for the second, and so on.
func (n *Node) Name() string { return string(n.settings.Name) }

// Kill ends the node as kill -9 does: its connections close, its ports refuse new ones, and it transfers no lease.
// Other nodes then take over its ranges, usually in less than a second. It stays down until Restart.
func (n *Node) Kill() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.kill()
}

func (n *Node) kill() {
	p := n.current.Swap(nil)
	if p == nil {
		return
	}
	if p.hasFailed() {
		n.failure = errors.Join(n.failure, fmt.Errorf("node %s has failed: %w", n.Name(), p.end(p.Stop)))
		return
	}
	finish := p.Kill()
	n.ending.Go(func() { _ = p.end(func() error { finish(); return nil }) })
}

func (p *process) hasFailed() bool {
	select {
	case <-p.Failed():
		return true
	default:
		return false
	}
}

// Pause silences the node until Resume, like a machine that hangs or loses its network. Its connections stay open, but
// neither clients nor other nodes get an answer. Other nodes take over its ranges after three seconds. A client that
// talks only to this node waits for its own timeouts. Pause does nothing to a killed node.
func (n *Node) Pause() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if p := n.current.Load(); p != nil {
		p.paused.Store(true)
		p.network.Cut(math.MaxInt64)
	}
}

// Resume ends a pause. The node then gets the requests that were sent to it meanwhile, unless the pause was so long
// that it resets their connections.
func (n *Node) Resume() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.resume()
}

func (n *Node) resume() {
	if p := n.current.Load(); p != nil {
		p.network.Reconnect()
		p.paused.Store(false)
	}
}

// Restart starts the node again, with its data. A node that still runs is first resumed, and stopped as by SIGTERM: it
// transfers its leases, and sends its clients to the new leaders. Restart returns once the node is ready. While most
// nodes are killed or paused, it transfers nothing and does not wait, because no node can become ready.
//
// Half a minute later, the cluster moves leases back to the node, except those that MoveLease has moved.
func (n *Node) Restart(t testing.TB) {
	t.Helper()
	if err := n.start(); err != nil {
		t.Fatalf("vtoptest: restart: %v%s", err, n.cluster.log.recent())
	}
	n.cluster.await(t, "restart node "+n.Name(), func() error {
		if err := n.cluster.whyUnsettled(); !errors.Is(err, errNoMajority) {
			return err
		}
		return nil
	})
}

// start starts a process, after the previous one has ended.
func (n *Node) start() (err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return fmt.Errorf("the test that has started the cluster of node %s is over", n.Name())
	}
	n.starting.Store(true)
	defer n.starting.Store(false)
	n.stop()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	p, settings := &process{network: new(selffault.Network), ended: make(chan struct{})}, n.settings
	settings.Network = p.network
	n.cluster.owner.run(func() { p.Node, err = node.Start(ctx, settings, n.cluster.log.of(n.Name())) })
	if err != nil {
		return fmt.Errorf("start node %s: %w", n.Name(), err)
	}
	n.cluster.owner.run(func() { n.ending.Go(p.stopOnFailure) })
	n.current.Store(p)
	return nil
}

// stop ends the process, with a handover if the cluster can take one.
func (n *Node) stop() {
	n.resume()
	p := n.current.Load()
	if _, err := n.cluster.live(); p != nil && err == nil && !p.hasFailed() {
		n.current.Store(nil)
		_ = p.end(p.Stop) // a step that fails is skipped as in a crash, and the next start checks the files
	}
	n.kill()
	n.ending.Wait()
}

// close ends the node permanently.
func (n *Node) close() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.closed = true
	n.kill()
	n.ending.Wait()
	return n.failure
}

// live returns nil if the node is killed or paused.
func (n *Node) live() *process {
	if p := n.current.Load(); p != nil && !p.paused.Load() {
		return p
	}
	return nil
}

// describe returns "" for a node that runs.
func (n *Node) describe() string {
	switch p := n.current.Load(); {
	case p == nil:
		return "down"
	case p.paused.Load():
		return "paused"
	case p.hasFailed():
		return "broken"
	}
	return ""
}
