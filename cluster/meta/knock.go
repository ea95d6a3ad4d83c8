package meta

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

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
)

// knock calls the addresses of nodes that may have lost their disks, so that they don't bootstrap a second cluster
// (bootstrap.go). It runs for as long as the node belongs to a cluster.
//
// A call does not wait for the one before it. That one may hang, because the machine was not there yet.
func (m *Meta) knock() {
	for running := true; running; running = wait.Sleep(m.ctx, wait.UntilTick(knockEvery)) == nil {
		for _, addr := range m.missing() {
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
		return m.addressesOf(s.Silent())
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

func (m *Meta) addressesOf(servers []raft.Server) (addrs []string) {
	for _, srv := range servers {
		to, _ := m.addrs.targetOf(srv.ID)
		addrs = append(addrs, cmp.Or(to.Addr, raftServer(srv).Address))
	}
	return addrs
}
