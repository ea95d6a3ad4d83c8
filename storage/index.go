package storage

import (
	"encoding/binary"
	"fmt"
	"sort"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/codec"
)

// index is the sparse offset and time index of one segment. It is rebuilt from the segment if its file is missing or
// does not match, so it only affects speed (E8). The log's mu guards it until the segment is sealed; after that it is
// immutable.
//
// On disk an entry has three fields of 8 bytes each: offset, pos and maxTime (see indexEntry).
type index struct {
	every   int64
	entries []indexEntry
	// last is the position of the last batch that was added. Only a checkpoint stores it.
	last int64
}

// indexEntry begins a block of batches of about index.every bytes.
type indexEntry struct {
	offset vtop.Offset
	pos    int64
	// maxTime is the latest batch time in the segment up to the end of this block, in ms.
	maxTime int64
}

const indexEntrySize = 24

func newIndex(every int64) *index { return &index{every: every} }

// add indexes the next batch.
func (x *index) add(base vtop.Offset, pos, maxTime int64) {
	x.last = pos
	n := len(x.entries)
	if n > 0 && pos-x.entries[n-1].pos < x.every {
		x.entries[n-1].maxTime = max(x.entries[n-1].maxTime, maxTime)
		return
	}
	if n > 0 {
		maxTime = max(maxTime, x.entries[n-1].maxTime)
	}
	x.entries = append(x.entries, indexEntry{base, pos, maxTime})
}

// find returns a position at or before the batch that holds offset o, and the offset of the batch there. ok is
// false for an empty index.
func (x *index) find(o vtop.Offset) (pos int64, at vtop.Offset, ok bool) {
	i := sort.Search(len(x.entries), func(i int) bool { return x.entries[i].offset > o }) - 1
	if i < 0 {
		return 0, 0, false
	}
	return x.entries[i].pos, x.entries[i].offset, true
}

// findTime returns the offset of the block that holds the first batch whose time is ts or later.
func (x *index) findTime(ts int64) (at vtop.Offset, ok bool) {
	i := sort.Search(len(x.entries), func(i int) bool { return x.entries[i].maxTime >= ts })
	if i == len(x.entries) {
		return 0, false
	}
	return x.entries[i].offset, true
}

// encode frames the index of the segment that begins at base and has size bytes.
func (x *index) encode(base vtop.Offset, size int64) []byte {
	b := make([]byte, 0, 20+len(x.entries)*indexEntrySize)
	b = binary.BigEndian.AppendUint64(b, uint64(base))
	b = binary.BigEndian.AppendUint64(b, uint64(size))
	b = binary.BigEndian.AppendUint32(b, uint32(len(x.entries)))
	for _, e := range x.entries {
		b = binary.BigEndian.AppendUint64(b, uint64(e.offset))
		b = binary.BigEndian.AppendUint64(b, uint64(e.pos))
		b = binary.BigEndian.AppendUint64(b, uint64(e.maxTime))
	}
	return codec.Encode(magicIndex, b)
}

// decodeIndex decodes a segment's index. It rejects an index with a different base offset or segment size.
func decodeIndex(data []byte, every int64, base vtop.Offset, size int64) (*index, error) {
	payload, err := codec.Decode(magicIndex, data)
	if err != nil {
		return nil, err
	}
	r := codec.Reader{Rest: payload}
	if b, n := vtop.Offset(r.U64()), int64(r.U64()); b != base || n != size {
		return nil, fmt.Errorf("%w: index of segment %d with %d bytes, want %d with %d", vtop.ErrDamaged, b, n, base, size)
	}
	count := int64(r.U32())
	if count*indexEntrySize != int64(len(r.Rest)) {
		return nil, fmt.Errorf("%w: %d index entries in %d bytes", vtop.ErrDamaged, count, len(r.Rest))
	}
	x := &index{every: every, entries: make([]indexEntry, 0, count)}
	last := indexEntry{offset: base - 1, pos: -1}
	for i := range count {
		e := indexEntry{vtop.Offset(r.U64()), int64(r.U64()), int64(r.U64())}
		if e.offset <= last.offset || e.pos <= last.pos || e.pos >= size || i > 0 && e.maxTime < last.maxTime ||
			i == 0 && (e.offset != base || e.pos != 0) {
			return nil, fmt.Errorf("%w: index entry %d is out of order", vtop.ErrDamaged, i)
		}
		x.entries = append(x.entries, e)
		last = e
	}
	return x, nil
}
