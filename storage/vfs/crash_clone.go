package vfs

import (
	"maps"
	"math/rand/v2"
)

// Policy selects which unsynced changes survive a power cut.
type Policy struct {
	// Writes is the probability, from 0 to 1, that a piece of an unsynced write survives. Strictly between 0 and 1,
	// the file also gets any length that it has had since the last sync, regardless of which bytes survive.
	Writes float64
	// Names is the probability, from 0 to 1, that an unsynced directory change survives. Earlier changes to the same
	// file or name survive with it.
	Names float64
	// NamesInOrder keeps only a prefix of the directory changes, like a journaling file system.
	NamesInOrder bool
	// Granule is the unit in bytes in which writes are torn: 4096 for pages, 512 for sectors. 0 means 1.
	Granule int
}

// KeepNone keeps only synced data.
func KeepNone() Policy { return Policy{} }

// KeepAll keeps everything, like a process crash.
func KeepAll() Policy { return Policy{Writes: 1, Names: 1} }

// Torn keeps a random subset, torn at any byte.
func Torn() Policy { return Policy{Writes: 0.5, Names: 0.5} }

// AnyPolicy randomly returns KeepNone, KeepAll or a policy in between.
func AnyPolicy(rng *rand.Rand) Policy {
	switch rng.IntN(8) {
	case 0:
		return KeepNone()
	case 1:
		return KeepAll()
	}
	return Policy{
		Writes:       rng.Float64(),
		Names:        rng.Float64(),
		NamesInOrder: rng.IntN(2) == 0,
		Granule:      [...]int{1, 512, 4096}[rng.IntN(3)],
	}
}

// CrashClone returns a copy of c as a power cut at this moment could leave it, and does not change c. Everything in
// the copy is durable. It has the capacity of c, but no hook and no locks. The result is deterministic for a given
// state, generator and policy.
func (c *CrashFS) CrashClone(rng *rand.Rand, policy Policy) *CrashFS {
	c.mu.Lock()
	defer c.mu.Unlock()
	clone := NewCrashFS(rng.Uint64())
	clone.capacity, clone.syncFailure, clone.keepPages = c.capacity, c.syncFailure, c.keepPages
	names := c.namesAfterCut(rng, policy)
	clone.root = clone.copyTree(c.root, names, rng, policy)
	return clone
}

// namesAfterCut returns the surviving entries of each directory that has unsynced changes.
func (c *CrashFS) namesAfterCut(rng *rand.Rand, policy Policy) map[*inode]map[string]*inode {
	kept := make([]bool, len(c.journal))
	for i := range kept {
		kept[i] = rng.Float64() < policy.Names
		if policy.NamesInOrder && i > 0 {
			kept[i] = kept[i] && kept[i-1]
		}
	}
	closeOver(c.journal, kept)
	after := map[*inode]map[string]*inode{}
	side := func(dir *inode) map[string]*inode {
		if after[dir] == nil {
			after[dir] = maps.Clone(dir.disk)
		}
		return after[dir]
	}
	for i, n := range c.journal {
		if kept[i] {
			n.apply(side)
		}
	}
	return after
}

// copyTree copies all reachable files. It visits names in sorted order to stay deterministic.
func (c *CrashFS) copyTree(from *inode, names map[*inode]map[string]*inode, rng *rand.Rand, policy Policy) *inode {
	if !from.isDir() {
		data := from.afterCut(rng, policy)
		c.used += int64(len(data))
		return &inode{data: data, synced: append([]byte(nil), data...), modTime: from.modTime}
	}
	entries, changed := names[from]
	if !changed {
		entries = from.disk
	}
	dir := newDir()
	for _, name := range sortedNames(entries) {
		child := c.copyTree(entries[name], names, rng, policy)
		dir.live[name], dir.disk[name] = child, child
	}
	return dir
}

// afterCut returns a file's contents after a power cut: the synced bytes, plus the surviving pieces of later changes.
func (i *inode) afterCut(rng *rand.Rand, policy Policy) []byte {
	size := int64(len(i.synced))
	largest := size
	for _, change := range i.changes {
		largest = max(largest, change.size)
	}
	image := append(make([]byte, 0, largest), i.synced...)
	image = image[:largest]
	for _, change := range i.changes {
		if change.bytes == nil {
			if change.size < largest && rng.Float64() < policy.Writes {
				clear(image[change.size:])
			}
			continue
		}
		survive(image, change, rng, policy)
	}
	if n := len(i.changes); n > 0 {
		switch {
		case policy.Writes >= 1:
			size = i.changes[n-1].size
		case policy.Writes > 0:
			if k := rng.IntN(n + 1); k > 0 {
				size = i.changes[k-1].size
			}
		}
	}
	return image[:size:size]
}

// survive splits a change into random pieces at granule boundaries, and applies those that reach the disk.
func survive(image []byte, change dataChange, rng *rand.Rand, policy Policy) {
	granule := int64(max(policy.Granule, 1))
	end := change.off + int64(len(change.bytes))
	for at := change.off; at < end; {
		next := end
		if rng.IntN(8) > 0 {
			next = at + 1 + rng.Int64N(end-at)
			next = min((next+granule-1)/granule*granule, end)
		}
		if rng.Float64() < policy.Writes {
			copy(image[at:next], change.bytes[at-change.off:next-change.off])
		}
		at = next
	}
}
