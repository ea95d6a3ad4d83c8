package storage

import (
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

// Wipe simulates the accidental loss of a replica's directory, for drills. It moves the directory to trash/ without
// updating the open log or the journal. The next Open therefore reports the replica as lost (I10), and removes its
// files. The caller must end the process immediately, because further appends go to the discarded files. Wipe returns
// vtop.ErrUnknownRange if the replica does not exist.
func (s *Store) Wipe(r vtop.Range) error {
	l := s.Get(r)
	if l == nil {
		return fmt.Errorf("wipe range %s: this node has no replica of it: %w", r, vtop.ErrUnknownRange)
	}
	to, err := vfs.FreeName(s.fs, s.trashPath(), layout.DirName(r))
	if err == nil {
		s.log.Warn("removing a replica's directory for a drill", "range", r.String(), "replica", l.ReplicaID(), "to", to)
		err = s.fs.Rename(l.dir, to)
	}
	if err != nil {
		return fmt.Errorf("%w: wipe range %s: %w", vtop.ErrStorage, r, err)
	}
	return nil
}
