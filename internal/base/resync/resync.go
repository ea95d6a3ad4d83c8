// Package resync finds the intact batches behind a damaged part of a segment file.
package resync

import (
	"errors"
	"io"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

const (
	// window is how much of the file is searched at a time.
	window = 1 << 20
	// maxSkip is more than the offsets that a segment can have between two of its batches, even with a gap.
	maxSkip = 1 << 53
	// allowance limits the bytes that are read for headers without a valid batch, as a multiple of the file's size.
	// Without it, records that are full of such headers would make the search quadratic.
	allowance = 8
)

// Scanner searches one file.
type Scanner struct {
	file     io.ReaderAt
	size     int64
	maxBatch int
	wasted   int64
	// buf has the bytes of the file from bufAt on.
	buf   []byte
	bufAt int64
}

// ErrTooManyHeaders means that a search has ended before the end of the file.
var ErrTooManyHeaders = errors.New("too many bytes look like the header of a batch")

// New returns a scanner for a file whose batches have at most maxBatch bytes.
func New(file io.ReaderAt, size int64, maxBatch int) *Scanner {
	return &Scanner{file: file, size: size, maxBatch: maxBatch}
}

// Next returns the first valid batch at or after the byte from whose offsets are at least next, and its position. It
// returns io.EOF if the file has none. The checksum does not cover a batch's offset, and a record can contain a batch.
// So the result is evidence for an operator, and must never become part of a log.
func (s *Scanner) Next(from int64, next vtop.Offset) (b batch.Batch, pos int64, err error) {
	for pos = from; pos+batch.HeaderSize <= s.size; pos++ {
		header, err := s.header(pos)
		if err != nil {
			return nil, pos, err
		}
		if base := header.BaseOffset(); base < next || base-next > maxSkip || header.Magic() != batch.Magic {
			continue
		}
		if b, err = s.batchAt(pos, header); b != nil || err != nil {
			return b, pos, err
		}
	}
	return nil, s.size, io.EOF
}

func (s *Scanner) header(pos int64) (batch.Batch, error) {
	if pos < s.bufAt || pos+batch.HeaderSize > s.bufAt+int64(len(s.buf)) {
		size := min(window, s.size-pos)
		if int64(cap(s.buf)) < size {
			s.buf = make([]byte, size)
		}
		s.buf, s.bufAt = s.buf[:size], pos
		if _, err := io.ReadFull(io.NewSectionReader(s.file, pos, size), s.buf); err != nil {
			s.buf = s.buf[:0]
			return nil, err
		}
	}
	return s.buf[pos-s.bufAt:][:batch.HeaderSize], nil
}

// batchAt returns nil if the header does not begin a valid batch.
func (s *Scanner) batchAt(pos int64, header batch.Batch) (batch.Batch, error) {
	size, err := batch.PeekSize(header)
	if err != nil || size > s.maxBatch || int64(size) > s.size-pos {
		return nil, nil
	}
	b := make(batch.Batch, size)
	if _, err := io.ReadFull(io.NewSectionReader(s.file, pos, int64(size)), b); err != nil {
		return nil, err
	}
	if b.CheckStored() == nil {
		return b, nil
	}
	if s.wasted += int64(size); s.wasted > allowance*s.size {
		return nil, ErrTooManyHeaders
	}
	return nil, nil
}
