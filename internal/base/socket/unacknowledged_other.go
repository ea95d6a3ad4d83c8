//go:build !linux

package socket

import (
	"net"
	"time"
)

// LimitUnacknowledged does nothing, because only Linux is used in production.
func LimitUnacknowledged(net.Conn, time.Duration) {}
