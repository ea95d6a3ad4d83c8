package vfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strconv"
)

// TempSuffix marks the temporary files of WriteFileAtomic. After a crash, such files can safely be removed.
const TempSuffix = ".tmp"

// WriteFileAtomic replaces the content of a file. After a power failure, the file has either its complete old content
// or its complete new content. On success the new content is durable. After an error the file may have either, and is
// not known to be durable until a later call succeeds. Callers must not write the same file concurrently.
//
// The data is synced before the rename, or a crash could keep the name but lose the data. The directory is synced
// after the rename, or the old file could reappear after the caller has acted on the new one. A failed sync ends the
// attempt (see File.Sync), and the next attempt writes a new file.
func WriteFileAtomic(fsys FS, name string, data []byte) error {
	return WriteAtomic(fsys, name, func(f File) error {
		_, err := f.WriteAt(data, 0)
		return err
	})
}

// WriteAtomic is like WriteFileAtomic for content that a function writes.
func WriteAtomic(fsys FS, name string, write func(File) error) error {
	tmp := name + TempSuffix
	err := writeSynced(fsys, tmp, write)
	if err == nil {
		err = fsys.Rename(tmp, name)
	}
	if err != nil {
		// Best effort: nothing refers to the file, and the next attempt replaces it.
		_ = fsys.Remove(tmp)
		return fmt.Errorf("write %s: %w", name, err)
	}
	if err := fsys.SyncDir(filepath.Dir(name)); err != nil {
		return fmt.Errorf("write %s: sync its directory: %w", name, err)
	}
	return nil
}

// CopyAtomic is like WriteFileAtomic, but writes the first size bytes of an open file. That may be the file being
// replaced.
func CopyAtomic(fsys FS, name string, from File, size int64) error {
	return WriteAtomic(fsys, name, func(to File) error { return Copy(to, from, size) })
}

// Copy copies the first size bytes of a file, or all of it if it is shorter. It does not sync.
func Copy(to, from File, size int64) error {
	_, err := io.CopyBuffer(io.NewOffsetWriter(to, 0), io.NewSectionReader(from, 0, size),
		make([]byte, min(size+1, 1<<20)))
	return err
}

// ReadBack ensures that reads from off onwards return what is really on disk. Use it for a file written by an earlier
// process; f must be open for writing under its current name. The page cache can hold bytes that never reached the
// disk: the kernel reports a failed write-back once and then marks the pages clean, so later syncs skip them. If the
// cache cannot be dropped, ReadBack replaces the file with a copy.
//
// It always returns the file to use from now on, even with an error. If that is a new file, f has been closed.
func ReadBack(fsys FS, f File, off int64) (File, error) {
	// The first sync may report an error left by an earlier process. Retrying is safe only here, because the caller
	// trusts nothing but the data that it reads afterwards.
	if f.Sync() != nil {
		if err := f.Sync(); err != nil {
			return f, err
		}
	}
	size, err := f.Size()
	if err != nil || size <= off {
		return f, err
	}
	if err = f.DropCached(off); !errors.Is(err, errors.ErrUnsupported) {
		return f, err
	}
	if err := CopyAtomic(fsys, f.Name(), f, size); err != nil {
		return f, err
	}
	copied, err := fsys.OpenRW(f.Name())
	if err != nil {
		return f, err
	}
	return copied, f.Close()
}

// writeSynced writes to a new inode. It removes a file left by a failed attempt instead of truncating it, because a
// failed sync may have wrongly marked that file's pages clean.
func writeSynced(fsys FS, name string, write func(File) error) error {
	if err := RemoveIfExists(fsys, name); err != nil {
		return err
	}
	f, err := fsys.CreateNew(name)
	if err != nil {
		return err
	}
	if err = write(f); err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// MkdirAllSync durably creates a directory and its missing parents by syncing the parent of each. It syncs the parent
// of name even if name exists, because an earlier attempt may have stopped before that sync.
func MkdirAllSync(fsys FS, name string) error {
	name = filepath.Clean(name)
	parent := filepath.Dir(name)
	if parent == name {
		return nil
	}
	if _, err := fsys.Stat(parent); err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := MkdirAllSync(fsys, parent); err != nil {
			return err
		}
	}
	if err := fsys.MkdirAll(name); err != nil {
		return err
	}
	return fsys.SyncDir(parent)
}

// RemoveIfExists is like FS.Remove, but succeeds if name does not exist.
func RemoveIfExists(fsys FS, name string) error {
	if err := fsys.Remove(name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// OpenSized opens a file for reading and returns its size too.
func OpenSized(fsys FS, name string) (File, int64, error) {
	f, err := fsys.Open(name)
	if err != nil {
		return nil, 0, err
	}
	size, err := f.Size()
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	return f, size, nil
}

// ReadFile returns the content of a file. It rejects a file larger than limit before allocating memory.
func ReadFile(fsys FS, name string, limit int64) ([]byte, error) {
	f, size, err := OpenSized(fsys, name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if size > limit {
		return nil, fmt.Errorf("read %s: %d bytes, want at most %d", name, size, limit)
	}
	data := make([]byte, size)
	if n, err := f.ReadAt(data, 0); err != nil && !(errors.Is(err, io.EOF) && n == len(data)) {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	return data, nil
}

// FreeName returns an unused path of the form dir/name.N.
func FreeName(fsys FS, dir, name string) (string, error) {
	for i := 1; i < 1<<20; i++ {
		path := filepath.Join(dir, name+"."+strconv.Itoa(i))
		if _, err := fsys.Stat(path); errors.Is(err, fs.ErrNotExist) {
			return path, nil
		} else if err != nil {
			return "", err
		}
	}
	return "", fmt.Errorf("too many names like %s in %s", name, dir)
}
