//go:build !linux

package child

import "syscall"

// Attributes puts a child into its own process group, so that Ctrl-C reaches the supervisor alone.
func Attributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
