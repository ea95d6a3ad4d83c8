package vfs

import (
	"cmp"
	"errors"
	"io/fs"
	"slices"
	"syscall"
)

// touch updates the set of dirty files that SyncFS uses.
func (c *CrashFS) touch(i *inode) {
	if i.num == 0 {
		c.files++
		i.num = c.files
	}
	if len(i.changes) > 0 {
		c.dirty[i] = true
	} else {
		delete(c.dirty, i)
	}
}

// dirtyFiles returns the files with unsynced changes, in a deterministic order.
func (c *CrashFS) dirtyFiles() []*inode {
	out := make([]*inode, 0, len(c.dirty))
	for i := range c.dirty {
		out = append(out, i)
	}
	slices.SortFunc(out, func(a, b *inode) int { return cmp.Compare(a.num, b.num) })
	return out
}

// WriteOut only marks the writes so far as covered by the next Syncer.Sync.
func (f *crashFile) WriteOut() error {
	f.fs.mu.Lock()
	seq, size := f.ino.seq, int64(len(f.ino.data))
	f.fs.mu.Unlock()
	return f.syncing(Op{Kind: OpWriteOut}, func() {
		if seq >= f.ino.out {
			f.ino.out, f.ino.outSize = seq, size
		}
	})
}

// SyncFS implements FS with the weakest behaviour that Syncer allows: it syncs neither directory entries nor bytes
// without a WriteOut. The hook sees each Sync, but not this call.
func (c *CrashFS) SyncFS(name string) (Syncer, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, err := c.findAlive(name); err != nil {
		return nil, pathError(Op{Kind: OpOpen, Name: name}, err)
	}
	return &crashSyncer{fs: c, name: name}, nil
}

type crashSyncer struct {
	fs     *CrashFS
	name   string
	closed bool // guarded by fs.mu
}

// Sync covers the data written out before the hook was called. If the hook fails it, every file loses a random part
// of its unsynced data. Each open handle of such a file reports an error on its next sync.
func (s *crashSyncer) Sync() error {
	c, op := s.fs, Op{Kind: OpSyncFS, Name: s.name}
	type mark struct {
		ino  *inode
		seq  uint64
		size int64
	}
	c.mu.Lock()
	if s.closed {
		c.mu.Unlock()
		return pathError(op, fs.ErrClosed)
	}
	var marks []mark
	for _, i := range c.dirtyFiles() {
		marks = append(marks, mark{i, i.out, i.outSize})
	}
	c.mu.Unlock()
	err := c.do(op, func() error {
		for _, m := range marks {
			m.ino.settle(m.seq, m.size)
			c.touch(m.ino)
		}
		return nil
	})
	if err == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.dead.Load() {
		for _, i := range c.dirtyFiles() {
			c.lose(i)
			i.failed++
		}
	}
	return err
}

func (s *crashSyncer) Covers(f File) bool {
	file, ok := f.(*crashFile)
	return ok && file.fs == s.fs
}

func (s *crashSyncer) Close() error {
	s.fs.mu.Lock()
	defer s.fs.mu.Unlock()
	if s.closed {
		return &fs.PathError{Op: "close", Path: s.name, Err: fs.ErrClosed}
	}
	s.closed = true
	return nil
}

// syncing runs a call that, like a sync, loses unsynced data if it fails. It also reports a failed SyncFS once per
// handle.
func (f *crashFile) syncing(op Op, fn func()) error {
	done := false
	err := f.do(op, func() error {
		fn()
		done = true
		if failed := f.ino.failed; failed != f.reported {
			f.reported = failed
			return syscall.EIO
		}
		return nil
	})
	if err != nil && !done && !errors.Is(err, fs.ErrClosed) {
		f.fs.mu.Lock()
		defer f.fs.mu.Unlock()
		if !f.fs.dead.Load() {
			f.fs.lose(f.ino)
		}
	}
	return err
}

// lose simulates a failed write-back, which drops a random part of the unsynced changes.
func (c *CrashFS) lose(i *inode) {
	if c.syncFailure == StuckCache {
		i.stick()
	}
	i.synced = i.afterCut(c.rng, Torn())
	i.changes = nil
	if c.syncFailure == DropCache {
		c.used += int64(len(i.synced) - len(i.data))
		i.data = append([]byte(nil), i.synced...)
	}
	c.touch(i)
}

// stick marks the pages that are about to be lost and lie beyond the synced length.
func (i *inode) stick() {
	written := (int64(len(i.synced)) + pageSize - 1) / pageSize
	for _, change := range i.changes {
		for page := change.off / pageSize; page*pageSize < change.off+int64(len(change.bytes)); page++ {
			if page >= written {
				if i.stuck == nil {
					i.stuck = map[int64]bool{}
				}
				i.stuck[page] = true
			}
		}
	}
}
