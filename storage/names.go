package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

// CheckNames checks that the log's open files are still in its directory. A file that was removed or replaced keeps
// accepting writes through its descriptor, but those writes are gone after a restart. The check reads no records and
// is cheap enough to run every few seconds.
//
// If the directory, the file `replica` or an unsealed segment is missing, or such a segment was truncated, CheckNames
// durably marks the replica as lost (I10), calls OnDamage and returns vtop.ErrReplicaLost. An I/O error during the
// check does not count as a loss. Logs that are already unusable are skipped.
func (l *Log) CheckNames() error {
	if !l.opMu.TryLock() {
		return nil // an operation is changing the files; check next time
	}
	defer l.opMu.Unlock()
	return l.names.run()
}

// nameCheck finds the files of a log that were removed or replaced. The log's opMu guards it.
type nameCheck struct {
	log *Log
	// identity is the stat result of the file `replica` when it was last read.
	identity vfs.Info
}

// run implements CheckNames.
func (c *nameCheck) run() error {
	if c.log.Err() != nil {
		return nil
	}
	missing, err := c.missingIdentity()
	if missing == "" && err == nil {
		missing, err = c.missingSegment()
	}
	if err != nil {
		return fmt.Errorf("range %s: %w: %w", c.log.rng, vtop.ErrStorage, err)
	}
	if missing == "" {
		return nil
	}
	return c.log.markLost(missing)
}

// missingSegment describes an unsealed segment whose file is missing or short, or returns "".
func (c *nameCheck) missingSegment() (why string, err error) {
	l := c.log
	l.mu.Lock()
	segs := slices.DeleteFunc(slices.Clone(l.segs), func(s *segment) bool {
		return s.state == SegmentSealed || s.durable == 0 // its file may not exist yet
	})
	l.mu.Unlock()
	for _, s := range segs {
		why, err := l.store.files.missing(s)
		if why == "" && err == nil {
			why, err = c.truncated(s)
		}
		if err != nil {
			return "", err
		}
		l.mu.Lock()
		still := slices.Contains(l.segs, s) // an empty tail may have been dropped in the meantime
		l.mu.Unlock()
		if why != "" && still {
			return fmt.Sprintf("segment %d: %s", s.base, why), nil
		}
	}
	return "", nil
}

// truncated describes an unsealed segment whose file has lost synced bytes, or returns "".
func (c *nameCheck) truncated(s *segment) (why string, err error) {
	c.log.mu.Lock()
	synced := s.synced // before the size, because both grow
	c.log.mu.Unlock()
	info, err := c.log.fs.Stat(s.path)
	if err == nil && info.Size < synced || s.truncated.Load() {
		return "its file was truncated", nil
	}
	return "", err
}

// missingIdentity checks the file `replica`. It reads the file only if it has changed since the last check.
func (c *nameCheck) missingIdentity() (why string, err error) {
	l := c.log
	name := filepath.Join(l.dir, layout.ReplicaFile)
	info, err := l.fs.Stat(name)
	if err == nil && info == c.identity {
		return "", nil
	}
	var meta replicaMeta
	if err == nil {
		meta, err = l.readMeta()
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if _, err := l.fs.Stat(l.dir); errors.Is(err, fs.ErrNotExist) {
			return fmt.Sprintf("its directory %s is gone", l.dir), nil
		}
		return fmt.Sprintf("the file %s is gone", name), nil
	case errors.Is(err, vtop.ErrDamaged):
		return fmt.Sprintf("the file %s: %v", name, err), nil
	case err != nil:
		return "", err
	case meta.rng != l.rng || meta.replicaID != l.replicaID:
		return fmt.Sprintf("its directory now belongs to replica %d of range %s", meta.replicaID, meta.rng), nil
	}
	c.identity = info
	return "", nil
}
