package batch

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"slices"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// compressor compresses the records of one batch after another, and reuses its buffers and its encoders. Its output
// depends only on the input, and not on earlier calls, so that replicas compute the same compacted segments.
type compressor struct {
	codec Codec
	level int
	// pending is the input that is not compressed yet. streaming is set once some input is.
	pending   []byte
	streaming bool
	out       bytes.Buffer
	encoders  map[method]encoder
}

// inMemory is the most decompressed bytes of one batch that are kept in memory for editing or compressing.
const inMemory = 4 << 20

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

// begin starts a batch. write and finish panic if the codec does not exist.
func (c *compressor) begin(codec Codec, level int) {
	c.codec, c.level, c.pending, c.streaming = codec, level, c.pending[:0], false
	c.out.Reset()
}

func (c *compressor) write(p []byte) {
	if len(c.pending)+len(p) > cap(c.pending) && cap(c.pending) < inMemory {
		c.pending = slices.Grow(c.pending, min(cap(c.pending)+len(p), inMemory-len(c.pending))) // faster than append
	}
	for c.codec != CodecNone && len(c.pending)+len(p) > inMemory {
		n := inMemory - len(c.pending)
		c.stream(append(c.pending, p[:n]...))
		c.pending, p = c.pending[:0], p[n:]
	}
	c.pending = append(c.pending, p...)
}

// finish returns bytes that are valid until the next call of begin.
func (c *compressor) finish() []byte {
	if c.streaming {
		c.stream(c.pending)
		return c.close()
	}
	return c.compress(c.codec, c.level, c.pending)
}

// compress is begin, write and finish for records that are in memory. Snappy then gets no framing.
func (c *compressor) compress(codec Codec, level int, plain []byte) []byte {
	switch c.begin(codec, level); codec {
	case CodecNone:
		return plain
	case CodecSnappy:
		c.out.Grow(s2.MaxEncodedLen(len(plain)))
		return s2.EncodeSnappy(c.out.AvailableBuffer(), plain)
	}
	c.stream(plain)
	return c.close()
}

func (c *compressor) stream(plain []byte) {
	if c.codec == CodecSnappy {
		if !c.streaming {
			c.out.WriteString(xerialStart)
		}
		c.out.Grow(4 + s2.MaxEncodedLen(len(plain)))
		room := c.out.AvailableBuffer()[:4]
		block := s2.EncodeSnappy(room[4:], plain)
		binary.BigEndian.PutUint32(room, uint32(len(block)))
		c.out.Write(append(room, block...))
	} else {
		if !c.streaming {
			c.encoder().Reset(&c.out)
		}
		_, err := c.encoder().Write(plain)
		must(err)
	}
	c.streaming = true
}

func (c *compressor) close() []byte {
	if c.codec != CodecSnappy {
		must(c.encoder().Close())
	}
	return c.out.Bytes()
}

func (c *compressor) encoder() encoder {
	if c.encoders == nil {
		c.encoders = map[method]encoder{}
	}
	m := methodOf(c.codec, c.level)
	if c.encoders[m] == nil {
		c.encoders[m] = newEncoder(m)
	}
	return c.encoders[m]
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
	w, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(smallWindow/4),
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
