package storage

import (
	"container/list"
	"errors"
	"io/fs"
	"sync"
	"sync/atomic"

	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/vfs"
)

// handle is an open segment file, shared by the flusher and readers. An unused handle is closed when it has been
// dropped or when too many files are open.
type handle struct {
	file vfs.File
	// index, manifest (without the producer state) and aborts are cached for a sealed segment on first use.
	index    atomic.Pointer[index]
	manifest atomic.Pointer[manifest.Manifest]
	aborts   atomic.Pointer[packedAborts]

	// fileCache.mu guards the remaining fields.
	users int
	// dropped is true once the handle is detached from its segment.
	dropped bool
	owner   *segment
	idle    *list.Element
}

// fileCache limits the number of open segment files. The limit is soft, because files in use are never closed.
type fileCache struct {
	fs    vfs.FS
	limit int

	// mu is never held across I/O.
	mu   sync.Mutex
	open int
	// idle lists the unused handles, least recently used first.
	idle list.List
}

// acquire returns the open file of a segment. Sealed segments are opened read-only. The flusher passes create for a
// new file, which must not exist yet. Call release once for each acquire.
func (c *fileCache) acquire(s *segment, create, readOnly bool) (*handle, error) {
	if h := c.borrow(s); h != nil {
		return h, nil
	}
	open := c.fs.OpenRW
	if create {
		open = c.fs.CreateNew
	} else if readOnly {
		open = c.fs.Open
	}
	file, err := open(s.path)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	if h := s.handle; h != nil { // another goroutine opened it first
		c.useLocked(h)
		c.mu.Unlock()
		_ = file.Close()
		return h, nil
	}
	h := &handle{file: file, owner: s, users: 1, dropped: s.retired}
	if s.retired {
		c.mu.Unlock()
		return h, nil
	}
	s.handle = h
	c.open++
	victims := c.victimsLocked()
	c.mu.Unlock()
	closeAll(victims)
	return h, nil
}

// borrow returns a segment's file if it is already open, or nil. The caller must release it.
func (c *fileCache) borrow(s *segment) *handle {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.handle != nil {
		c.useLocked(s.handle)
	}
	return s.handle
}

func (c *fileCache) useLocked(h *handle) {
	h.users++
	if h.idle != nil {
		c.idle.Remove(h.idle)
		h.idle = nil
	}
}

// release drops one reference to a handle.
func (c *fileCache) release(h *handle) {
	c.mu.Lock()
	var victims []vfs.File
	if h.users--; h.users == 0 {
		if h.dropped {
			victims = append(victims, h.file)
		} else {
			h.idle = c.idle.PushBack(h)
			victims = c.victimsLocked()
		}
	}
	c.mu.Unlock()
	closeAll(victims)
}

// drop detaches the handles from segments whose files were replaced or removed, or must no longer be used. Readers
// that already have a handle can finish.
func (c *fileCache) drop(segs ...*segment) {
	c.mu.Lock()
	var victims []vfs.File
	for _, s := range segs {
		if h := s.handle; h != nil {
			if c.detachLocked(h); h.users == 0 {
				victims = append(victims, h.file)
			}
		}
	}
	c.mu.Unlock()
	closeAll(victims)
}

// retire drops the handles of segments that are no longer part of the log. A read in progress may still open such a
// segment. That file is not cached, and is closed when the read ends.
func (c *fileCache) retire(segs ...*segment) {
	c.mu.Lock()
	for _, s := range segs {
		s.retired = true
	}
	c.mu.Unlock()
	c.drop(segs...)
}

func (c *fileCache) detachLocked(h *handle) {
	h.owner.handle = nil
	h.dropped = true
	c.open--
	if h.idle != nil {
		c.idle.Remove(h.idle)
		h.idle = nil
	}
}

// victimsLocked picks idle handles to close while too many are open.
func (c *fileCache) victimsLocked() (files []vfs.File) {
	for c.open > c.limit && c.idle.Len() > 0 {
		h := c.idle.Front().Value.(*handle)
		c.detachLocked(h)
		files = append(files, h.file)
	}
	return files
}

// missing describes a segment file that was removed or replaced. It returns "" if the file is in place.
func (c *fileCache) missing(s *segment) (why string, err error) {
	same := true
	if h := c.borrow(s); h != nil {
		same, err = c.fs.SameFile(s.path, h.file)
		c.release(h)
	} else {
		_, err = c.fs.Stat(s.path)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "its file is missing", nil
	case err != nil:
		return "", err
	case !same:
		return "its file was replaced by another file", nil
	}
	return "", nil
}

// closeAll closes files and ignores errors, because their contents are synced or no longer needed.
func closeAll(files []vfs.File) {
	for _, f := range files {
		_ = f.Close()
	}
}
