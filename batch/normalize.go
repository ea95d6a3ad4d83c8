package batch

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
)

// Normalize is like InspectContext, but also returns the batch in a form that every client reads. That is b itself,
// unless its compressed data has an unusual framing, such as two gzip members. The result is then a copy that is
// compressed again with the same codec, for which the limit of Recompress applies.
func (b Batch) Normalize(ctx context.Context, slow func()) (out Batch, sum Summary, size int64, err error) {
	sum, size, concatenated, err := b.inspect(ctx, slow)
	if err != nil || !concatenated && b.usualFraming() {
		return b, sum, size, err
	}
	if out, err = b.compressAgain(ctx, slow, b.Codec(), DefaultLevel); err != nil {
		err = fmt.Errorf("rewrite a batch whose %s framing some clients cannot read: %w", b.Codec(), err)
	}
	return out, sum, size, err
}

// usualFraming reports whether a valid batch is framed as the common clients do it. Only decompression finds a second
// gzip member.
func (b Batch) usualFraming() bool {
	body := b[HeaderSize:]
	switch b.Codec() {
	case CodecGzip:
		const flags = 3 // they announce optional fields, such as a file name
		return len(body) > flags && body[flags] == 0
	case CodecSnappy:
		return !isXerial(body) || oneXerialStream(body)
	case CodecLZ4:
		usual := true
		return eachLZ4Block(body, func(block []byte) { usual = usual && endsWithLiterals(block) }) == nil && usual
	case CodecZstd:
		return oneZstdFrame(body)
	}
	return true
}

// oneXerialStream reports whether body has one header with the usual versions, and no empty block.
func oneXerialStream(body []byte) bool {
	blocks := snappyBlocks{rest: body[xerialHeader:], framed: true}
	for len(blocks.rest) > 0 {
		if isXerial(blocks.rest) {
			return false
		}
		block, err := blocks.next()
		if n, _ := s2.DecodedLen(block); err != nil || n == 0 {
			return false
		}
	}
	return string(body[:xerialHeader]) == xerialStart
}

// oneZstdFrame reports whether body ends with its first frame (RFC 8878, section 3.1.1).
func oneZstdFrame(body []byte) bool {
	const blockHeader, runLength, checksum = 3, 1, 4
	var h zstd.Header
	if h.Decode(body) != nil || h.Skippable {
		return false
	}
	end := len(body)
	if h.HasCheckSum {
		end -= checksum
	}
	for at := h.HeaderSize; at+blockHeader <= end; {
		header := int(binary.LittleEndian.Uint16(body[at:])) | int(body[at+2])<<16
		last, kind, size := header&1 != 0, header>>1&3, header>>3
		if kind == runLength {
			size = 1
		}
		if at += blockHeader + size; last {
			return at == end
		}
	}
	return false
}

// endsWithLiterals reports whether an lz4 block ends as the C library demands: its last match starts at least 12 bytes
// before the end of the output, and at least 5 literals follow it. The decoder of this package demands neither.
func endsWithLiterals(block []byte) bool {
	const continued, minMatch, offsetBytes = 15, 4, 2
	for at, match := 0, 0; at < len(block); {
		token := int(block[at])
		literals := token >> 4
		if at++; literals == continued {
			literals, at = continueLength(block, literals, at)
		}
		if at += literals; at >= len(block) {
			return match == 0 || literals >= 5 && match+literals >= 12
		}
		if at, match = at+offsetBytes, minMatch+token&continued; token&continued == continued {
			match, at = continueLength(block, match, at)
		}
	}
	return false
}

// continueLength adds the further bytes of an lz4 length to n, and returns the position after them.
func continueLength(block []byte, n, at int) (length, next int) {
	for more := true; more && at < len(block); at++ {
		n, more = n+int(block[at]), block[at] == 0xff
	}
	return n, at
}
