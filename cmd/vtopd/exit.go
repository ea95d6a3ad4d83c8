package main

// Exit codes of vtopd, documented in docs/reference.md. A supervisor restarts the process on all but exitUsage.
// A crash ends the process with a signal instead: see abortOnCrash.
const (
	exitOK     = 0
	exitFailed = 1 // could not start or continue; the last log line has the reason
	// the settings are invalid, or the data directory's identity is damaged; a restart would not help
	exitUsage     = 2
	exitDiskStall = 5 // the disk watchdog ended the process: the disk hung past --disk-stall-limit
)
