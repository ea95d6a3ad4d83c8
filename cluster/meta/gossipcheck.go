package meta

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/parallel"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/wait"
)

// memberlist hides a blocked port: it probes a node through other nodes, and falls back from UDP to TCP. So each
// node also checks the gossip ports of all others itself, and reports those that don't answer although their
// nodes do.

const (
	// gossipCheckMin is the minimum time between two rounds of checks. Each node adds gossipCheckEach, so that
	// the checks cause little traffic in large clusters.
	gossipCheckMin  = 2 * time.Second
	gossipCheckEach = 100 * time.Millisecond
	// gossipCheckTries is how many consecutive checks must fail before a port is reported.
	gossipCheckTries = 3
	// gossipTCPTimeout limits a connection to a gossip port.
	gossipTCPTimeout = 5 * time.Second
)

// GossipFault is a gossip port that does not answer this node, although the peer port of the same node does.
type GossipFault struct {
	Node    vtop.NodeName
	Address string
	// UDP and TCP say which of the two fail.
	UDP, TCP bool
	// Reason is the last error.
	Reason string
}

// gossipCheck counts the consecutive failures of an address.
type gossipCheck struct {
	addr     string
	udp, tcp int
	reason   string
}

// GossipFaults returns the gossip ports that this node can't reach, sorted by node name. Don't modify the result.
func (m *Meta) GossipFaults() []GossipFault {
	if faults := m.gossipFaults.Load(); faults != nil {
		return *faults
	}
	return nil
}

// checkGossip checks the gossip ports of all other nodes regularly, until ctx ends.
func (m *Meta) checkGossip(ctx context.Context, g *gossip) {
	var checks map[vtop.NodeName]gossipCheck
	for {
		peers := m.gossipSeeds()
		names := slices.Sorted(maps.Keys(peers))
		results := make([]gossipCheck, len(names))
		parallel.Each(len(names), func(i int) {
			results[i] = m.checkGossipPort(g, names[i], peers[names[i]], checks[names[i]])
		})
		checks = map[vtop.NodeName]gossipCheck{}
		var faults []GossipFault
		for i, c := range results {
			checks[names[i]] = c
			if udp, tcp := c.udp >= gossipCheckTries, c.tcp >= gossipCheckTries; udp || tcp {
				faults = append(faults, GossipFault{names[i], c.addr, udp, tcp, c.reason})
			}
		}
		m.gossipFaults.Store(&faults)
		if wait.Sleep(ctx, gossipCheckMin+time.Duration(len(peers))*gossipCheckEach) != nil {
			return
		}
	}
}

// checkGossipPort checks a port and updates its result c. If the node does not answer on its peer port either,
// the failure does not count, because a node that is down or unreachable is reported elsewhere.
func (m *Meta) checkGossipPort(g *gossip, name vtop.NodeName, addr string, c gossipCheck) gossipCheck {
	if c.addr != addr {
		c = gossipCheck{addr: addr}
	}
	udp, tcp := g.call(addr)
	if udp == nil && tcp == nil || !m.takesPart(name) {
		return gossipCheck{addr: addr}
	}
	count := func(n *int, err error) {
		if *n++; err == nil {
			*n = 0
		}
	}
	count(&c.udp, udp)
	count(&c.tcp, tcp)
	c.reason = strings.ReplaceAll(errors.Join(udp, tcp).Error(), "\n", "; ")
	return c
}

// takesPart reports whether a node answers on its peer port, and has already started gossip.
func (m *Meta) takesPart(name vtop.NodeName) bool {
	at, ok := m.NodeAddress(name)
	if !ok {
		return false
	}
	resp, err := m.identify(m.ctx, transport.Target{Name: name, Addr: at.Peer})
	return err == nil && resp.GetCaughtUp()
}

// call sends a ping over UDP and an empty message over TCP to a gossip port.
func (g *gossip) call(addr string) (udp, tcp error) {
	ctx, cancel := context.WithTimeout(context.Background(), gossipTCPTimeout)
	defer cancel()
	host, port, err := splitHostPort(addr)
	if err != nil {
		return err, err
	}
	ips, err := net.DefaultResolver.LookupIPAddr(ctx, host)
	if err != nil {
		return err, err
	}
	to := &net.UDPAddr{IP: ips[0].IP, Port: port, Zone: ips[0].Zone}
	if _, err := g.list.Ping("", to); err != nil {
		udp = fmt.Errorf("udp: no answer to a ping: is the port open, and --gossip-key the same?")
	}
	if err := g.list.SendReliable(&memberlist.Node{Addr: to.IP, Port: uint16(port)}, []byte{0}); err != nil {
		tcp = err
	}
	return udp, tcp
}
