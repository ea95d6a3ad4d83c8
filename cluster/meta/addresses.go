package meta

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/wait"
)

// The address of a Raft server is trusted only after the server has answered there. The connection proves the
// node's name, with TLS by its certificate, and the answer has the id of the Raft server. An address that was
// reported by gossip or by another node is only a candidate. It is stored if the server answers there, and does
// not answer at its old address any more.

// addresses knows where the other nodes are, and asks them who they are (identify.go). It is safe for concurrent use.
type addresses struct {
	*process
	known *knownPeers
	// candidates are reported addresses of peers that were not checked yet.
	candidates *candidates
	// oldPeer is set once a node of release 0.1 was reported in the log.
	oldPeer atomic.Bool
	// calling: a node is being asked why it has another Raft server id than expected.
	calling atomic.Bool
}

const (
	// maxCandidates limits the addresses that wait to be checked. More are dropped; the nodes there will report
	// themselves again.
	maxCandidates = 2 * fsm.MaxNodes
	// candidatePause is the time between two rounds of checks. It limits the number of connections if a stranger
	// reports invented addresses.
	candidatePause = 250 * time.Millisecond
)

// candidate is a reported address of a Raft server.
type candidate struct {
	name   vtop.NodeName
	server raft.ServerID
	addr   string
}

// candidateKey includes the source, so that gossip, which may come from a stranger, can't replace an address that
// was reported on the peer port.
type candidateKey struct {
	server   raft.ServerID
	byGossip bool
}

// candidates has the latest address of each server and source until it is checked.
type candidates struct {
	mu   sync.Mutex
	next map[candidateKey]candidate
	more wait.Signal
}

func newCandidates() *candidates {
	return &candidates{next: map[candidateKey]candidate{}, more: wait.NewSignal()}
}

func (cs *candidates) add(c candidate, byGossip bool) {
	key := candidateKey{c.server, byGossip}
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if _, known := cs.next[key]; !known && len(cs.next) >= maxCandidates {
		return
	}
	cs.next[key] = c
	cs.more.Send()
}

func (cs *candidates) take() map[candidateKey]candidate {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	out := cs.next
	cs.next = map[candidateKey]candidate{}
	return out
}

// queueCandidate queues an address for a check, unless it is already known.
func (as *addresses) queueCandidate(c candidate, byGossip bool) {
	if c.name == "" || c.server == "" || c.addr == "" || c.server == as.db().ServerID {
		return
	}
	if p, ok := as.lookup(c.server); !ok || p.Addresses.Peer != c.addr {
		as.candidates.add(c, byGossip)
	}
}

// recordReport handles a node's report about itself. at is the address at which the node answered; empty if it called
// this node.
func (as *addresses) recordReport(n *peerpb.NodeInfo, at string) {
	p, ok := peerFrom(n)
	if !ok || p.ServerID == string(as.db().ServerID) || p.Incarnation == 0 {
		return
	}
	id := raft.ServerID(p.ServerID)
	if old, known := as.lookup(id); p.Addresses.Peer != at || known && old.Addresses.Peer != at {
		as.queueCandidate(candidate{name: p.Name, server: id, addr: p.Addresses.Peer}, false)
		return
	}
	as.remember(p)
}

func (as *addresses) remember(p peer) {
	if as.known.learn(p) {
		as.reconcileNow.Send()
	}
}

func peerFrom(n *peerpb.NodeInfo) (peer, bool) {
	storage, err := transport.UUIDFrom("storage_id", n.GetStorageId())
	return peer{
		Name: vtop.NodeName(n.GetName()), Storage: storage.String(), ServerID: n.GetServerId(),
		Incarnation: vtop.Incarnation(n.GetIncarnation()), Addresses: addressesFrom(n.GetAddresses()),
	}, err == nil
}

// checkCandidates checks the reported addresses while the node runs.
func (as *addresses) checkCandidates() {
	for as.candidates.more.Wait(as.ctx) {
		found := slices.Collect(maps.Values(as.candidates.take()))
		parallel.ForPeers(len(found), func(i int) { as.checkCandidate(as.ctx, found[i]) })
		if wait.Sleep(as.ctx, candidatePause) != nil {
			return
		}
	}
}

// checkCandidate stores an address if the server answers there, and does not answer at its old address.
func (as *addresses) checkCandidate(ctx context.Context, c candidate) {
	if old, known := as.lookup(c.server); known {
		if old.Addresses.Peer == c.addr {
			return
		}
		if _, there := as.serverAt(ctx, candidate{c.name, c.server, old.Addresses.Peer}); there {
			return
		}
	}
	if p, there := as.serverAt(ctx, c); there {
		as.log.Info("a node has a new address", "node", p.Name, "server", p.ServerID, "address", c.addr)
		as.remember(p)
	}
}

// serverAt reports whether the server answers at the address.
func (as *addresses) serverAt(ctx context.Context, c candidate) (peer, bool) {
	resp, err := as.identify(ctx, transport.Target{Name: c.name, Addr: c.addr})
	if err != nil {
		as.log.Debug("a node does not answer at its reported address", "node", c.name, "server", string(c.server), "address",
			c.addr, "error", err)
		return peer{}, false
	}
	p, ok := peerFrom(resp.GetNode())
	if !ok || p.Name != c.name || p.ServerID != string(c.server) {
		return peer{}, false
	}
	p.Addresses.Peer = c.addr
	return p, true
}

// lookup returns the newest known data about a Raft server, from the state machine or from its own answers.
func (as *addresses) lookup(id raft.ServerID) (peer, bool) {
	stored, ok := as.known.byServer(string(id))
	node, known := as.machine.State().Node(raftdb.ServerName(id))
	if known && node.RaftID == string(id) && (!ok || node.Incarnation > stored.Incarnation) {
		return peerOf(node), true
	}
	return stored, ok
}

func peerOf(node *fsm.Node) peer {
	return peer{
		Name: node.Name, Storage: node.Storage.String(), ServerID: node.RaftID,
		Incarnation: node.Incarnation, Registered: node.Incarnation, Boot: node.BootNonce.String(), Addresses: node.Addresses,
	}
}

// targetOf returns where a Raft server can be called.
func (as *addresses) targetOf(id raft.ServerID) (transport.Target, bool) {
	p, ok := as.lookup(id)
	return p.target(), ok
}

// ofNode returns the addresses at which a node last answered, or its registered ones.
func (as *addresses) ofNode(name vtop.NodeName) (fsm.Addresses, bool) {
	if name == as.name() {
		return as.cfg.Addresses, true
	}
	node, ok := as.machine.State().Node(name)
	if !ok {
		p, found := as.known.byName(name)
		return p.Addresses, found
	}
	if p, found := as.known.byServer(node.RaftID); found && p.Incarnation > node.Incarnation {
		return mergeAddresses(p.Addresses, node.Addresses), true
	}
	return node.Addresses, true
}

// ServerAddr implements raft.ServerAddressProvider. It prefers the latest known address, because the one in
// Raft's configuration dates from when the server was added.
func (as *addresses) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	if id == as.db().ServerID {
		return raft.ServerAddress(as.cfg.Addresses.Peer), nil
	}
	if p, ok := as.lookup(id); ok {
		return raftdb.ServerAddress(id, p.Addresses.Peer), nil
	}
	if s := as.server.Load(); s != nil {
		servers := s.Servers()
		for _, srv := range servers {
			if srv.ID == id {
				return srv.Address, nil
			}
		}
	}
	return "", fmt.Errorf("no address is known for raft server %q", id)
}

// rememberNodes stores the registered incarnations of all nodes, so that checkDisk can read them before Raft
// runs.
func (as *addresses) rememberNodes() {
	for n := range as.machine.State().Nodes() {
		if n.Name != as.name() && n.State != fsm.NodeGone {
			as.known.registered(peerOf(n))
		}
	}
}
