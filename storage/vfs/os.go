package vfs

import (
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// Permissions of new files and directories: the owner may read and write, and the group may read.
const (
	fileMode = 0o640
	dirMode  = 0o750
)

// OS returns the file system of the machine.
func OS() FS { return osFS{} }

type osFS struct{}

func (osFS) Create(name string) (File, error) {
	return osOpen(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC)
}

func (osFS) CreateNew(name string) (File, error) {
	return osOpen(name, os.O_RDWR|os.O_CREATE|os.O_EXCL)
}

func (osFS) Open(name string) (File, error) { return osOpen(name, os.O_RDONLY) }

func (osFS) OpenRW(name string) (File, error) { return osOpen(name, os.O_RDWR) }

func (osFS) Rename(oldname, newname string) error { return os.Rename(oldname, newname) }

func (osFS) Link(oldname, newname string) error { return os.Link(oldname, newname) }

func (osFS) Remove(name string) error { return os.Remove(name) }

func (osFS) RemoveAll(name string) error { return os.RemoveAll(name) }

func (osFS) MkdirAll(name string) error { return os.MkdirAll(name, dirMode) }

func (osFS) ReadDir(name string) ([]string, error) {
	entries, err := os.ReadDir(name) // sorted
	if err != nil {
		return nil, err
	}
	names := make([]string, len(entries))
	for i, e := range entries {
		names[i] = e.Name()
	}
	return names, nil
}

func (osFS) Stat(name string) (Info, error) {
	st, err := os.Stat(name)
	if err != nil {
		return Info{}, err
	}
	info := Info{ModTime: st.ModTime(), IsDir: st.IsDir()}
	if !info.IsDir {
		info.Size = st.Size()
	}
	return info, nil
}

func (osFS) SameFile(name string, f File) (bool, error) {
	named, err := os.Stat(name)
	if err != nil {
		return false, err
	}
	open, ok := f.(osFile)
	if !ok {
		return false, nil
	}
	st, err := open.Stat()
	return err == nil && os.SameFile(named, st), err
}

func (osFS) SyncDir(name string) error {
	d, err := os.Open(name)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// Free counts the blocks available to an unprivileged process, excluding those reserved for root.
func (osFS) Free(name string) (free, total uint64, err error) {
	var st unix.Statfs_t
	if err := unix.Statfs(name, &st); err != nil {
		return 0, 0, &os.PathError{Op: "statfs", Path: name, Err: err}
	}
	free, total = spaceOf(&st)
	return free, total, nil
}

// spaceOf converts the block counts of statfs to bytes.
func spaceOf(st *unix.Statfs_t) (free, total uint64) {
	return uint64(st.Bavail) * blockSize(st), uint64(st.Blocks) * blockSize(st)
}

func (osFS) Lock(name string) (io.Closer, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, fileMode)
	if err != nil {
		return nil, err
	}
	err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if err == nil {
		return f, nil
	}
	f.Close()
	if errors.Is(err, unix.EWOULDBLOCK) {
		return nil, fmt.Errorf("lock %s: %w", name, ErrLocked)
	}
	return nil, &os.PathError{Op: "flock", Path: name, Err: err}
}

func osOpen(name string, flag int) (File, error) {
	f, err := os.OpenFile(name, flag, fileMode)
	if err != nil {
		return nil, err
	}
	return osFile{f}, nil
}

// osFile adds the methods of File that os.File lacks.
type osFile struct{ *os.File }

func (f osFile) Size() (int64, error) {
	st, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return st.Size(), nil
}

func (f osFile) WriteOut() error { return f.wrap("sync_file_range", writeOut(f.File)) }

func (f osFile) SyncData() error { return f.wrap("fdatasync", fdatasync(f.File)) }

func (f osFile) DropCached(off int64) error { return f.wrap("drop cache", dropCached(f.File, off)) }

// wrap adds the operation and the path to an error, as package os does.
func (f osFile) wrap(op string, err error) error {
	if err == nil {
		return nil
	}
	return &os.PathError{Op: op, Path: f.Name(), Err: err}
}
