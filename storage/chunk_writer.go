package storage

import (
	"fmt"
	"time"

	"github.com/vtop-log/vtop/storage/vfs"
)

// chunkWriter writes consecutive chunks to their segment's file, in pieces of any size. A piece may end inside a batch.
// After a crash, that is a torn write like any other, because nothing is acknowledged before the round ends.
type chunkWriter struct {
	file   vfs.File
	path   string
	onSync func(time.Duration)
	// chunks are not completely written yet. done is the number of written bytes of the first.
	chunks []extent
	done   int64
}

// write writes the next n bytes.
func (w *chunkWriter) write(n int64) error {
	for n > 0 {
		c := w.chunks[0]
		end := min(w.done+n, int64(len(c.data)))
		if _, err := w.file.WriteAt(c.data[w.done:end], c.pos+w.done); err != nil {
			return fmt.Errorf("write %s: %w", w.path, err)
		}
		n -= end - w.done
		if w.done = end; end == int64(len(c.data)) {
			w.chunks, w.done = w.chunks[1:], 0
		}
	}
	return nil
}

func (w *chunkWriter) sync() error {
	defer func(began time.Time) { w.onSync(time.Since(began)) }(time.Now())
	if err := w.file.SyncData(); err != nil {
		return &syncError{fmt.Errorf("sync %s: %w", w.path, err)}
	}
	return nil
}
