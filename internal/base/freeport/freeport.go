// Package freeport reserves ports on loopback for nodes that start later, and may restart.
//
// A port that was only found free can go to another program before its node listens, or while its node is down. So a
// reservation is a socket that is bound with SO_REUSEADDR and never listens. Linux then never offers the port as a free
// one, refuses connections to it, and lets any listener bind it by its number, also in another process.
// Other systems allow no such listener, so there a port is only found free.
package freeport

import (
	"errors"
	"fmt"
	"net"
	"runtime"
	"strconv"
	"syscall"
)

// attempts limits the search for a port that is also free for UDP.
const attempts = 100

// Ports is a set of reservations. The zero value is empty. It is not safe for concurrent use.
type Ports struct {
	sockets []int
	found   map[int]bool
}

// Addr returns the address of a port on loopback.
func Addr(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

// Reserve adds a port that is free for TCP and UDP.
func (p *Ports) Reserve() (port int, err error) {
	for range attempts {
		var socket int
		if socket, port, err = bindFree(); err != nil {
			break
		}
		if err = p.whyUnfit(port); err != nil || runtime.GOOS != "linux" {
			_ = syscall.Close(socket) // it has no data
		} else {
			p.sockets = append(p.sockets, socket)
		}
		if err == nil {
			if p.found == nil {
				p.found = map[int]bool{}
			}
			p.found[port] = true
			return port, nil
		}
	}
	return 0, fmt.Errorf("reserve a free port on 127.0.0.1: %w", err)
}

func (p *Ports) whyUnfit(port int) error {
	if p.found[port] {
		return syscall.EADDRINUSE
	}
	udp, err := net.ListenPacket("udp", Addr(port))
	if err != nil {
		return err
	}
	return udp.Close()
}

// Release ends all reservations. It does not affect listeners.
func (p *Ports) Release() {
	for _, socket := range p.sockets {
		_ = syscall.Close(socket) // it has no data
	}
	*p = Ports{}
}

// bindFree returns a socket on a port that the system has chosen.
func bindFree() (socket, port int, err error) {
	syscall.ForkLock.RLock() // no child may inherit the socket
	if socket, err = syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0); err == nil {
		syscall.CloseOnExec(socket)
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return 0, 0, err
	}
	err = errors.Join(syscall.SetsockoptInt(socket, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1),
		syscall.Bind(socket, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	var bound syscall.Sockaddr
	if err == nil {
		bound, err = syscall.Getsockname(socket)
	}
	if err != nil {
		return 0, 0, errors.Join(err, syscall.Close(socket))
	}
	return socket, bound.(*syscall.SockaddrInet4).Port, nil
}
