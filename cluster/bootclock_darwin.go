package cluster

import "golang.org/x/sys/unix"

// clockWithSuspend continues while a Mac sleeps, unlike the clock of the same name on Linux.
const clockWithSuspend = unix.CLOCK_MONOTONIC_RAW
