// Package socket reads and writes TCP connections without telling Go's scheduler about each system call.
//
// Go's sockets never block in the kernel, but the runtime treats their calls as if they might. It wakes its monitor
// thread, which hands the processor to another thread if a call takes more than a few microseconds. A node with many
// small requests spends about a tenth of its CPU time on that. Waiting and deadlines still belong to package net.
package socket

import "net"

// TCP returns the connection that nc is, or that it wraps, as a connection from Direct does.
func TCP(nc net.Conn) (*net.TCPConn, bool) {
	if wrapper, ok := nc.(interface{ Unwrap() net.Conn }); ok {
		return TCP(wrapper.Unwrap())
	}
	tcp, ok := nc.(*net.TCPConn)
	return tcp, ok
}
