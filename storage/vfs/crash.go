package vfs

import (
	"errors"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// CrashFS is an in-memory file system that tracks durability. For each file it keeps the synced contents and the
// changes since. For each directory it keeps the entries as of the last SyncDir and the changes since. CrashClone
// uses these to build a state that a power failure could leave.
//
// A sync covers only the writes made before it was called. When a Hook fails a sync, each unsynced write reaches the
// disk completely, partly or not at all. The rest is lost: later syncs succeed without restoring it, although reads
// may still return it (see SetSyncFailure).
//
// When a Hook returns ErrPowerCut, the call is applied as an unsynced change (a sync has no effect). That call and
// all later ones fail with ErrPowerCut.
//
// Paths are cleaned, and relative paths start at the root, which always exists. CrashFS is safe for concurrent use.
type CrashFS struct {
	hook atomic.Pointer[Hook]
	// ops numbers the modifying calls. dead is true after a power cut.
	ops  atomic.Uint64
	dead atomic.Bool

	mu          sync.Mutex
	rng         *rand.Rand
	root        *inode
	journal     []nameChange
	capacity    int64
	used        int64
	syncFailure SyncFailure
	keepPages   bool
	locked      map[*inode]bool
}

// SyncFailure selects what reads return after a failed sync.
type SyncFailure uint8

const (
	// KeepCache keeps returning the lost bytes, as ext4 does until the page is evicted.
	KeepCache SyncFailure = iota
	// DropCache returns the contents of the disk, as if the page were evicted immediately.
	DropCache
	// StuckCache is like KeepCache. In addition, later writes to lost pages beyond the synced length don't reach the
	// disk until the page is evicted, even though syncs succeed. ext4 behaves this way with new blocks: a failed
	// write-back leaves them marked as unwritten on disk, while the cached page counts as mapped (seen on Linux
	// 6.18).
	StuckCache
)

// defaultCapacity is the initial capacity of a CrashFS in bytes.
const defaultCapacity = 1 << 40

// NewCrashFS returns an empty file system. The seed decides what a failed sync loses.
func NewCrashFS(seed uint64) *CrashFS {
	return &CrashFS{
		rng:      rand.New(rand.NewPCG(seed, 0)),
		root:     newDir(),
		capacity: defaultCapacity,
		locked:   map[*inode]bool{},
	}
}

// SetSyncFailure chooses what reads show after a failed sync.
func (c *CrashFS) SetSyncFailure(mode SyncFailure) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.syncFailure = mode
}

// KeepPages makes File.DropCached fail, like a file system whose cache cannot be dropped.
func (c *CrashFS) KeepPages() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.keepPages = true
}

// SetCapacity limits the total size of all files, in bytes. A write beyond it is short and returns ENOSPC. A removed
// file counts until its last handle is closed.
func (c *CrashFS) SetCapacity(bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.capacity = bytes
}

// do calls the hook and then runs fn under the lock.
func (c *CrashFS) do(op Op, fn func() error) error {
	err := c.ask(op)
	cut := errors.Is(err, ErrPowerCut)
	if err != nil && !cut {
		return pathError(op, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.dead.Load() {
		return pathError(op, ErrPowerCut)
	}
	if !cut {
		return pathError(op, fn())
	}
	if !op.Kind.IsSync() {
		_ = fn()
	}
	c.PowerCut()
	return pathError(op, ErrPowerCut)
}

// Create implements FS.
func (c *CrashFS) Create(name string) (File, error) { return c.create(name, false) }

// CreateNew implements FS.
func (c *CrashFS) CreateNew(name string) (File, error) { return c.create(name, true) }

func (c *CrashFS) create(name string, exclusive bool) (file File, err error) {
	err = c.do(Op{Kind: OpCreate, Name: name}, func() error {
		dir, base, err := c.parent(name)
		if err != nil {
			return err
		}
		ino := dir.live[base]
		switch {
		case ino == nil:
			ino = &inode{modTime: time.Now()}
			c.change(nameChange{dir: dir, name: base, ino: ino})
		case exclusive:
			return syscall.EEXIST
		case ino.isDir():
			return syscall.EISDIR
		default:
			c.used -= ino.truncate(0)
		}
		file = c.handle(ino, name, true)
		return nil
	})
	return file, err
}

// Open implements FS.
func (c *CrashFS) Open(name string) (File, error) { return c.open(name, false) }

// OpenRW implements FS.
func (c *CrashFS) OpenRW(name string) (File, error) { return c.open(name, true) }

func (c *CrashFS) open(name string, write bool) (file File, err error) {
	err = c.do(Op{Kind: OpOpen, Name: name}, func() error {
		ino, err := c.find(name)
		if err != nil {
			return err
		}
		if ino.isDir() {
			return syscall.EISDIR
		}
		file = c.handle(ino, name, write)
		return nil
	})
	return file, err
}

// Rename implements FS.
func (c *CrashFS) Rename(oldname, newname string) error {
	return c.do(Op{Kind: OpRename, Name: oldname, To: newname}, func() error {
		from, oldBase, err := c.parent(oldname)
		if err != nil {
			return err
		}
		to, newBase, err := c.parent(newname)
		if err != nil {
			return err
		}
		ino, target := from.live[oldBase], to.live[newBase]
		switch {
		case ino == nil:
			return syscall.ENOENT
		case ino == target:
			return nil
		case target.isDir():
			return syscall.EEXIST
		case ino.isDir() && target != nil:
			return syscall.ENOTDIR
		case ino.isDir() && ino.holds(to):
			return syscall.EINVAL
		}
		c.change(nameChange{dir: to, name: newBase, ino: ino, gone: target, fromDir: from, fromName: oldBase})
		return nil
	})
}

// Link implements FS. CrashClone turns hard links into independent copies, so in a clone a write through one name is
// not visible through the other.
func (c *CrashFS) Link(oldname, newname string) error {
	return c.do(Op{Kind: OpLink, Name: oldname, To: newname}, func() error {
		ino, err := c.find(oldname)
		if err != nil {
			return err
		}
		dir, base, err := c.parent(newname)
		if err != nil {
			return err
		}
		switch {
		case ino.isDir():
			return syscall.EPERM
		case dir.live[base] != nil:
			return syscall.EEXIST
		}
		ino.links++
		c.change(nameChange{dir: dir, name: base, ino: ino})
		return nil
	})
}

// Remove implements FS.
func (c *CrashFS) Remove(name string) error {
	return c.do(Op{Kind: OpRemove, Name: name}, func() error {
		dir, base, err := c.parent(name)
		if err != nil {
			return err
		}
		ino := dir.live[base]
		switch {
		case ino == nil:
			return syscall.ENOENT
		case ino.isDir() && len(ino.live) > 0:
			return syscall.ENOTEMPTY
		}
		c.change(nameChange{dir: dir, name: base, gone: ino})
		return nil
	})
}

// SyncDir implements FS.
func (c *CrashFS) SyncDir(name string) error {
	return c.do(Op{Kind: OpSyncDir, Name: name}, func() error {
		dir, err := c.find(name)
		if err != nil {
			return err
		}
		if !dir.isDir() {
			return syscall.ENOTDIR
		}
		c.settleNames(dir)
		return nil
	})
}

// Free implements FS.
func (c *CrashFS) Free(name string) (free, total uint64, err error) {
	if _, err := c.Stat(name); err != nil {
		return 0, 0, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return uint64(max(c.capacity-c.used, 0)), uint64(c.capacity), nil
}

// Lock implements FS. A power cut releases all locks.
func (c *CrashFS) Lock(name string) (io.Closer, error) {
	f, err := c.OpenRW(name)
	if errors.Is(err, syscall.ENOENT) {
		f, err = c.Create(name)
	}
	if err != nil {
		return nil, err
	}
	file := f.(*crashFile)
	c.mu.Lock()
	taken := c.locked[file.ino]
	c.locked[file.ino] = true
	c.mu.Unlock()
	if taken {
		f.Close()
		return nil, pathError(Op{Kind: OpOpen, Name: name}, ErrLocked)
	}
	return &crashLock{file}, nil
}

type crashLock struct{ *crashFile }

// Close releases the lock.
func (l *crashLock) Close() error {
	l.fs.mu.Lock()
	delete(l.fs.locked, l.ino)
	l.fs.mu.Unlock()
	return l.crashFile.Close()
}
