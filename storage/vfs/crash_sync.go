package vfs

import (
	"errors"
	"io/fs"
	"slices"
)

func (f *crashFile) Sync() error { return f.sync(Op{Kind: OpSync}) }

func (f *crashFile) SyncData() error { return f.sync(Op{Kind: OpSyncData}) }

// sync covers the writes made before the hook was called.
func (f *crashFile) sync(op Op) error {
	f.fs.mu.Lock()
	seq, size := f.ino.seq, int64(len(f.ino.data))
	f.fs.mu.Unlock()
	return f.syncing(op, func() { f.ino.makeDurable(seq, size) })
}

// WriteOut makes nothing durable, but can fail like a sync.
func (f *crashFile) WriteOut() error { return f.syncing(Op{Kind: OpWriteOut}, func() {}) }

// syncing runs a call that, like a sync, loses unsynced data if it fails.
func (f *crashFile) syncing(op Op, fn func()) error {
	err := f.do(op, func() error {
		fn()
		return nil
	})
	if err != nil && !errors.Is(err, fs.ErrClosed) {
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
		c.evict(i)
	}
}

// evict makes reads of a file return the contents of the disk.
func (c *CrashFS) evict(i *inode) {
	c.used -= i.space()
	i.data = slices.Clone(i.synced)
	c.used += i.space()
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
