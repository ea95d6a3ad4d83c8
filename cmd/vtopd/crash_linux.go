//go:build amd64 || arm64

package main

import (
	"fmt"
	"os"
	"syscall"
	"unsafe"
)

// makeAbortFatal lets SIGABRT end process 1 of a container. The kernel drops the signals that would kill that process,
// and Go then exits with code 2 after all. Only a memory fault that the process cannot handle is exempt.
//
// So SIGABRT gets a handler at an unmapped address, with all signals blocked while it runs. Go prints its report and
// raises SIGABRT, the call of the handler faults, and the kernel ends the process with SIGSEGV.
func makeAbortFatal() {
	const (
		unmapped    = 8          // 0 and 1 mean "default" and "ignore"
		hasRestorer = 0x04000000 // SA_RESTORER: amd64 calls no handler without it
	)
	action := struct{ handler, flags, restorer, blocked uint64 }{unmapped, hasRestorer, unmapped, ^uint64(0)}
	_, _, errno := syscall.RawSyscall6(syscall.SYS_RT_SIGACTION, uintptr(syscall.SIGABRT),
		uintptr(unsafe.Pointer(&action)), 0, unsafe.Sizeof(action.blocked), 0, 0)
	if errno != 0 {
		fmt.Fprintf(os.Stderr, "vtopd: cannot set the action of SIGABRT, so a crash will exit with code 2: %v; "+
			"run the container with an init process\n", errno)
	}
}
