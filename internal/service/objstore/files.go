package objstore

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"path/filepath"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/vtop-log/vtop/internal/base/diskreserve"
	"github.com/vtop-log/vtop/storage/vfs"
)

// files keeps each object in one file below a root. Several processes may share the root.
type files struct {
	fs          vfs.FS
	root        string
	nodeReserve uint64
}

const (
	// unfinished ends the name of a file that is being written.
	unfinished = ".part"
	// syncBytes are written between two syncs, so that no single sync takes long.
	syncBytes = 4 << 20
	// reserves is the multiple of a node's reserve that stays free, because the store may be on a node's disk.
	reserves = 4
)

func (d files) path(key string) string { return filepath.Join(d.root, filepath.FromSlash(key)) }

// mounted fails if the root is missing, so that a volume that is not mounted does not look like an empty store.
func (d files) mounted() error {
	_, err := d.fs.Stat(d.root)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("the directory %s does not exist: check its name, and that its volume is mounted", d.root)
	}
	return err
}

func (d files) put(key string, size int64, data io.Reader) error {
	temp := d.path(key + unfinished)
	f, err := d.create(temp)
	if err != nil {
		return err
	}
	if err = cmp.Or(d.write(f, size, data), f.Close()); err == nil {
		err = d.fs.Rename(temp, d.path(key))
	}
	if err != nil {
		_ = d.fs.Remove(temp) // or a list shows it as unfinished
		return err
	}
	// A folder that existed may not be durable either: its creator may have crashed, or may still be running.
	for ; err == nil && key != "."; key = path.Dir(key) {
		err = d.fs.SyncDir(d.path(path.Dir(key)))
	}
	return err
}

// create tries again if another process removes the folder, which is empty until then.
func (d files) create(name string) (f vfs.File, err error) {
	if err := d.mounted(); err != nil {
		return nil, err
	}
	for range leastAttempts {
		if err = d.fs.MkdirAll(filepath.Dir(name)); err == nil {
			f, err = d.fs.Create(name)
		}
		if !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	return f, err
}

func (d files) write(f vfs.File, size int64, data io.Reader) error {
	for at := int64(0); at < size; at += syncBytes {
		if err := d.checkSpace(uint64(size - at)); err != nil {
			return err
		}
		if err := copyBytes(io.NewOffsetWriter(f, at), data, min(size-at, syncBytes)); err != nil {
			return err
		}
		if err := f.Sync(); err != nil {
			return err
		}
	}
	return nil
}

func (d files) checkSpace(needed uint64) error {
	free, total, err := d.fs.Free(d.root)
	keep := min(reserves*cmp.Or(d.nodeReserve, diskreserve.Default(total)), total/2)
	if err == nil && total > 0 && free < needed+keep { // some volumes report no size
		return fmt.Errorf("the volume is full: %s are free, the object needs %s, and %s must stay free",
			humanize.IBytes(free), humanize.IBytes(needed), humanize.IBytes(keep))
	}
	return nil
}

// copyBytes is io.CopyN with a larger buffer.
func copyBytes(w io.Writer, r io.Reader, size int64) error {
	n, err := io.CopyBuffer(w, io.LimitReader(r, size), make([]byte, min(size+1, 256<<10)))
	if err == nil && n < size {
		return fmt.Errorf("got %d of %d bytes", n, size)
	}
	return err
}

func (d files) open(key string) (vfs.File, int64, error) {
	f, size, err := vfs.OpenSized(d.fs, d.path(key))
	if errors.Is(err, fs.ErrNotExist) {
		err = cmp.Or(d.mounted(), ErrNotFound)
	}
	return f, size, err
}

// walk reports the objects at or below a key.
func (d files) walk(key string, found func(Entry) error) error {
	var names []string
	info, err := d.fs.Stat(d.path(key))
	if err == nil && !info.IsDir {
		key, open := strings.CutSuffix(key, unfinished)
		return found(Entry{key, info.Size, open})
	}
	if err == nil {
		names, err = d.fs.ReadDir(d.path(key))
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for i := 0; i < len(names) && err == nil; i++ {
		err = d.walk(key+"/"+names[i], found)
	}
	return err
}

func (d files) folders() (folders []string, _ error) {
	names, err := d.fs.ReadDir(d.root)
	for _, name := range names {
		if info, err := d.fs.Stat(d.path(name)); err != nil || info.IsDir { // its list reports the error
			folders = append(folders, name)
		}
	}
	return folders, cmp.Or(d.mounted(), err)
}

// delete syncs the folder, so that deletions become durable in their order. It also removes the folders that become
// empty, except those of the first two levels.
func (d files) delete(key string) error {
	err := cmp.Or(d.mounted(), vfs.RemoveIfExists(d.fs, d.path(key+unfinished)), vfs.RemoveIfExists(d.fs, d.path(key)))
	folder := path.Dir(key)
	if err == nil {
		err = d.fs.SyncDir(d.path(folder))
	}
	for strings.Count(folder, "/") > 1 && d.fs.Remove(d.path(folder)) == nil {
		folder = path.Dir(folder)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
