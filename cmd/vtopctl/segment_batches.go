package main

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/internal/base/resync"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/vfs"
)

// batchSource reads the batches of segment files and pipes.
type batchSource struct {
	files vfs.FS
	// skipDamage continues with the next intact batch of a file.
	skipDamage bool
}

// each visits the batches of a file, with the byte at which each begins. skipped has an error for each damaged part.
func (s batchSource) each(path string, visit func(b batch.Batch, at int) error) (skipped []error, err error) {
	if !isRegular(path) {
		pipe, err := os.Open(path)
		if err != nil {
			return nil, usagef("%w", err)
		}
		defer pipe.Close()
		at, damage, err := visitRun(pipe, 0, visit)
		if damage != nil {
			err = invalidBatch(path, at, damage)
		}
		return nil, err
	}
	file, size, err := vfs.OpenSized(s.files, path)
	if err != nil {
		return nil, usagef("%w", err)
	}
	defer file.Close()
	next, _ := layout.ParseFileName(filepath.Base(path), layout.Log)
	for scanner, from := resync.New(file, size, manifest.MaxBatch), int64(0); ; {
		at, damage, err := visitRun(io.NewSectionReader(file, from, size-from), int(from), func(b batch.Batch, at int) error {
			if at == int(from) || b.BaseOffset() == next { // no checksum covers the offset
				next = b.LastOffset() + 1
			}
			return visit(b, at)
		})
		if damage != nil && !s.skipDamage {
			err = invalidBatch(path, at, damage)
		}
		if err != nil || !s.skipDamage {
			return skipped, err
		}
		found, pos, err := scanner.Next(int64(at)+1, next)
		if err != nil && !errors.Is(err, io.EOF) {
			return skipped, fmt.Errorf("%s: search for a batch after byte %d: %w", path, at, err)
		}
		if found != nil || damage != nil {
			skipped = append(skipped, skippedDamage(path, int64(at), pos, next, found, damage))
		}
		if from = pos; found == nil {
			return skipped, nil
		}
	}
}

// visitRun visits consecutive batches, of which the first is at the byte from. It returns the byte after the last one,
// and the damage there, if any.
func visitRun(r io.Reader, from int, visit func(b batch.Batch, at int) error) (at int, damage, err error) {
	in := bufio.NewReader(r)
	for at = from; ; {
		b, damage := readBatch(in)
		if errors.Is(damage, io.EOF) {
			return at, nil, nil
		} else if damage != nil {
			return at, damage, nil
		}
		if err := visit(b, at); err != nil {
			return at, nil, err
		}
		at += len(b)
	}
}

// skippedDamage describes the bytes before the batch found, which is nil at the end of the file.
func skippedDamage(path string, from, to int64, next vtop.Offset, found batch.Batch, cause error) error {
	offsets := fmt.Sprintf("the offsets from %d on", next)
	if found != nil {
		offsets = fmt.Sprintf("the offsets [%d, %d)", next, found.BaseOffset())
	}
	return exitf(exitRefused, "%s: skipped bytes %d to %d, the place of %s: %v", path, from, to-1, offsets,
		cmp.Or(cause, errors.New("they begin with zeros")))
}

func invalidBatch(path string, at int, err error) error {
	return fmt.Errorf("%s: no valid batch at byte %d: %w", path, at, err)
}

// readBatch returns the next batch. It returns io.EOF at the end, and at the zeros after the last batch of a tail.
func readBatch(in *bufio.Reader) (batch.Batch, error) {
	head, err := in.Peek(batch.HeaderSize)
	if len(head) == 0 || string(head) == string(make([]byte, len(head))) {
		return nil, io.EOF
	} else if err != nil {
		return nil, io.ErrUnexpectedEOF
	}
	size, err := batch.PeekSize(head)
	if err != nil {
		return nil, err
	} else if size > manifest.MaxBatch {
		return nil, fmt.Errorf("a size of %d bytes, at most %d", size, manifest.MaxBatch)
	}
	b := make(batch.Batch, size)
	if _, err := io.ReadFull(in, b); err != nil {
		return nil, io.ErrUnexpectedEOF
	}
	return b, b.CheckStored()
}
