package restoredrill

import "syscall"

// childAttributes keeps Ctrl-C away from the scratch node, and makes the kernel kill it if the drill is killed.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
