package objstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"path"
	"path/filepath"
	"strings"
	"time"

	"github.com/vtop-log/vtop/storage/vfs"
)

// directory is a Store with one file for each object. Several processes may share it. The root must exist, so that a
// volume that is not mounted is an error.
type directory struct {
	fs   vfs.FS
	root string
}

const (
	// unfinished begins the name of a file that is being written.
	unfinished = ".put-"
	// abandonedAfter is the time without a write after which such a file, or an empty folder, is deleted.
	abandonedAfter = 24 * time.Hour
)

func (d directory) path(key string) string { return filepath.Join(d.root, filepath.FromSlash(key)) }

// Put implements Store.
func (d directory) Put(ctx context.Context, key string, size int64, open func() io.Reader) error {
	if err := d.put(key, size, watched{open(), ctx.Err}); err != nil {
		return fmt.Errorf("write %s: %w", key, err)
	}
	return nil
}

func (d directory) put(key string, size int64, data io.Reader) error {
	if _, err := d.fs.Stat(d.root); err != nil {
		return err
	}
	dir := filepath.Dir(d.path(key))
	if err := d.fs.MkdirAll(dir); err != nil {
		return err
	}
	temp := filepath.Join(dir, fmt.Sprintf("%s%016x", unfinished, rand.Uint64()))
	f, err := d.fs.CreateNew(temp)
	if err != nil {
		return err
	}
	if _, err = io.CopyN(io.NewOffsetWriter(f, 0), data, size); err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = d.fs.Rename(temp, d.path(key))
	}
	if err != nil {
		_ = d.fs.Remove(temp) // or List removes it later
		return err
	}
	// A folder that existed may not be durable either: its creator may have crashed, or may still be running.
	for ; err == nil && key != "."; key = path.Dir(key) {
		err = d.fs.SyncDir(d.path(path.Dir(key)))
	}
	return err
}

// Get implements Store.
func (d directory) Get(_ context.Context, key string) (io.ReadCloser, error) {
	f, size, err := d.open(key)
	if err != nil {
		return nil, err
	}
	return part{io.NewSectionReader(f, 0, size), f}, nil
}

func (d directory) open(key string) (vfs.File, int64, error) {
	f, size, err := vfs.OpenSized(d.fs, d.path(key))
	if _, mounted := d.fs.Stat(d.root); errors.Is(err, fs.ErrNotExist) && mounted == nil {
		err = ErrNotFound
	}
	if err != nil {
		return nil, 0, fmt.Errorf("read %s: %w", key, err)
	}
	return f, size, nil
}

// List implements Store. It also deletes the files that crashed writers have left, and old empty folders.
func (d directory) List(ctx context.Context, folder string) ([]Entry, error) {
	if _, err := d.fs.Stat(d.root); err != nil {
		return nil, fmt.Errorf("list the store: %w", err)
	}
	return d.walk(ctx, folder, nil)
}

// walk appends the objects at or below a key.
func (d directory) walk(ctx context.Context, key string, found []Entry) ([]Entry, error) {
	var names []string
	info, err := d.fs.Stat(d.path(key))
	if err == nil && info.IsDir {
		names, err = d.fs.ReadDir(d.path(key))
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return nil, err
	case !info.IsDir && !strings.HasPrefix(path.Base(key), unfinished):
		found = append(found, Entry{key, info.Size})
	case len(names) == 0 && time.Since(info.ModTime) > abandonedAfter:
		_ = d.fs.Remove(d.path(key)) // a reader may lack the permission
	}
	for _, name := range names {
		if found, err = d.walk(ctx, key+"/"+name, found); err != nil {
			return nil, err
		}
	}
	return found, ctx.Err()
}

// Folders implements Store.
func (d directory) Folders(context.Context) (folders []string, err error) {
	names, err := d.fs.ReadDir(d.root)
	for _, name := range names {
		if info, err := d.fs.Stat(d.path(name)); err != nil || info.IsDir { // its List reports the error
			folders = append(folders, name)
		}
	}
	return folders, err
}

// Delete implements Store. It syncs the folder, so that deletions become durable in their order.
func (d directory) Delete(_ context.Context, key string) error {
	err := vfs.RemoveIfExists(d.fs, d.path(key))
	if err == nil {
		err = d.fs.SyncDir(filepath.Dir(d.path(key)))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("delete %s: %w", key, err)
	}
	return nil
}

// watched calls before ahead of each read, and stops if it returns an error.
type watched struct {
	io.Reader
	before func() error
}

func (w watched) Read(p []byte) (int, error) {
	if err := w.before(); err != nil {
		return 0, err
	}
	return w.Reader.Read(p)
}
