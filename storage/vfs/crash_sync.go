package vfs

import (
	"cmp"
	"errors"
	"io/fs"
	"slices"
)

// touch updates the set of dirty files that FailWriteBack uses.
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

// WriteOut makes nothing durable, but can fail like a sync.
func (f *crashFile) WriteOut() error { return f.syncing(Op{Kind: OpWriteOut}, func() {}) }

// syncing runs a call that, like a sync, loses unsynced data if it fails.
func (f *crashFile) syncing(op Op, fn func()) error {
	done := false
	err := f.do(op, func() error {
		fn()
		done = true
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
