//go:build !linux

package child

import "syscall"

// attributes puts a child into its own process group, so that Ctrl-C reaches the supervisor alone.
func attributes(syscall.Signal) *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
