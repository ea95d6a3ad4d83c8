package child

import "syscall"

// Attributes puts a child into its own process group, so that only the supervisor receives Ctrl-C.
// If the supervisor is killed, the kernel stops the child.
func Attributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
}
