package raftdb

import (
	"os"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/internal/base/diskreserve"
)

// Reserve is the disk space that raft.db owns but does not use yet: bbolt's free pages, and blocks that were
// allocated after the last page. It is needed because bbolt extends its file without allocating blocks.
type Reserve struct {
	path string
	// Left is the size of the reserve in bytes.
	Left atomic.Int64
	// Full: the disk had no space to refill it.
	Full atomic.Bool
}

// Low reports whether the disk is full and most of the reserve is used.
func (r *Reserve) Low() bool { return r.Full.Load() && r.Left.Load() < diskreserve.RaftLogLow }

// refill allocates blocks after the last page of raft.db, as far as the disk has space. freePages is the number of
// bbolt's free pages.
func (r *Reserve) refill(freePages int, log hclog.Logger) {
	f, err := os.OpenFile(r.path, os.O_RDWR, 0)
	if err != nil {
		log.Warn("failed to reserve disk space for raft.db", "error", err)
		return
	}
	defer f.Close()
	db := newBoltFile(f)
	if _, err := db.metas(); err != nil {
		return // the file is being written; the next attempt is in a second
	}
	end := int64(db.pages) * int64(db.pageSize)
	left := func() int64 { return max(0, allocated(f)-end) + int64(freePages)*int64(db.pageSize) }
	err = nil
	if left() < diskreserve.RaftLog {
		err = allocate(f, end, diskreserve.RaftLog)
	}
	r.Left.Store(left())
	if full := diskreserve.IsFull(err); full != r.Full.Swap(full) {
		if full {
			log.Error("the disk is full: raft.db is using its reserved space", "path", r.path, "left", left())
		} else {
			log.Info("the disk has space again: raft.db has its reserve", "path", r.path)
		}
	}
}

// RefillReserve refills the reserve of raft.db.
func (s *DB) RefillReserve(log hclog.Logger) {
	s.Reserve.refill(s.Bolt.Stats().FreePageN, log)
}
