package vfs

import (
	"errors"
	"io"
	"time"
)

// FS is a file system. It is safe for concurrent use. Names are operating system paths. Errors include the path and
// wrap io/fs.ErrNotExist, io/fs.ErrExist or a syscall.Errno (ENOSPC, EIO, …); check them with errors.Is.
//
// Durability always requires a sync. A file's content is durable after File.Sync or File.SyncData. The name of a file
// or directory is durable only after SyncDir on its parent.
type FS interface {
	// Create opens name for reading and writing, and truncates it if it exists.
	Create(name string) (File, error)
	// CreateNew is like Create, but fails with ErrExist if the name exists.
	CreateNew(name string) (File, error)
	// Open opens an existing file for reading only.
	Open(name string) (File, error)
	// OpenRW opens an existing file for reading and writing, without truncating it.
	OpenRW(name string) (File, error)
	// Rename renames a file or directory, replacing any file at newname. It is atomic even across a power failure,
	// and durable after SyncDir on the parent of newname.
	Rename(oldname, newname string) error
	// Link creates a hard link, and fails with ErrExist if newname exists. The data is freed when the last name and
	// handle are gone. The link is durable after SyncDir on its parent.
	Link(oldname, newname string) error
	// Remove removes a file or an empty directory. Open handles stay readable.
	Remove(name string) error
	// RemoveAll removes name recursively, and succeeds if it does not exist. It is not atomic.
	RemoveAll(name string) error
	// MkdirAll creates a directory and its missing parents. MkdirAllSync also makes them durable.
	MkdirAll(name string) error
	// ReadDir returns the sorted names in a directory.
	ReadDir(name string) ([]string, error)
	// Stat describes a file or directory.
	Stat(name string) (Info, error)
	// SameFile reports whether name refers to f, which must have been opened through this FS. It returns ErrNotExist
	// if name does not exist.
	SameFile(name string, f File) (bool, error)
	// SyncDir makes all earlier creations, renames and removals in a directory durable.
	SyncDir(name string) error
	// Free returns the space available to this process on the file system that contains name, and its total size.
	Free(name string) (freeBytes, totalBytes uint64, err error)
	// Lock locks the file exclusively, creating it if necessary. It fails with ErrLocked if the file is already
	// locked. The lock is released by Close or when the process exits.
	Lock(name string) (io.Closer, error)
}

// File is an open file without a current position. Reads and writes at different offsets may run concurrently.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	// Size returns the current length in bytes, including unsynced data.
	Size() (int64, error)
	// Truncate sets the length in bytes, padding with zeros. The change is durable after Sync.
	Truncate(size int64) error
	// Sync makes the file's length and all bytes written before the call durable.
	//
	// After an error it is unknown which bytes are durable, and retrying proves nothing. The kernel reports a failed
	// write-back once and may then mark the lost pages clean. A second Sync then succeeds although the data never
	// reached the disk, and reads may return it until the cache is dropped. So after an error, never acknowledge the
	// unsynced bytes and never retry. Write any data that is still needed to another file.
	Sync() error
	// SyncData is like Sync, but skips the file's timestamps. It does sync the length, which is needed to read the
	// data.
	SyncData() error
	// WriteOut allocates disk blocks for all bytes written before the call and starts writing them. They are durable
	// only after Sync or SyncData. Treat an error like a failed Sync.
	WriteOut() error
	// DropCached evicts the page cache from off onwards, so that reads return what is on disk. Call Sync first,
	// because dirty pages cannot be evicted.
	//
	// Use it for files written by an earlier process. After a failed write-back, the kernel may keep returning bytes
	// that are not on disk, and later syncs skip them. Rewriting the same bytes does not help; see StuckCache. If the
	// eviction fails or cannot be verified, the error is errors.ErrUnsupported, and the data must be copied to
	// another file.
	DropCached(off int64) error
	// Name is the name by which the file was opened.
	Name() string
}

// Info describes a file or directory.
type Info struct {
	// Size in bytes; 0 for a directory.
	Size int64
	// ModTime is the time of the last write on the local clock. It is informational; correctness must not depend on
	// it.
	ModTime time.Time
	// IsDir is true for a directory.
	IsDir bool
}

// ErrLocked means that the lock is already held, by this process or another.
var ErrLocked = errors.New("locked by another holder")
