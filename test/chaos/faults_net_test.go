//go:build cluster

package chaos

import (
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

func networkFaults() []fault {
	return []fault{
		{name: "cut-full", needs: needNetwork, run: cutting(holder)},
		{name: "cut-follower", needs: needNetwork, run: cutting(follower)},
		{name: "cut-raft-leader", needs: needNetwork, run: cutting(raftLeader)},
		{name: "cut-one-way", needs: needNetwork, run: cutOneWay},
		{name: "cut-port", needs: needNetwork, run: cutPort},
	}
}

// cutting isolates a node from the other nodes, for shorter or longer than a lease. Clients can still reach it.
func cutting(as role) func(*injection) error {
	return func(b *injection) error {
		n, release, err := b.claim(as)
		if err != nil {
			return err
		}
		defer release()
		b.inject("%s, %s, cut off from all others", n.Name, as)
		b.w.net.Isolate(n.Index)
		b.hold(time.Second, 14*time.Second)
		b.w.net.Rejoin(n.Index)
		return b.ready(n)
	}
}

// cutOneWay drops either the outgoing or the incoming packets of a node.
func cutOneWay(b *injection) error {
	as := role(b.rng.IntN(int(coordinator)))
	n, release, err := b.claim(as)
	if err != nil {
		return err
	}
	defer release()
	end, err := dropOneWay(b, n, as.String())
	if err != nil {
		return err
	}
	b.hold(time.Second, 14*time.Second)
	end()
	return b.ready(n)
}

// dropOneWay is a silentFault.
func dropOneWay(b *injection, n *harness.Node, as string) (end func(), _ error) {
	mute := b.heads()
	each := func(do func(from, to int)) {
		for i := range nodes {
			switch {
			case i == n.Index:
			case mute:
				do(n.Index, i)
			default:
				do(i, n.Index)
			}
		}
	}
	b.inject("%s, %s: outgoing packets dropped: %v; incoming packets dropped: %v", n.Name, as, mute, !mute)
	each(b.w.net.CutOneWay)
	return func() { each(b.w.net.HealOneWay) }, nil
}

// cutPort blocks either the incoming or the outgoing peer connections of a node. Gossip and all other traffic still
// work.
func cutPort(b *injection) error {
	as := role(b.rng.IntN(int(coordinator)))
	n, release, err := b.claim(as)
	if err != nil {
		return err
	}
	defer release()
	incoming := b.heads()
	// Save the addresses, because a node may get a new one before the cut is undone.
	peers := make([]string, nodes)
	for i, m := range b.w.c.Nodes {
		peers[i] = m.Peer
	}
	each := func(do func(from int, to string)) {
		for i := range nodes {
			switch {
			case i == n.Index:
			case incoming:
				do(i, peers[n.Index])
			default:
				do(n.Index, peers[i])
			}
		}
	}
	b.inject("%s, %s: incoming peer connections blocked: %v; outgoing: %v", n.Name, as, incoming, !incoming)
	each(b.w.net.CutPort)
	b.hold(time.Second, 14*time.Second)
	each(b.w.net.HealPort)
	return b.ready(n)
}
