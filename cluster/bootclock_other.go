//go:build !darwin

package cluster

import "golang.org/x/sys/unix"

// clockWithSuspend continues while the machine is suspended.
const clockWithSuspend = unix.CLOCK_BOOTTIME
