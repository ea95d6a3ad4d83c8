package main

import "syscall"

// childAttributes puts a child of vtopd dev into its own process group, so that only the supervisor receives Ctrl-C.
// If the supervisor is killed, the kernel stops the child.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
}
