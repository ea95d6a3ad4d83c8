//go:build !linux

package restoredrill

import "syscall"

// childAttributes keeps Ctrl-C away from the scratch node.
func childAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
