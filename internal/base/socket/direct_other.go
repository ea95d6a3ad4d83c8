//go:build !linux || race

package socket

import "net"

// Direct returns nc. Only Linux has stable numbers for its system calls, and the race detector must see the calls of
// package net to know that a read follows a write.
func Direct(nc net.Conn) net.Conn { return nc }
