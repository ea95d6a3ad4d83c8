package child

import "syscall"

// attributes puts a child into its own process group, so that only the supervisor receives Ctrl-C.
// If the supervisor is killed, the kernel stops the child, even one that does not watch its lifeline.
func attributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
}
