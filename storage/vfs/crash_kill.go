package vfs

import (
	"maps"
	"math/rand/v2"
	"slices"
)

// KillClone returns a copy of c as the next process would find it if this one were killed now, and does not change c.
// Open files and locks are gone. The page cache is intact, so reads return everything that was written, even data
// lost by a failed write-back. A later power cut can still lose unsynced data; see CrashClone.
func (c *CrashFS) KillClone() *CrashFS {
	c.mu.Lock()
	defer c.mu.Unlock()
	clone := NewCrashFS(c.rng.Uint64())
	clone.capacity, clone.used, clone.syncFailure, clone.keepPages = c.capacity, c.used, c.syncFailure, c.keepPages
	copies := map[*inode]*inode{nil: nil}
	clone.root = copyInode(c.root, copies)
	for _, n := range c.journal {
		clone.journal = append(clone.journal, nameChange{
			dir: copyInode(n.dir, copies), name: n.name, ino: copyInode(n.ino, copies), gone: copyInode(n.gone, copies),
			fromDir: copyInode(n.fromDir, copies), fromName: n.fromName,
		})
	}
	for _, i := range copies {
		if i != nil && i.handles > 0 {
			i.handles = 0
			clone.release(i)
		}
	}
	return clone
}

// copyInode copies a file, or a directory with its current and durable entries. copies maps the inodes that are
// already copied.
func copyInode(from *inode, copies map[*inode]*inode) *inode {
	if to, done := copies[from]; done {
		return to
	}
	to := new(inode)
	*to = *from
	copies[from] = to
	to.data, to.synced = slices.Clone(from.data), slices.Clone(from.synced)
	to.changes, to.stuck = slices.Clone(from.changes), maps.Clone(from.stuck)
	if !from.isDir() {
		return to
	}
	to.live, to.disk = map[string]*inode{}, map[string]*inode{}
	for name, child := range from.live {
		to.live[name] = copyInode(child, copies)
	}
	for name, child := range from.disk {
		to.disk[name] = copyInode(child, copies)
	}
	return to
}

// FailWriteBack simulates a failed background write-back. With the given probability, each file loses some of its
// unsynced bytes, as after a failed sync. No error is reported, because the process that would have received it was
// killed.
func (c *CrashFS) FailWriteBack(rng *rand.Rand, chance float64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failWriteBack(c.root, rng, chance)
}

// failWriteBack visits the files in sorted order to stay deterministic.
func (c *CrashFS) failWriteBack(i *inode, rng *rand.Rand, chance float64) {
	if len(i.changes) > 0 && rng.Float64() < chance {
		c.lose(i)
	}
	for _, name := range sortedNames(i.live) {
		c.failWriteBack(i.live[name], rng, chance)
	}
}
