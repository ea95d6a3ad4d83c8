package main

import (
	"os"
	"runtime/debug"

	"github.com/vtop-log/vtop/cmd/internal/cli"
)

// abortOnCrash makes a panic or a fatal error of the Go runtime, such as a failed allocation, end the process with a
// signal. By default Go exits with code 2, and supervisors don't restart vtopd after that code.
//
// The signal would dump records and keys, so core dumps are off unless the operator has asked for them.
func abortOnCrash() {
	debug.SetTraceback("crash")
	cli.PreventCoreDumps()
	if os.Getpid() == 1 {
		makeAbortFatal()
	}
}
