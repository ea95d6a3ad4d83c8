package meta

import (
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/fsm"
)

const (
	// raftReserve is the disk space that raft.db reserves. If other files fill the disk, topics can still be
	// deleted and leases moved.
	raftReserve = 16 << 20
	// raftReserveLow: if less than this is left, only commands are accepted that free space or keep ranges
	// available.
	raftReserveLow = raftReserve / 2
	// fullTransferGap is the minimum time between two attempts of a node with a low reserve to transfer the Raft
	// leadership. It limits the elections when all disks are full.
	fullTransferGap = 30 * time.Second
)

// reserve is the disk space that raft.db owns but does not use yet: bbolt's free pages, and blocks that were
// allocated after the last page. It is needed because bbolt extends its file without allocating blocks.
type reserve struct {
	path string
	// left is the size of the reserve in bytes. full: the disk had no space to refill it.
	left atomic.Int64
	full atomic.Bool
}

// low reports whether the disk is full and most of the reserve is used.
func (r *reserve) low() bool { return r.full.Load() && r.left.Load() < raftReserveLow }

// refill allocates blocks after the last page of raft.db, as far as the disk has space. freeBytes is the size of
// bbolt's free pages.
func (r *reserve) refill(freeBytes int64, log hclog.Logger) {
	f, err := os.OpenFile(r.path, os.O_RDWR, 0)
	if err != nil {
		log.Warn("failed to reserve disk space for raft.db", "error", err)
		return
	}
	defer f.Close()
	db := boltFile{file: f, pageSize: os.Getpagesize()}
	if _, err := db.metas(); err != nil {
		return // the file is being written; the next attempt is in a second
	}
	end := int64(db.pages) * int64(db.pageSize)
	left := func() int64 { return max(0, allocated(f)-end) + freeBytes }
	err = nil
	if left() < raftReserve {
		err = allocate(f, end, raftReserve)
	}
	r.left.Store(left())
	if full := noRoom(err); full != r.full.Swap(full) {
		if full {
			log.Error("the disk is full: raft.db is using its reserved space", "path", r.path, "left", left())
		} else {
			log.Info("the disk has space again: raft.db has its reserve", "path", r.path)
		}
	}
}

// refill refills the reserve of raft.db.
func (s *stores) refill(log hclog.Logger) {
	stats := s.bolt.Stats()
	s.room.refill(int64(stats.FreePageN)*int64(os.Getpagesize()), log)
}

// errRaftReserve: the disk of the Raft leader is full, and the command can wait.
var errRaftReserve = errors.New("the disk of the Raft leader is full")

// hasRoomFor refuses commands that can wait while the reserve is low. Commands that free space, register nodes or
// move leases may use the complete reserve.
func (m *Meta) hasRoomFor(cmd fsm.Command) error {
	room := &m.db().room
	if !room.low() || fsm.MayUseReserve(cmd) {
		return nil
	}
	return fmt.Errorf("%w: %w: the last %d bytes for Raft's log are reserved for deletions and lease changes: "+
		"delete topics or free space in %s",
		errNotProposed, errRaftReserve, room.left.Load(), m.db().dir)
}

// LogReserve returns how many bytes Raft's log can still use on a full disk. full is false if the disk has space.
func (m *Meta) LogReserve() (left int64, full bool) {
	return m.db().room.left.Load(), m.db().room.full.Load()
}
