package dev

import (
	"fmt"
	"math"
	"net"
	"syscall"
	"time"

	"github.com/vtop-log/vtop/internal/base/freeport"
)

// The first node's Kafka port is the port base. Its other ports are at the same distance as the default ports.
const (
	// DefaultPortBase gives the first node the default ports.
	DefaultPortBase = 9092

	peerOffset   = 9640 - DefaultPortBase
	gossipOffset = 9641 - DefaultPortBase
	adminOffset  = 9642 - DefaultPortBase
	nodeOffset   = 100 // from one node's ports to the next node's
)

func highestPortBase(nodes int) int { return math.MaxUint16 - adminOffset - nodeOffset*(nodes-1) }

// membersAt returns the nodes with the ports that follow from a port base.
func membersAt(base, count int) []*member {
	nodes := make([]*member, count)
	for i := range nodes {
		port := base + nodeOffset*i
		nodes[i] = &member{
			name:  nodeName(i + 1),
			kafka: port, peer: port + peerOffset, gossip: port + gossipOffset, admin: port + adminOffset,
		}
	}
	return nodes
}

// choosePorts sets the nodes and the console's port. It adds free ports to reserved.
func (c *cluster) choosePorts(reserved *freeport.Ports) (err error) {
	c.nodes = membersAt(c.PortBase, c.Nodes)
	if c.PortBase != 0 {
		c.consolePort = c.nodes[0].admin + 1 // the console takes a free port if this one is in use
		return c.checkPorts()
	}
	ports := []*int{&c.consolePort}
	for _, n := range c.nodes {
		ports = append(ports, &n.kafka, &n.peer, &n.gossip, &n.admin)
	}
	for _, port := range ports {
		if *port, err = reserved.Reserve(); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) checkPorts() error {
	otherBase := 19092
	if c.PortBase == otherBase {
		otherBase = 29092
	}
	for _, n := range c.nodes {
		for _, port := range []int{n.kafka, n.peer, n.gossip, n.admin} {
			if err := portFree(port); err != nil {
				return fmt.Errorf("node %s can't use port %d: %w; stop the program that uses it (Kafka, or another vtopd dev), "+
					"or choose other ports: vtopd dev --port-base %d", n.name, port, err, otherBase)
			}
		}
	}
	return nil
}

// portFree also tries to connect. macOS lets a node listen on loopback while another program, such as Kafka, listens on
// all addresses. The node would then take over that program's local clients.
func portFree(port int) error {
	l, err := net.Listen("tcp", freeport.Addr(port))
	if err != nil {
		return err
	}
	if err := l.Close(); err != nil {
		return err
	}
	if other, err := net.DialTimeout("tcp", freeport.Addr(port), time.Second); err == nil {
		_ = other.Close()
		return syscall.EADDRINUSE
	}
	return nil
}
