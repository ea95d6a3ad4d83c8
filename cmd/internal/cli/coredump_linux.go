package cli

import "golang.org/x/sys/unix"

// clearDumpable also stops the dumps that the kernel sends to a handler, for which it ignores RLIMIT_CORE. Afterwards,
// only root can trace the process or read its private files in /proc. The process can still list /proc/self/fd.
func clearDumpable() error { return unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0) }
