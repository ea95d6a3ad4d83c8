package meta

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/wait"
)

const (
	// knockEvery is the time between two calls to an address at which an emptied node may be starting. The default of
	// --bootstrap-wait is several times as long.
	knockEvery = 200 * time.Millisecond
	// maxKnocks limits the addresses that a node without a leader calls, because all other nodes do the same.
	maxKnocks = 16
	// joinEvery is the number of rounds from one call to the next at an address of --join that no member has.
	joinEvery = 10
)

// knock calls the addresses of nodes that may have lost their disks, so that they don't bootstrap a second cluster
// (bootstrap_listen.go). If they have done so, the calls reveal it to both clusters. It runs for as long as the node
// belongs to a cluster.
//
// A call does not wait for the one before it. That one may hang, because the machine was not there yet.
func (m *Meta) knock() {
	for round := 0; round == 0 || wait.Sleep(m.ctx, wait.UntilTick(knockEvery)) == nil; round++ {
		addrs := m.missing()
		if round%joinEvery == 0 && m.HasLeaderContact() {
			addrs = append(addrs, m.unregisteredJoins()...)
		}
		for _, addr := range addrs {
			m.group.Go(func() {
				ctx, cancel := context.WithTimeout(m.ctx, askTimeout)
				defer cancel()
				// Only the arrival counts, not the answer.
				_, _ = transport.Identify.CallAt(ctx, m.cfg.Peers, transport.Target{Addr: addr}, &peerpb.IdentifyRequest{})
			})
		}
	}
}

// missing returns the addresses to call. The Raft leader knows which servers are silent, so its followers call none.
// Without a leader, a node calls those that would coordinate a bootstrap: voters, founders, and the nodes of --join.
func (m *Meta) missing() []string {
	s, voters := m.server.Load(), m.db().Found.Voters
	if s != nil && s.HasLeaderContact() {
		return append(m.addressesOf(s.Silent()), m.removedJoins()...)
	} else if s != nil {
		voters = s.OtherVoters()
	}
	all := m.addressesOf(voters)
	if p := m.cluster.get().Pledge; p != nil {
		for _, founder := range p.Members[:min(len(p.Members), maxVoters)] {
			all = append(all, founder.Peer)
		}
	}
	var addrs []string
	for _, addr := range append(all, m.cfg.Join...) {
		if addr != m.cfg.Addresses.Peer && !slices.Contains(addrs, addr) && len(addrs) < maxKnocks {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// removedJoins returns, on the Raft leader, the addresses of --join whose nodes were removed or given up in a recovery.
// Those may start again, with empty disks and their old settings.
func (m *Meta) removedJoins() (addrs []string) {
	if !m.IsLeader() {
		return nil
	}
	for n := range m.machine.State().Nodes() {
		if n.State == fsm.NodeGone && slices.Contains(m.cfg.Join, n.Addresses.Peer) {
			addrs = append(addrs, n.Addresses.Peer)
		}
	}
	return addrs
}

// unregisteredJoins returns the addresses of --join that no member has. Such an address may be another name of a node,
// which leads to its successor while the registered address does not. Or it belongs to another cluster.
func (m *Meta) unregisteredJoins() []string {
	addrs := slices.Clone(m.cfg.Join)
	for n := range m.machine.State().Nodes() {
		if n.State != fsm.NodeGone {
			addrs = slices.DeleteFunc(addrs, func(addr string) bool { return addr == n.Addresses.Peer })
		}
	}
	return addrs[:min(len(addrs), maxKnocks)]
}

func (m *Meta) addressesOf(servers []raft.Server) (addrs []string) {
	for _, srv := range servers {
		to, _ := m.addrs.targetOf(srv.ID)
		addrs = append(addrs, cmp.Or(to.Addr, raftServer(srv).Address))
	}
	return addrs
}
