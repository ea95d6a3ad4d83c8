package storage

import (
	"errors"
	"fmt"
	"io"
	"syscall"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/compact"
	"github.com/vtop-log/vtop/storage/vfs"
)

const (
	// outputPiece limits the size of one write to an output.
	outputPiece = 256 << 10
	// outputSyncBytes is the most data that an output has waiting for the disk. A client's sync may have to wait for it.
	outputSyncBytes = 1 << 20
)

// output writes a new segment file in the background. It sends each piece to the disk immediately, so that dirty pages
// never pile up.
type output struct {
	space        *space
	file         vfs.File
	size, synced int64
	// reserve is the free space that the output must leave (I13).
	reserve uint64
}

// Write implements io.Writer.
func (o *output) Write(p []byte) (n int, err error) {
	for n < len(p) {
		piece := p[n:min(n+outputPiece, len(p))]
		if err := o.space.checkAbove(o.reserve, o.size-o.synced+int64(len(piece))); err != nil {
			return n, err
		}
		if _, err := o.file.WriteAt(piece, o.size); err != nil {
			return n, diskError(err)
		}
		if err := o.file.WriteOut(); err != nil {
			return n, diskError(err)
		}
		n, o.size = n+len(piece), o.size+int64(len(piece))
		if o.size-o.synced >= outputSyncBytes {
			if err := o.sync(); err != nil {
				return n, err
			}
		}
	}
	return n, nil
}

func (o *output) sync() error {
	if err := o.file.SyncData(); err != nil {
		return diskError(err)
	}
	o.synced = o.size
	return o.space.measure()
}

// diskError classifies an I/O error as a full disk or a failing disk. It returns nil for nil.
func diskError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, syscall.ENOSPC):
		return fmt.Errorf("%w: %w", vtop.ErrNoSpace, err)
	}
	return fmt.Errorf("%w: %w", vtop.ErrStorage, err)
}

// yielding reads an output back, and yields to clients before each read.
type yielding struct {
	file  io.ReaderAt
	yield compact.Yield
}

// ReadAt implements io.ReaderAt.
func (y yielding) ReadAt(p []byte, off int64) (int, error) {
	if y.yield != nil {
		if err := y.yield(len(p)); err != nil {
			return 0, err
		}
	}
	n, err := y.file.ReadAt(p, off)
	return n, diskError(err)
}
