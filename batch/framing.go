package batch

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/vtop-log/vtop"
)

// checkFraming refuses compressed data that the decoders of this package would read, but that of Kafka's Java client
// would not. Stored batches are not checked.
func (b Batch) checkFraming() (err error) {
	switch b.Codec() {
	case CodecLZ4:
		err = eachLZ4Block(b[HeaderSize:], func([]byte) {})
	case CodecSnappy:
		err = checkSnappy(b[HeaderSize:])
	}
	if err != nil {
		return fmt.Errorf("%w: %s: %w", vtop.ErrCorruptBatch, b.Codec(), err)
	}
	return nil
}

// eachLZ4Block visits the compressed blocks. It accepts exactly one complete frame with independent blocks.
func eachLZ4Block(frame []byte, visit func(block []byte)) error {
	const (
		magic = "\x04\x22\x4d\x18"
		// The flags, which follow the magic.
		independent, blockChecksums, contentSize, contentChecksum, dictionary = 0x20, 0x10, 0x08, 0x04, 0x01
		// The top bit of a block's size marks a block that is not compressed.
		sizeMask = 1<<31 - 1
	)
	if len(frame) <= len(magic) || string(frame[:len(magic)]) != magic {
		return fmt.Errorf("the data must start with the magic number %x", magic)
	}
	flags := frame[len(magic)]
	if flags&independent == 0 || flags&dictionary != 0 {
		return fmt.Errorf("the frame has the flags %#02x, but its blocks must be independent, without a dictionary", flags)
	}
	optional := func(flag byte, size int64) int64 {
		if flags&flag == 0 {
			return 0
		}
		return size
	}
	at := int64(len(magic)) + 3 + optional(contentSize, 8)
	for at+4 <= int64(len(frame)) {
		size := binary.LittleEndian.Uint32(frame[at:])
		if at += 4; size == 0 && at+optional(contentChecksum, 4) == int64(len(frame)) {
			return nil
		} else if size&sizeMask == 0 {
			break
		}
		if size <= sizeMask && at+int64(size) <= int64(len(frame)) {
			visit(frame[at : at+int64(size)])
		}
		at += int64(size&sizeMask) + optional(blockChecksums, 4)
	}
	return errors.New("the data must be one frame that ends with its end mark")
}

// checkSnappy refuses copies with the offset 0. Snappy has none, but the decoder also reads S2, in which they repeat
// the last offset. The decoder finds all other errors.
func checkSnappy(body []byte) error {
	blocks := snappyBlocks{rest: body}
	for {
		block, err := blocks.next()
		if err != nil {
			return nil
		}
		_, at := binary.Uvarint(block)
		for at > 0 && at+1 < len(block) {
			tag := block[at]
			if tag&0xe3 == 0x01 && block[at+1] == 0 {
				return errors.New("a copy has the offset 0: the data is S2, not snappy")
			}
			size := int(snappyElement[tag])
			if size == 0 { // a literal whose length follows in 1 to 4 bytes
				var length [4]byte
				width := copy(length[:tag>>2-59], block[at+1:])
				size = 1 + width + 1 + int(min(int64(binary.LittleEndian.Uint32(length[:])), int64(len(block))))
			}
			at += size
		}
	}
}

// snappyElement has the encoded size of the element that starts with a tag, or 0 if the tag does not say.
var snappyElement = func() (sizes [256]uint8) {
	for tag := range sizes {
		if kind, length := tag&3, tag>>2; kind != 0 {
			sizes[tag] = [...]uint8{1: 2, 2: 3, 3: 5}[kind]
		} else if length < 60 {
			sizes[tag] = uint8(1 + length + 1)
		}
	}
	return sizes
}()
