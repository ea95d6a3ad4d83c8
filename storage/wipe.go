package storage

import (
	"fmt"
	"path/filepath"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

// Wipe takes the directory of a replica away behind everybody's back, the open log included, as an accident would: for
// drills. The journal goes on knowing the replica, so that the next Open misses it and tells it lost (I10); its files
// are removed then. The caller ends the process at once, for what is appended meanwhile goes to where nothing finds it.
// vtop.ErrUnknownRange if there is no replica.
func (s *Store) Wipe(r vtop.Range) error {
	l := s.Get(r)
	if l == nil {
		return fmt.Errorf("wipe range %s: no replica here: %w", r, vtop.ErrUnknownRange)
	}
	to, err := vfs.FreeName(s.fs, filepath.Join(s.dir, layout.TrashDir), layout.DirName(r))
	if err == nil {
		s.log.Warn("a drill takes the directory of a replica away", "range", r.String(), "replica", l.ReplicaID(),
			"to", to)
		err = s.fs.Rename(l.dir, to)
	}
	if err != nil {
		return fmt.Errorf("%w: wipe range %s: %w", vtop.ErrStorage, r, err)
	}
	return nil
}
