package child

import "syscall"

// attributes puts a child into its own process group, so that only the supervisor receives Ctrl-C.
// If the supervisor is killed, the kernel sends stop to the child, even to one that does not watch its lifeline.
func attributes(stop syscall.Signal) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: stop}
}
