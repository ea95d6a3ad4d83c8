package meta

import (
	"errors"
	"fmt"
	"time"

	"github.com/vtop-log/vtop/fsm"
)

// fullTransferGap is the minimum time between two attempts of a node with a low reserve to transfer the Raft
// leadership. It limits the elections when all disks are full.
const fullTransferGap = 30 * time.Second

// errRaftReserve: the disk of the Raft leader is full, and the command can wait.
var errRaftReserve = errors.New("the disk of the Raft leader is full")

// hasRoomFor refuses commands that can wait while the reserve is low. Commands that free space, register nodes or
// move leases may use the complete reserve.
func (m *Meta) hasRoomFor(cmd fsm.Command) error {
	room := &m.db().Reserve
	if !room.Low() || fsm.MayUseReserve(cmd) {
		return nil
	}
	return fmt.Errorf("%w: %w: the last %d bytes for Raft's log are reserved for deletions and lease changes: "+
		"delete topics or free space in %s",
		errNotProposed, errRaftReserve, room.Left.Load(), m.db().Dir)
}

// LogReserve returns how many bytes Raft's log can still use on a full disk. full is false if the disk has space.
func (m *Meta) LogReserve() (left int64, full bool) {
	return m.db().Reserve.Left.Load(), m.db().Reserve.Full.Load()
}
