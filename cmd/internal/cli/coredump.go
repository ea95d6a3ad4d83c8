package cli

import (
	"fmt"
	"os"
	"syscall"
)

// PreventCoreDumps keeps the records and keys in the memory of this process out of core dumps. An operator asks for
// dumps by setting GOTRACEBACK=crash and a limit on core files above 0. The systemd unit sets only the former.
func PreventCoreDumps() {
	var core syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_CORE, &core) == nil {
		if os.Getenv("GOTRACEBACK") == "crash" && core.Cur != 0 {
			return
		}
		core.Cur = 0
		_ = syscall.Setrlimit(syscall.RLIMIT_CORE, &core) // a process may always lower its own limit
	}
	if err := clearDumpable(); err != nil {
		fmt.Fprintf(os.Stderr, "warning: cannot turn off core dumps, so a crash may expose records and keys: %v; "+
			"allow the system call prctl\n", err)
	}
}
