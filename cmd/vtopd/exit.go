package main

// Exit codes of vtopd. Their comments are the table in docs/reference.md. A supervisor restarts the process on all but
// exitUsage. A crash ends the process with a signal instead: see abortOnCrash.
const (
	exitOK     = 0 // stopped on request
	exitFailed = 1 // could not start or continue; the last log line has the reason
	// a restart won't help: invalid settings, a build older than the cluster's feature level, a damaged
	// `store/identity`, a missing write journal, or a disk from before a recovery of the metadata
	exitUsage     = 2
	exitDiskStall = 5 // the disk hung for longer than `--disk-stall-limit`
)
