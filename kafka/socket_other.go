//go:build !linux

package kafka

import "net"

// limitUnsent does nothing: the send buffers of other systems are small.
func limitUnsent(net.Conn) {}

// allDelivered cannot find out on other systems.
func allDelivered(*net.TCPConn) bool { return false }
