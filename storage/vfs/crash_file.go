package vfs

import (
	"errors"
	"io"
	"io/fs"
	"syscall"
	"time"
)

// dataChange is an unsynced write, or an unsynced truncation if bytes is nil.
type dataChange struct {
	seq   uint64
	off   int64
	bytes []byte
	// size is the length of the file after the change.
	size int64
}

// write applies an unsynced write and returns how much the file grew.
func (i *inode) write(p []byte, off int64) (grown int64) {
	before := i.space()
	i.data = resize(i.data, max(int64(len(i.data)), off+int64(len(p))))
	copy(i.data[off:], p)
	i.modTime = time.Now()
	if len(i.stuck) > 0 {
		i.writeAround(p, off)
	} else {
		i.record(p, off)
	}
	return i.space() - before
}

// record appends to the list of unsynced changes. With a nil p, only the length changes.
func (i *inode) record(p []byte, off int64) {
	i.seq++
	change := dataChange{seq: i.seq, off: off, size: int64(len(i.data))}
	if p != nil {
		change.bytes = append([]byte{}, p...)
	}
	i.changes = append(i.changes, change)
}

// pageSize is the unit in which a failed write-back loses bytes.
const pageSize = 4096

// writeAround records a write except for the parts on stuck pages. The length still changes.
func (i *inode) writeAround(p []byte, off int64) {
	i.record(nil, int64(len(i.data)))
	for len(p) > 0 {
		n := min(int64(len(p)), pageSize-off%pageSize)
		if !i.stuck[off/pageSize] {
			i.record(p[:n], off)
		}
		p, off = p[n:], off+n
	}
}

// dropPages evicts the cached pages that begin at or above off.
func (i *inode) dropPages(off int64) {
	for page := range i.stuck {
		if page*pageSize >= off {
			delete(i.stuck, page)
		}
	}
}

// truncate applies an unsynced truncation and returns how much the file shrank.
func (i *inode) truncate(size int64) (shrunk int64) {
	before := i.space()
	if i.allocated = 0; size == int64(len(i.data)) {
		return before - size
	}
	i.data = resize(i.data, size)
	i.dropPages(size)
	i.record(nil, size)
	i.modTime = time.Now()
	return before - size
}

// resize sets the length of b, padding with zeros.
func resize(b []byte, size int64) []byte {
	if size <= int64(len(b)) {
		return b[:size]
	}
	return append(b, make([]byte, size-int64(len(b)))...)
}

// makeDurable makes the changes up to seq durable, along with the file's length at that point.
func (i *inode) makeDurable(seq uint64, size int64) {
	n := 0
	for ; n < len(i.changes) && i.changes[n].seq <= seq; n++ {
		change := i.changes[n]
		i.synced = resize(i.synced, max(change.size, int64(len(i.synced))))
		if change.bytes == nil {
			clear(i.synced[change.size:])
		}
		copy(i.synced[change.off:], change.bytes)
	}
	if n == 0 { // another sync already covered these changes
		return
	}
	i.synced = resize(i.synced, size)
	i.changes = append([]dataChange(nil), i.changes[n:]...)
}

type crashFile struct {
	fs     *CrashFS
	ino    *inode
	name   string
	write  bool
	closed bool // guarded by fs.mu
}

// handle opens an inode. The caller holds the lock.
func (c *CrashFS) handle(ino *inode, name string, write bool) *crashFile {
	ino.handles++
	return &crashFile{fs: c, ino: ino, name: name, write: write}
}

// do is CrashFS.do for an open file.
func (f *crashFile) do(op Op, fn func() error) error {
	op.Name = f.name
	return f.fs.do(op, func() error {
		switch {
		case f.closed:
			return fs.ErrClosed
		case op.Off < 0:
			return syscall.EINVAL
		case !f.write && (op.Kind == OpWrite || op.Kind == OpTruncate):
			return syscall.EBADF
		}
		return fn()
	})
}

func (f *crashFile) Name() string { return f.name }

func (f *crashFile) ReadAt(p []byte, off int64) (n int, err error) {
	err = f.do(Op{Kind: OpRead, Off: off, Len: len(p)}, func() error {
		if off < int64(len(f.ino.data)) {
			n = copy(p, f.ino.data[off:])
		}
		return nil
	})
	if err == nil && n < len(p) {
		err = io.EOF
	}
	return n, err
}

func (f *crashFile) WriteAt(p []byte, off int64) (n int, err error) {
	op := Op{Kind: OpWrite, Off: off, Len: len(p)}
	err = f.do(op, func() (err error) {
		n, err = f.writeLocked(p, off)
		return err
	})
	var short *ShortWrite
	if n == 0 && errors.As(err, &short) {
		f.fs.mu.Lock()
		defer f.fs.mu.Unlock()
		if !f.closed && f.write && off >= 0 {
			n, _ = f.writeLocked(p[:min(max(short.N, 0), len(p))], off)
		}
	}
	return n, err
}

// writeLocked writes as much as the capacity allows.
func (f *crashFile) writeLocked(p []byte, off int64) (n int, err error) {
	size := f.ino.space()
	if grow := off + int64(len(p)) - size; grow > 0 && f.fs.used+grow > f.fs.capacity {
		end := size + max(f.fs.capacity-f.fs.used, 0)
		p, err = p[:min(max(end-off, 0), int64(len(p)))], syscall.ENOSPC
	}
	if len(p) > 0 {
		f.fs.used += f.ino.write(p, off)
	}
	return len(p), err
}

func (f *crashFile) Truncate(size int64) error {
	return f.do(Op{Kind: OpTruncate, Off: size}, func() error {
		if grow := size - f.ino.space(); grow > 0 && f.fs.used+grow > f.fs.capacity {
			return syscall.ENOSPC
		}
		f.fs.used -= f.ino.truncate(size)
		return nil
	})
}

// Allocate takes space for the file without changing its length. A power cut undoes that. The hook sees a write of no
// bytes.
func (f *crashFile) Allocate(off, length int64) error {
	return f.do(Op{Kind: OpWrite, Off: off}, func() error {
		grow := max(off+length-f.ino.space(), 0)
		if grow > 0 && f.fs.used+grow > f.fs.capacity {
			return syscall.ENOSPC
		}
		f.fs.used += grow
		f.ino.allocated = max(f.ino.allocated, off+length)
		return nil
	})
}

func (f *crashFile) Size() (size int64, err error) {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if f.closed {
		return 0, &fs.PathError{Op: "size", Path: f.name, Err: fs.ErrClosed}
	}
	return int64(len(f.ino.data)), nil
}

// DropCached implements File. The hook does not see it.
func (f *crashFile) DropCached(off int64) error {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	switch {
	case f.closed:
		return &fs.PathError{Op: "drop cache", Path: f.name, Err: fs.ErrClosed}
	case f.fs.dead.Load():
		return &fs.PathError{Op: "drop cache", Path: f.name, Err: ErrPowerCut}
	case f.fs.keepPages || len(f.ino.changes) > 0:
		return &fs.PathError{Op: "drop cache", Path: f.name, Err: errors.ErrUnsupported}
	}
	f.ino.dropPages(0)
	f.fs.evict(f.ino)
	return nil
}

func (f *crashFile) Close() error {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if f.closed {
		return &fs.PathError{Op: "close", Path: f.name, Err: fs.ErrClosed}
	}
	f.closed = true
	f.ino.handles--
	f.fs.release(f.ino)
	return nil
}
