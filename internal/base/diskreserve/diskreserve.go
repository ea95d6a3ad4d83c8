// Package diskreserve has the sizes of the three reserves that keep a node with a full disk usable. Each one protects
// against the failure of the one before it, and is kept in its own way:
//
//  1. A node refuses records while its free space is below Default or --disk-reserve. That leaves room for promises,
//     manifests and the metadata (storage/space.go).
//  2. Another program can still fill the disk. So raft.db owns RaftLog bytes of allocated blocks, with which topics can
//     be deleted and leases moved (cluster/meta/internal/raftdb/reserve.go).
//  3. Only a running node can delete topics, and a start writes small files. So a file of Start bytes is deleted before
//     a start on a full disk (internal/node/disk.go).
package diskreserve

import (
	"errors"
	"strings"
	"syscall"
)

const (
	// RaftLog is the disk space that raft.db reserves.
	RaftLog = 16 << 20
	// RaftLogLow: if less than this is left, only commands are accepted that free space or keep ranges available.
	RaftLogLow = RaftLog / 2
	// Start is the free space that a start needs.
	Start = 8 << 20
)

// Default returns the free space below which a disk of the given size accepts no records: 5 %, but at least 64 MiB and
// at most 1 GiB.
func Default(total uint64) uint64 { return max(min(total/20, 1<<30), 64<<20) }

// IsFull reports whether a write failed only because the disk or a quota is full. Then nothing is damaged.
func IsFull(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

// MentionsFull is like IsFull, but also looks at the text, because bbolt and Raft do not wrap all their errors.
func MentionsFull(err error) bool {
	return IsFull(err) || err != nil &&
		(strings.Contains(err.Error(), syscall.ENOSPC.Error()) || strings.Contains(err.Error(), syscall.EDQUOT.Error()))
}
