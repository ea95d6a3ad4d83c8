package batch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"github.com/vtop-log/vtop"
)

// The window is the output that a decoder keeps in memory: the history of zstd, or one block of snappy. Almost all
// batches need only the small one. The large one is the most that the zstd library of Kafka's clients accepts.
const (
	smallWindowLog = 23
	smallWindow    = 1 << smallWindowLog
	largeWindow    = 128 << 20
)

// errWindow means that decoding may succeed with a larger window.
var errWindow = fmt.Errorf("%w: decompressing it needs a larger window than %d bytes", vtop.ErrBatchTooLarge,
	largeWindow)

// withEitherWindow calls decode with the small window, and again with the large one if that is needed.
func withEitherWindow(decode func(window int) error) error {
	if err := decode(smallWindow); !errors.Is(err, errWindow) {
		return err
	}
	return decode(largeWindow)
}

// decompressor reads the records of one compressed batch after another, as a stream. It reuses its decoders, which it
// creates when they are first needed. None of them starts a goroutine, so it needs no Close.
type decompressor struct {
	codec         Codec
	decoder       io.Reader
	window        int
	limit, output int64
	narrowed      bool // the batch asks for a larger zstd window than it gets

	source source
	gzip   gzipReader
	snappy snappyReader
	lz4    *lz4.Reader
	zstd   *zstd.Decoder
	room   []byte // for the scanner
	plain  []byte // the result of readAll
}

// open starts to read a batch. Reading more than limit bytes fails with vtop.ErrBatchTooLarge.
func (d *decompressor) open(b Batch, limit int64, window int) (err error) {
	body := b[HeaderSize:]
	d.codec, d.limit, d.output, d.window, d.narrowed = b.Codec(), limit, 0, window, false
	d.source.head = nil
	d.source.Reset(body)
	switch d.codec {
	case CodecGzip:
		d.decoder, err = &d.gzip, d.gzip.reset(&d.source)
	case CodecSnappy:
		d.snappy.reset(body, int(min(limit, int64(window))))
		d.decoder = &d.snappy
	case CodecLZ4:
		if d.lz4 != nil {
			d.lz4.Reset(nil) // returns its buffers. It is not reused, because it keeps output of the last batch.
		}
		d.lz4 = lz4.NewReader(&d.source)
		d.decoder = d.lz4
	case CodecZstd:
		err = d.openZstd(body)
	default:
		return fmt.Errorf("%w: unknown codec %d", vtop.ErrUnsupportedBatch, d.codec)
	}
	return d.explain(err)
}

// openZstd first tries a frame that asks for a large window with the small one. High levels ask for up to 128 MiB
// however short their input is, and the decoder would allocate that. The attempt fails only if the data really refers
// further back.
func (d *decompressor) openZstd(body []byte) (err error) {
	const (
		descriptor    = 4    // the position of the frame header descriptor
		singleSegment = 0x20 // its flag for a window of the content's size, without a window descriptor
	)
	var h zstd.Header
	if d.window == smallWindow && h.Decode(body) == nil && !h.Skippable {
		rest, window := descriptor+2, h.WindowSize
		if h.SingleSegment {
			rest, window = descriptor+1, h.FrameContentSize
		}
		if d.narrowed = window > smallWindow && window <= largeWindow; d.narrowed {
			d.source.head = append(body[:descriptor:descriptor], body[descriptor]&^singleSegment, (smallWindowLog-10)<<3)
			d.source.Reset(body[rest:])
		}
	}
	if d.zstd == nil {
		if d.zstd, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true)); err != nil {
			return err
		}
	}
	d.decoder = d.zstd
	return d.zstd.ResetWithOptions(&d.source, zstd.WithDecoderMaxWindow(uint64(d.window)))
}

// Read returns decompressed bytes. Its errors are io.EOF, or wrap vtop.ErrCorruptBatch or vtop.ErrBatchTooLarge.
func (d *decompressor) Read(p []byte) (int, error) {
	n, err := d.decoder.Read(p)
	if d.output += int64(n); d.output > d.limit {
		return 0, tooLarge(d.limit)
	}
	if err == io.EOF {
		return n, err
	}
	return n, d.explain(err)
}

func (d *decompressor) explain(err error) error {
	const zstdBlock = 128 << 10 // decoded, but not returned yet
	switch {
	case err == nil:
		return nil
	case errors.Is(err, errBlockSize) && d.limit <= int64(d.window):
		return tooLarge(d.limit)
	case errors.Is(err, errBlockSize), errors.Is(err, zstd.ErrWindowSizeExceeded),
		errors.Is(err, zstd.ErrDecoderSizeExceeded), d.narrowed && d.output+zstdBlock > smallWindow:
		return errWindow
	}
	return fmt.Errorf("%w: decompress %s: %v", vtop.ErrCorruptBatch, d.codec, err) // %v hides an io.EOF
}

func tooLarge(limit int64) error {
	return fmt.Errorf("%w: it has more than %d bytes when decompressed", vtop.ErrBatchTooLarge, limit)
}

// readAll returns the encoded records of a batch, which are valid until the next call. Memory grows with the data that
// is really decoded, not with the size that a header claims.
func (d *decompressor) readAll(b Batch, limit, window int) ([]byte, error) {
	if b.Codec() == CodecNone {
		return b[HeaderSize:], nil
	}
	err := d.open(b, int64(limit), window)
	for d.plain = d.plain[:0]; err == nil; {
		if len(d.plain) == cap(d.plain) {
			d.plain = slices.Grow(d.plain, min(len(d.plain), limit-len(d.plain))+bytes.MinRead)
		}
		var n int
		n, err = d.Read(d.plain[len(d.plain):cap(d.plain)])
		d.plain = d.plain[:len(d.plain)+n]
	}
	if err != io.EOF {
		return nil, err
	}
	return d.plain, nil
}

// source is the compressed data. head, which only zstd has, comes before the other bytes.
type source struct {
	head []byte
	bytes.Reader
}

func (s *source) Read(p []byte) (int, error) {
	if len(s.head) == 0 {
		return s.Reader.Read(p)
	}
	n := copy(p, s.head)
	s.head = s.head[n:]
	return n, nil
}

// gzipReader reads all members of gzip data, and counts them.
type gzipReader struct {
	member  gzip.Reader
	source  *source
	members int
}

func (g *gzipReader) reset(s *source) error {
	g.source, g.members = s, 0
	return g.nextMember()
}

func (g *gzipReader) nextMember() error {
	g.members++
	err := g.member.Reset(g.source)
	g.member.Multistream(false)
	return err
}

func (g *gzipReader) Read(p []byte) (int, error) {
	n, err := g.member.Read(p)
	if err == io.EOF && g.source.Len() > 0 {
		err = g.nextMember()
	}
	return n, err
}

// xerialStart starts the framing of the Java library that Kafka uses: the magic and two version numbers. Blocks of raw
// snappy follow, each with a length of 4 bytes in front. Other clients write a single raw block without framing.
const (
	xerialMagic  = "\x82SNAPPY\x00"
	xerialStart  = xerialMagic + "\x00\x00\x00\x01\x00\x00\x00\x01"
	xerialHeader = len(xerialStart)
)

func isXerial(b []byte) bool {
	return len(b) >= xerialHeader && string(b[:len(xerialMagic)]) == xerialMagic
}

// snappyBlocks splits snappy data of either framing into raw blocks.
type snappyBlocks struct {
	rest   []byte
	framed bool
}

// next returns io.EOF after the last block.
func (s *snappyBlocks) next() (block []byte, err error) {
	for isXerial(s.rest) { // streams may be concatenated
		s.rest, s.framed = s.rest[xerialHeader:], true
	}
	switch {
	case len(s.rest) == 0:
		return nil, io.EOF
	case !s.framed:
		block, s.rest = s.rest, nil
		return block, nil
	case len(s.rest) < 4 || int64(binary.BigEndian.Uint32(s.rest)) > int64(len(s.rest)-4):
		return nil, io.ErrUnexpectedEOF
	}
	end := 4 + int(binary.BigEndian.Uint32(s.rest))
	block, s.rest = s.rest[4:end], s.rest[end:]
	return block, nil
}

// snappyReader decodes one block at a time.
type snappyReader struct {
	blocks        snappyBlocks
	maxBlock      int
	block, unread []byte
}

var errBlockSize = errors.New("snappy block is too large")

// maxSnappyRatio limits the decoded size that a block may claim: in snappy, 64 decoded bytes need at least two encoded
// ones.
const maxSnappyRatio = 64

func (s *snappyReader) reset(body []byte, maxBlock int) {
	s.blocks, s.maxBlock, s.unread = snappyBlocks{rest: body}, maxBlock, nil
}

func (s *snappyReader) Read(p []byte) (int, error) {
	for len(s.unread) == 0 {
		block, err := s.blocks.next()
		if err != nil {
			return 0, err
		}
		n, err := s2.DecodedLen(block)
		switch {
		case err != nil:
			return 0, err
		case n > maxSnappyRatio*len(block):
			return 0, fmt.Errorf("a block of %d bytes claims to have %d decoded bytes", len(block), n)
		case n > s.maxBlock:
			return 0, errBlockSize
		}
		s.block = slices.Grow(s.block[:0], n)
		if s.unread, err = s2.Decode(s.block[:n], block); err != nil {
			return 0, err
		}
	}
	n := copy(p, s.unread)
	s.unread = s.unread[n:]
	return n, nil
}
