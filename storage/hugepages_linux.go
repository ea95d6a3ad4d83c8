package storage

import "golang.org/x/sys/unix"

// preferHugePages is only a hint. A disk takes a huge page as one piece, and ordinary memory in pieces of 4 KiB.
func preferHugePages(memory []byte) { _ = unix.Madvise(memory, unix.MADV_HUGEPAGE) }
