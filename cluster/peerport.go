package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/cluster/internal/foreign"
	"github.com/vtop-log/vtop/cluster/meta"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/transport/tlsid"
	"github.com/vtop-log/vtop/wait"
)

// peerPort decides which nodes may use the peer port, and finds the other nodes. It is safe for concurrent use.
type peerPort struct {
	cfg   *Config
	state func() *fsm.State
	// joined reports whether this node is a member of its cluster.
	joined func() bool

	mux    *transport.Mux
	client *transport.Client
	// opened is set after meta and the node's core; the port accepts connections before that.
	meta   *meta.Meta
	opened atomic.Bool

	nodesChanged wait.Signal
	// removal is set once a peer reports that this node was removed from the cluster.
	removal atomic.Pointer[error]
	// foreign has the nodes of other clusters that this node has met.
	foreign foreign.Nodes
}

func (p *peerPort) open(self func() transport.Self) (err error) {
	opt := transport.Options{Self: self, TLS: p.cfg.TLS, Log: p.cfg.Log, Admit: p.admit,
		AllowTransfer: p.allowTransfer, Heard: p.heard, Refused: p.auditRefusal, Foreign: p.foreign.Note,
		Dialer: p.cfg.Host.Dialer}
	if files := p.cfg.OpenFiles; files > 0 && files < 512 { // few files: silent connections must not take them all
		opt.MaxPending = max(files/2, 16)
	}
	if p.mux, err = p.cfg.Host.listen(p.cfg.PeerBind, opt); err != nil {
		return fmt.Errorf("peer port: %w", err)
	}
	p.client, err = transport.NewClient(opt)
	return err
}

// admit decides whether a node of this cluster may use the peer port for more than joining (transport.Options.Admit).
func (p *peerPort) admit(from transport.Caller, access transport.Access) error {
	err := member(p.state(), from.Self)
	if err == nil || errors.Is(err, transport.ErrRemoved) || access != transport.AccessRaft {
		return err
	}
	// This node does not know a Raft leader that registered while it was down, and can only learn about it from that
	// leader. So a node without a leader accepts Raft traffic from every server that was not removed. Raft's own
	// checks of terms and logs keep this safe.
	if !p.opened.Load() {
		return nil
	}
	if leader, ok := p.meta.LeaderName(); ok && leader != from.Name {
		return err
	}
	return nil
}

// heard is called when a member of a cluster connects to this node before it has joined one.
func (p *peerPort) heard(from transport.Caller) {
	if p.opened.Load() {
		p.meta.Heard(from)
	}
}

// member returns nil if the caller is a registered node and uses its registered data directory. Only a removal is a
// permanent error, because the other cases may be resolved by metadata that this node has not applied yet.
func member(st *fsm.State, from transport.Self) error {
	node, known := st.Node(from.Name)
	switch {
	case !known:
		return fmt.Errorf("%w: node %q is not registered in this cluster", vtop.ErrNotReady, from.Name)
	case node.Storage != from.Storage:
		return fmt.Errorf("%w: node %q has data directory %s, but %s is registered: "+
			"run 'vtopctl node replace %s %s' to admit it",
			vtop.ErrNotReady, from.Name, from.Storage, node.Storage, from.Name, from.Name)
	case node.State == fsm.NodeGone:
		return fmt.Errorf("%w: start node %q with an empty data directory to have it join again", transport.ErrRemoved,
			from.Name)
	}
	return nil
}

// recheck closes the connections of nodes that were removed or replaced, and those to earlier starts of a node.
func (p *peerPort) recheck(ctx context.Context) {
	for p.nodesChanged.Wait(ctx) {
		p.mux.Recheck()
		p.client.CloseEnded(func(peer transport.Caller) bool {
			node, known := p.state().Node(peer.Name)
			return known && node.Storage == peer.Storage && node.Incarnation > peer.Incarnation
		})
	}
}

// AdmitToAdmin decides whether another node may use this node's admin port with its certificate. It checks only the
// name, because the admin protocol does not identify the caller's data directory.
func (n *Node) AdmitToAdmin(name vtop.NodeName) error {
	node, known := n.State().Node(name)
	switch {
	case name == n.cfg.Name:
		return nil
	case !known:
		return fmt.Errorf("node %q is not registered in this cluster", name)
	case node.State == fsm.NodeGone:
		return fmt.Errorf("node %q was removed from the cluster", name)
	}
	return nil
}

// allowTransfer enforces the allowlist for segment transfers. It is called only for registered nodes.
func (p *peerPort) allowTransfer(from transport.Caller) error {
	if !p.joined() || !p.meta.CaughtUp() {
		return fmt.Errorf("%w: node %q has not loaded the list of registered nodes yet", vtop.ErrNotReady, p.cfg.Name)
	}
	if only := p.cfg.TransferAllow; len(only) > 0 && !slices.Contains(only, from.Name) {
		return fmt.Errorf("--transfer-allow lists only %v: add the node to it", only)
	}
	return nil
}

// auditRefusal reports a certificate or a node that the peer port has refused. The trail sums repeats.
func (p *peerPort) auditRefusal(r transport.Refusal) {
	if p.cfg.Audit == nil {
		return
	}
	e := audit.Event{Principal: "Operator:", Request: "Peer request", Resource: "Port:peer", Result: audit.Denied,
		Reason: r.Err.Error()}
	if r.Sender.Role != tlsid.Operator && r.Sender.Role != tlsid.Viewer {
		e.Principal = "Node:"
	}
	e.Principal += cmp.Or(string(r.Sender.Name), "ANONYMOUS")
	e.Address, _, _ = net.SplitHostPort(r.Addr)
	if r.Handshake {
		e.Request, e.Result = "TLS handshake", audit.Unauthenticated
	}
	p.cfg.Audit.Refusal(e)
}

func (p *peerPort) address(node vtop.NodeName) (string, bool) {
	a, ok := p.meta.NodeAddress(node)
	return a.Peer, ok && a.Peer != ""
}

// target looks up a node's peer address.
func (p *peerPort) target(node vtop.NodeName) (transport.Target, error) {
	addr, ok := p.address(node)
	if !ok {
		return transport.Target{}, fmt.Errorf("%w: the address of node %q is unknown", vtop.ErrNotReady, node)
	}
	return transport.Target{Name: node, Addr: addr}, nil
}

// nodes calls other nodes by name.
func (p *peerPort) nodes() transport.Nodes {
	return transport.Nodes{Client: p.client, Target: p.target}
}

// dialHeartbeat opens a heartbeat stream. The refusal of a voter is how a node learns that it was removed.
func (p *peerPort) dialHeartbeat(ctx context.Context, to transport.Target) (*transport.Stream, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	stream, err := p.client.DialStream(ctx, to, transport.Heartbeat)
	p.noteRemoval(err)
	return stream, err
}

// noteRemoval records and logs the first error that reports that this node was removed.
func (p *peerPort) noteRemoval(err error) {
	if errors.Is(err, transport.ErrRemoved) && p.removal.CompareAndSwap(nil, &err) {
		p.cfg.Log.Error("this node was removed from the cluster", "error", err)
	}
}

func (p *peerPort) hasRaftLeader(ctx context.Context, voter transport.Target) (bool, error) {
	resp, err := transport.Identify.CallAt(ctx, p.client, voter, &peerpb.IdentifyRequest{})
	return resp.GetLeaderContact() && resp.GetLeader() != nil, err
}
