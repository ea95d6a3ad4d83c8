package writejournal

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/codec"
)

// A journal file is reused, so it also contains blocks of its earlier uses. Each use has a random salt, and only
// blocks that begin with that salt count. The salt also shows where the next block begins after a damaged one. Clients
// never see it, so a record cannot pose as a block.
//
// The file has its salt at positions 0 and pageSize, so that it is recognized even if one page is damaged. Blocks
// begin at headerSize:
//
//	offset size field
//	     0    8 salt
//	     8    4 CRC32C     of all following bytes of the block
//	    12    4 length     of the data
//	    16   20 range      topic id and index
//	    36    8 tag
//	    44    8 segment    its base offset
//	    52    8 position   of the data in the segment's file
//	    60    8 durable    end of the replica before the write
//	    68    - data
const (
	pageSize    = 4096
	headerSize  = 2 * pageSize
	blockHeader = 68
	magicState  = "vtopwjrn"

	// MinFileBytes and MaxFileBytes limit Config.FileBytes.
	MinFileBytes = headerSize + pageSize
	MaxFileBytes = 1 << 30
)

// salt identifies one use of a file. The zero value means that the file is not in use.
type salt [8]byte

func (s salt) inUse() bool { return s != salt{} }

// Block is a copy of one write to a segment file.
type Block struct {
	Range vtop.Range
	// Tag is the replica's tag at the time of the write. The block is stale once the replica has another tag.
	Tag     uint64
	Segment vtop.Offset
	Pos     int64
	// Durable is the replica's durable end before the write. Records below it cannot be torn.
	Durable vtop.Offset
	Data    []byte
}

// appendBlock encodes a block without its salt; see setSalt.
func appendBlock(b []byte, block Block) []byte {
	start := len(b)
	b = append(b, make([]byte, 12)...)
	b = binary.BigEndian.AppendUint32(b, uint32(len(block.Data)))
	b = codec.AppendRange(b, block.Range)
	b = binary.BigEndian.AppendUint64(b, block.Tag)
	b = binary.BigEndian.AppendUint64(b, uint64(block.Segment))
	b = binary.BigEndian.AppendUint64(b, uint64(block.Pos))
	b = binary.BigEndian.AppendUint64(b, uint64(block.Durable))
	b = append(b, block.Data...)
	binary.BigEndian.PutUint32(b[start+8:], codec.Checksum(b[start+12:]))
	return b
}

// setSalt completes encoded blocks once it is known which file receives them.
func setSalt(blocks []byte, s salt) {
	for len(blocks) > 0 {
		copy(blocks, s[:])
		blocks = blocks[blockHeader+binary.BigEndian.Uint32(blocks[12:]):]
	}
}

// parseBlock decodes the block at the start of b. Its data aliases b.
func parseBlock(b []byte) (block Block, valid bool) {
	if len(b) < blockHeader {
		return Block{}, false
	}
	r := codec.Reader{Rest: b[8:]}
	sum, end := r.U32(), blockHeader+int64(r.U32())
	if end > int64(len(b)) || codec.Checksum(b[12:end]) != sum {
		return Block{}, false
	}
	block = Block{Range: r.Range(), Tag: r.U64(), Segment: vtop.Offset(r.U64()), Pos: int64(r.U64()),
		Durable: vtop.Offset(r.U64()), Data: b[blockHeader:end:end]}
	return block, block.Segment >= 0 && block.Pos >= 0
}

// parseFile returns all valid blocks with the salt, including those after an invalid one. It need not distinguish a
// torn block from a damaged one, because each replica's durable mark does that during recovery.
func parseFile(data []byte, s salt) (blocks []Block, err error) {
	if len(data) < headerSize {
		return nil, fmt.Errorf("%w: %d bytes, want at least %d", vtop.ErrDamaged, len(data), headerSize)
	}
	if salt(data) != s && salt(data[pageSize:]) != s {
		return nil, fmt.Errorf("%w: the file is from another time or another node", vtop.ErrDamaged)
	}
	for rest := data[headerSize:]; ; {
		at := bytes.Index(rest, s[:])
		if at < 0 {
			return blocks, nil
		}
		if block, valid := parseBlock(rest[at:]); valid {
			blocks, rest = append(blocks, block), rest[at+blockHeader+len(block.Data):]
		} else {
			rest = rest[at+1:]
		}
	}
}

// state is the content of StateFile: the salts of the files that the next start must replay, their sizes, and
// Config.Dir.
type state struct {
	salts [2]salt
	sizes [2]int64
	dir   string
}

// twoSizes is the version of StateFile that has a size for each file. It needs feature.GrowingJournal. Version 1 has
// one size for both.
const twoSizes = 2

func (s state) encode() []byte {
	version := uint32(codec.Version)
	payload := binary.BigEndian.AppendUint64(slices.Concat(s.salts[0][:], s.salts[1][:]), uint64(s.sizes[0]))
	if s.sizes[0] != s.sizes[1] {
		version, payload = twoSizes, binary.BigEndian.AppendUint64(payload, uint64(s.sizes[1]))
	}
	return codec.EncodeVersion(magicState, version, append(payload, s.dir...))
}

func decodeState(data []byte) (state, error) {
	payload, version, err := codec.DecodeVersion(magicState, twoSizes, data)
	if err != nil {
		return state{}, err
	}
	fixed := 24
	if version == twoSizes {
		fixed += 8
	}
	if len(payload) < fixed {
		return state{}, fmt.Errorf("%w: the payload has %d bytes, want at least %d", vtop.ErrDamaged, len(payload), fixed)
	}
	sizes := [2]int64{int64(binary.BigEndian.Uint64(payload[16:])), int64(binary.BigEndian.Uint64(payload[fixed-8:]))}
	if version == twoSizes && sizes[0] == sizes[1] {
		return state{}, fmt.Errorf("%w: version %d has the size %d twice", vtop.ErrDamaged, version, sizes[0])
	}
	return state{[2]salt{salt(payload), salt(payload[8:])}, sizes, string(payload[fixed:])}, nil
}
