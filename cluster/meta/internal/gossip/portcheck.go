package gossip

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
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/wait"
)

// memberlist hides a blocked port: it probes a node through other nodes, and falls back from UDP to TCP. So each
// node also checks the gossip ports of all others itself, and reports those that don't answer although their
// nodes do.

const (
	// checkMin is the minimum time between two rounds of checks. Each node adds checkEach, so that
	// the checks cause little traffic in large clusters.
	checkMin  = 2 * time.Second
	checkEach = 100 * time.Millisecond
	// checkTries is how many consecutive checks must fail before a port is reported.
	checkTries = 3
	// tcpTimeout limits a connection to a gossip port.
	tcpTimeout = 5 * time.Second
)

// Fault is a gossip port that does not answer this node, although the peer port of the same node does.
type Fault struct {
	Node    vtop.NodeName
	Address string
	// UDP and TCP say which of the two fail.
	UDP, TCP bool
	// Reason is the last error.
	Reason string
}

// portCheck counts the consecutive failures of an address.
type portCheck struct {
	addr     string
	udp, tcp int
	reason   string
}

// Faults returns the gossip ports that this node can't reach, sorted by node name. Don't modify the result.
func (s *Service) Faults() []Fault {
	if faults := s.faults.Load(); faults != nil {
		return *faults
	}
	return nil
}

// checkPorts checks the gossip ports of all other nodes regularly, until ctx ends.
func (s *Service) checkPorts(ctx context.Context, g *memberList) {
	var checks map[vtop.NodeName]portCheck
	for {
		peers := s.cfg.Seeds()
		names := slices.Sorted(maps.Keys(peers))
		results := make([]portCheck, len(names))
		parallel.ForPeers(len(names), func(i int) {
			results[i] = s.checkPort(g, names[i], peers[names[i]], checks[names[i]])
		})
		checks = map[vtop.NodeName]portCheck{}
		var faults []Fault
		for i, c := range results {
			checks[names[i]] = c
			if udp, tcp := c.udp >= checkTries, c.tcp >= checkTries; udp || tcp {
				faults = append(faults, Fault{names[i], c.addr, udp, tcp, c.reason})
			}
		}
		s.faults.Store(&faults)
		if wait.Sleep(ctx, checkMin+time.Duration(len(peers))*checkEach) != nil {
			return
		}
	}
}

// checkPort checks a port and updates its result c. If the node does not answer on its peer port either,
// the failure does not count, because a node that is down or unreachable is reported elsewhere.
func (s *Service) checkPort(g *memberList, name vtop.NodeName, addr string, c portCheck) portCheck {
	if c.addr != addr {
		c = portCheck{addr: addr}
	}
	udp, tcp := g.ping(addr)
	if udp == nil && tcp == nil || !s.cfg.Running(name) {
		return portCheck{addr: addr}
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

// ping sends a ping over UDP and an empty message over TCP to a gossip port.
func (g *memberList) ping(addr string) (udp, tcp error) {
	ctx, cancel := context.WithTimeout(context.Background(), tcpTimeout)
	defer cancel()
	host, port, err := SplitHostPort(addr)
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
