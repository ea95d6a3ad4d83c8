// Package portprobe tries the advertised Kafka addresses of other nodes, for one request of the status. It keeps no
// state. A failure alone proves nothing, because nodes need not be able to reach the addresses of clients: package
// diagnosis compares the results of all nodes.
package portprobe

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const (
	// timeout is far below the time that a node has to answer the survey.
	timeout = 300 * time.Millisecond
	// neighbours is how many nodes before and after its own name a node probes, so that the work is linear (I13).
	neighbours = 2
)

// Run probes every listener of the neighbours of self. nodes are the members in the order of their names.
func Run(ctx context.Context, nodes []*fsm.Node, self vtop.NodeName) (out []adminapi.LocalKafkaProbe) {
	own := slices.IndexFunc(nodes, func(n *fsm.Node) bool { return n.Name == self })
	if own < 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var mu sync.Mutex
	var probes sync.WaitGroup
	for i, to := range nodes {
		if distance := max(i-own, own-i); i == own || min(distance, len(nodes)-distance) > neighbours {
			continue
		}
		for listener, address := range to.KafkaAddresses() {
			probes.Go(func() {
				failure, known := whyWrong(nodes, nodes[own], to, address), true
				if failure == "" {
					failure, known = connect(ctx, address)
				}
				mu.Lock()
				defer mu.Unlock()
				if known {
					out = append(out, adminapi.LocalKafkaProbe{Node: string(to.Name), Listener: listener, Failure: failure})
				}
			})
		}
	}
	probes.Wait()
	return out
}

// whyWrong finds an address of to that would lead from another node to the wrong process; "" if it is none.
func whyWrong(nodes []*fsm.Node, from, to *fsm.Node, address string) string {
	host, peerHost := hostOf(address), hostOf(to.Addresses.Peer)
	if isLocal(host) && !isLocal(peerHost) && peerHost != hostOf(from.Addresses.Peer) {
		return "it works only on the node's own machine"
	}
	for _, other := range nodes {
		if other != to && host != peerHost && slices.Contains(other.KafkaAddresses(), address) {
			return fmt.Sprintf("%s advertises the same address", other.Name)
		}
	}
	return ""
}

func hostOf(address string) string {
	host, _, _ := net.SplitHostPort(address) // the dial reports an invalid address
	return host
}

func isLocal(host string) bool {
	ip, err := netip.ParseAddr(host)
	return err == nil && (ip.IsLoopback() || ip.IsUnspecified()) || strings.EqualFold(host, "localhost")
}

// connect returns why no connection can be opened; "" if one can. known is false if only the name lookup was slow.
func connect(ctx context.Context, address string) (failure string, known bool) {
	dialer := net.Dialer{Control: withholdAck, KeepAlive: -1}
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err == nil {
		_ = conn.(*net.TCPConn).SetLinger(0) // after an error, the close is an ordinary one
		_ = conn.Close()                     // nothing was sent on it
		return "", true
	}
	if dns, ok := errors.AsType[*net.DNSError](err); ok {
		return "the name is not found", dns.IsNotFound
	}
	if call, ok := errors.AsType[*os.SyscallError](err); ok {
		return call.Err.Error(), call.Syscall != "socket" // without a socket, the fault is here
	}
	if ctx.Err() != nil || os.IsTimeout(err) {
		return "no answer", true
	}
	return err.Error(), true
}
