package vfs

import (
	"bytes"
	"io/fs"
	"syscall"
	"unsafe"
)

// DirectBlock is the unit of direct writes, in the file and in memory.
const DirectBlock = 4096

// DirectWriter is a File that can write without the page cache.
type DirectWriter interface {
	// WriteDirect writes the parts one after the other, starting at off. off, and the address and length of each part,
	// must be multiples of DirectBlock. Like any write, it is durable only after a sync. If the error is
	// errors.ErrUnsupported, the caller must write the bytes with WriteAt instead.
	WriteDirect(parts [][]byte, off int64) error
}

// WriteDirect implements DirectWriter. The hook sees one OpWrite.
func (f *crashFile) WriteDirect(parts [][]byte, off int64) error {
	for _, part := range parts {
		address := uintptr(unsafe.Pointer(unsafe.SliceData(part)))
		if off%DirectBlock != 0 || len(part)%DirectBlock != 0 || address%DirectBlock != 0 {
			return &fs.PathError{Op: "direct write", Path: f.name, Err: syscall.EINVAL}
		}
	}
	_, err := f.WriteAt(bytes.Join(parts, nil), off)
	return err
}
