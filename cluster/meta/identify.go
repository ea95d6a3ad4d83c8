package meta

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

const (
	// askTimeout limits one request to one peer.
	askTimeout = 1500 * time.Millisecond
	// maxTargets limits the peers in one round.
	maxTargets = 128
)

// answer is the result of an Identify request to one address.
type answer struct {
	addr string
	// join: the address is one of Config.Join.
	join bool
	// self: the address belongs to this node.
	self bool
	resp *peerpb.IdentifyResponse
	err  error
	// forkAt is the index from which the node's Raft log has another history than this node's, or 0. sameLog: the logs
	// were compared, and have one history. See compareLogs.
	forkAt  uint64
	sameLog bool
}

func (a answer) name() vtop.NodeName { return vtop.NodeName(a.resp.GetNode().GetName()) }

func (a answer) cluster() string {
	u, err := transport.UUIDFrom("cluster_id", a.resp.GetClusterId())
	if err != nil || u.IsZero() {
		return ""
	}
	return u.String()
}

func (a answer) storage() string {
	u, _ := transport.UUIDFrom("storage_id", a.resp.GetNode().GetStorageId())
	return u.String()
}

func (a answer) member() member {
	n := a.resp.GetNode()
	return member{Name: a.name(), Storage: a.storage(), ServerID: n.GetServerId(), Peer: n.GetAddresses().GetPeer()}
}

// toIdentify returns the addresses to ask: those of --join, of the pledge, of all known nodes, and of the given
// servers.
func (as *addresses) toIdentify(servers []raft.Server) []answer {
	var out []answer
	seen := map[string]bool{}
	add := func(addr string, join bool) {
		if addr == "" || seen[addr] || len(out) >= maxTargets {
			return
		}
		seen[addr] = true
		out = append(out, answer{addr: addr, join: join, self: addr == as.cfg.Addresses.Peer})
	}
	for _, a := range as.cfg.Join {
		add(a, true)
	}
	seen[as.cfg.Addresses.Peer] = true
	if p := as.cluster.get().Pledge; p != nil {
		for _, f := range p.Members {
			add(f.Peer, false)
		}
	}
	for n := range as.machine.State().Nodes() {
		add(n.Addresses.Peer, false)
	}
	for _, p := range as.known.list() {
		add(p.Addresses.Peer, false)
	}
	for _, srv := range servers {
		add(raftServer(srv).Address, false)
	}
	return out
}

// identifyAll asks all known addresses which node is there, and stores what it learns. The requests also announce this
// node's address.
func (as *addresses) identifyAll(ctx context.Context, servers ...raft.Server) []answer {
	out := as.toIdentify(servers)
	parallel.ForPeers(len(out), func(i int) {
		if a := &out[i]; !a.self {
			a.resp, a.err = as.identifyAndRecord(ctx, transport.Target{Addr: a.addr})
		}
	})
	as.markSelf(out)
	return out
}

// markSelf marks the answers that came from this process itself.
func (as *addresses) markSelf(out []answer) {
	self := as.cfg.Who.Self()
	for i := range out {
		a := &out[i]
		if a.resp != nil && a.name() == self.Name && a.storage() == self.Storage.String() &&
			string(a.resp.GetNode().GetBootNonce()) == string(as.cfg.Boot[:]) {
			a.self, a.resp = true, nil
		}
	}
}

// identifyAndRecord sends an Identify request to a target, and stores what it learns from the answer.
func (as *addresses) identifyAndRecord(ctx context.Context, to transport.Target) (*peerpb.IdentifyResponse, error) {
	resp, err := as.identify(ctx, to)
	if err == nil {
		as.recordReport(resp.GetNode(), to.Addr)
	} else {
		as.checkGeneration(to, err)
	}
	return resp, err
}

func (as *addresses) identify(ctx context.Context, to transport.Target) (*peerpb.IdentifyResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	resp, err := transport.Identify.CallAt(ctx, as.cfg.Peers, to,
		&peerpb.IdentifyRequest{Node: as.nodeInfo(), Names: []string{string(as.name())}})
	if err == nil {
		err = as.refuseOld(ctx, to.Addr, resp)
	}
	if err != nil {
		return nil, err
	}
	return resp, nil
}

func addressesTo(a fsm.Addresses) *peerpb.Addresses {
	return &peerpb.Addresses{Kafka: a.Kafka, Peer: a.Peer, Gossip: a.Gossip, Admin: a.Admin}
}

func addressesFrom(a *peerpb.Addresses) fsm.Addresses {
	return fsm.Addresses{Kafka: a.GetKafka(), Peer: a.GetPeer(), Gossip: a.GetGossip(), Admin: a.GetAdmin()}
}
