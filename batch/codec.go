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

// maxWindow is the largest window in bytes that a zstd frame may require, because the decoder allocates it.
const maxWindow = 8 << 20

// decompressor reuses its buffer and its decoders, which it creates when they are first needed. None of them starts a
// goroutine, so it needs no Close.
type decompressor struct {
	source bytes.Reader
	plain  []byte
	gzip   *gzip.Reader
	lz4    *lz4.Reader
	zstd   *zstd.Decoder
}

// records returns the encoded records of a batch, which are valid until the next call. If decompression yields more
// than limit bytes, the error is vtop.ErrBatchTooLarge. Memory grows with the data that is really decoded, not with
// the size that a header claims.
func (d *decompressor) records(b Batch, limit int) (plain []byte, err error) {
	switch body := b[HeaderSize:]; b.Codec() {
	case CodecNone:
		return body, nil
	case CodecSnappy:
		d.plain, err = decodeSnappy(d.plain[:0], body, limit)
	case CodecGzip, CodecLZ4, CodecZstd:
		d.source.Reset(body)
		var r io.Reader
		if r, err = d.open(b.Codec()); err == nil {
			d.plain, err = drain(d.plain[:0], r, limit)
		}
	default:
		return nil, fmt.Errorf("%w: unknown codec %d", vtop.ErrUnsupportedBatch, b.Codec())
	}
	if err == nil {
		return d.plain, nil
	}
	*d = decompressor{} // a decoder that stopped halfway must not affect the next batch
	if !errors.Is(err, vtop.ErrBatchTooLarge) {
		err = fmt.Errorf("%w: decompress %s: %w", vtop.ErrCorruptBatch, b.Codec(), err)
	}
	return nil, err
}

// open returns a decoder that reads from d.source.
func (d *decompressor) open(codec Codec) (r io.Reader, err error) {
	switch codec {
	case CodecGzip:
		if d.gzip == nil {
			d.gzip = new(gzip.Reader)
		}
		return d.gzip, d.gzip.Reset(&d.source)
	case CodecLZ4:
		if d.lz4 == nil {
			d.lz4 = lz4.NewReader(nil)
		}
		d.lz4.Reset(&d.source)
		return d.lz4, nil
	}
	if d.zstd == nil {
		d.zstd, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow),
			zstd.WithDecoderLowmem(true))
		if err != nil {
			return nil, err
		}
	}
	return d.zstd, d.zstd.Reset(&d.source)
}

func tooLarge(limit int) error {
	return fmt.Errorf("%w: it has more than %d bytes when decompressed", vtop.ErrBatchTooLarge, limit)
}

// drain appends all of r to plain.
func drain(plain []byte, r io.Reader, limit int) ([]byte, error) {
	for {
		if len(plain) == cap(plain) {
			plain = slices.Grow(plain, min(len(plain), limit-len(plain))+bytes.MinRead)
		}
		n, err := r.Read(plain[len(plain):cap(plain)])
		switch plain = plain[:len(plain)+n]; {
		case len(plain) > limit:
			return nil, tooLarge(limit)
		case err == io.EOF:
			return plain, nil
		case err != nil:
			return nil, err
		}
	}
}

// xerialMagic starts the framing of the Java library that Kafka uses: the magic, two version numbers of 4 bytes, then
// blocks of raw snappy, each with a length of 4 bytes in front. Other clients write a single raw block without
// framing.
const (
	xerialMagic  = "\x82SNAPPY\x00"
	xerialHeader = len(xerialMagic) + 8
)

func decodeSnappy(plain, body []byte, limit int) ([]byte, error) {
	if len(body) < xerialHeader || string(body[:len(xerialMagic)]) != xerialMagic {
		return appendSnappy(plain, body, limit)
	}
	for rest := body[xerialHeader:]; len(rest) > 0; {
		if len(rest) < 4 {
			return nil, io.ErrUnexpectedEOF
		}
		n := int64(binary.BigEndian.Uint32(rest))
		rest = rest[4:]
		if n > int64(len(rest)) {
			return nil, io.ErrUnexpectedEOF
		}
		var err error
		if plain, err = appendSnappy(plain, rest[:n], limit); err != nil {
			return nil, err
		}
		rest = rest[n:]
	}
	return plain, nil
}

// maxSnappyRatio limits the decoded size that a block may claim: in snappy, 64 decoded bytes need at least two encoded
// ones.
const maxSnappyRatio = 64

func appendSnappy(plain, block []byte, limit int) ([]byte, error) {
	n, err := s2.DecodedLen(block)
	if err != nil {
		return nil, err
	}
	if n > limit-len(plain) {
		return nil, tooLarge(limit)
	}
	if n > maxSnappyRatio*len(block) {
		return nil, fmt.Errorf("snappy block of %d bytes claims to have %d decoded bytes", len(block), n)
	}
	plain = slices.Grow(plain, n)[:len(plain)+n]
	_, err = s2.Decode(plain[len(plain)-n:], block)
	return plain, err
}

// compressor reuses its buffer and its encoders. Its output depends only on the input, and not on earlier calls, so
// that replicas compute the same compacted segments.
type compressor struct {
	out      bytes.Buffer
	encoders map[method]encoder
}

// DefaultLevel selects the usual compression level of a codec.
const DefaultLevel = 0

// method is a codec with a level on the scale of its library.
type method struct {
	codec Codec
	level int
}

// methodOf translates a level on Kafka's scale. The libraries have 24 levels in total.
func methodOf(codec Codec, level int) method {
	switch {
	case codec == CodecGzip && level <= DefaultLevel:
		return method{codec, gzip.DefaultCompression}
	case codec == CodecGzip:
		return method{codec, min(level, gzip.BestCompression)}
	case codec == CodecLZ4 && level <= 9: // 9 is Kafka's default
		return method{codec, int(lz4.Fast)}
	case codec == CodecLZ4:
		return method{codec, int(lz4.Level1) << min(level-10, 8)}
	case codec == CodecZstd && level == DefaultLevel:
		return method{codec, int(zstd.SpeedDefault)}
	case codec == CodecZstd:
		return method{codec, int(zstd.EncoderLevelFromZstd(level))}
	}
	panic(fmt.Sprintf("batch: unknown codec %d", codec))
}

type encoder interface {
	io.WriteCloser
	Reset(io.Writer)
}

// compress returns bytes that are valid until the next call. It panics if the codec does not exist.
func (c *compressor) compress(codec Codec, level int, plain []byte) []byte {
	c.out.Reset()
	switch codec {
	case CodecNone:
		return plain
	case CodecSnappy:
		c.out.Grow(s2.MaxEncodedLen(len(plain)))
		return s2.EncodeSnappy(c.out.AvailableBuffer(), plain)
	}
	if c.encoders == nil {
		c.encoders = map[method]encoder{}
	}
	m := methodOf(codec, level)
	if c.encoders[m] == nil {
		c.encoders[m] = newEncoder(m)
	}
	w := c.encoders[m]
	w.Reset(&c.out)
	_, err := w.Write(plain)
	must(err)
	must(w.Close())
	return c.out.Bytes()
}

func newEncoder(m method) encoder {
	switch m.codec {
	case CodecGzip:
		w, err := gzip.NewWriterLevel(nil, m.level)
		must(err)
		return w
	case CodecLZ4:
		w := lz4.NewWriter(nil) // with small blocks, because consumers allocate a buffer of that size
		must(w.Apply(lz4.BlockSizeOption(lz4.Block64Kb), lz4.CompressionLevelOption(lz4.CompressionLevel(m.level))))
		return w
	}
	w, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(maxWindow/4),
		zstd.WithEncoderLevel(zstd.EncoderLevel(m.level)))
	must(err)
	return w
}

// must is for encoders with valid options that write to memory, which cannot fail.
func must(err error) {
	if err != nil {
		panic(err)
	}
}
