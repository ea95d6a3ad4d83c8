package storage

import (
	"encoding/binary"
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/codec"
	"github.com/vtop-log/vtop/storage/journal"
)

// checkpoint is the content of the file `checkpoint`: what recovery would learn by reading a replica's unsealed
// segments up to one offset. docs/internals/format.md lists the fields.
type checkpoint struct {
	key journal.Key
	// producers is the encoded producer state at the end of the last prefix.
	producers []byte
	prefixes  []prefix
}

// prefix describes the first size bytes of a segment, which hold the records from base up to end. It is never empty.
type prefix struct {
	base, end vtop.Offset
	size      int64
	runs      epochRuns
	index     *index
}

func (c *checkpoint) encode() []byte {
	b := codec.AppendRange(nil, c.key.Range)
	b = binary.BigEndian.AppendUint64(b, uint64(c.key.ReplicaID))
	b = codec.AppendBytes(b, c.producers)
	for _, p := range c.prefixes {
		b = binary.BigEndian.AppendUint64(b, uint64(p.base))
		b = binary.BigEndian.AppendUint64(b, uint64(p.end))
		b = binary.BigEndian.AppendUint64(b, uint64(p.size))
		b = binary.BigEndian.AppendUint64(b, uint64(p.index.last))
		b = codec.AppendBytes(b, p.index.encode(p.base, p.size))
		b = binary.BigEndian.AppendUint32(b, uint32(len(p.runs)))
		b = codec.AppendRuns(b, p.runs)
	}
	return codec.Encode(magicCheckpoint, b)
}

// decodeCheckpoint is the inverse of encode. every is Options.IndexBytes.
func decodeCheckpoint(data []byte, every int64) (checkpoint, error) {
	payload, err := codec.Decode(magicCheckpoint, data)
	if err != nil {
		return checkpoint{}, err
	}
	r := codec.Reader{Rest: payload}
	c := checkpoint{key: journal.Key{Range: r.Range(), ReplicaID: vtop.ReplicaID(r.U64())}, producers: r.Bytes()}
	for len(r.Rest) > 0 && !r.Bad {
		p, err := decodePrefix(&r, every)
		if err != nil {
			return checkpoint{}, fmt.Errorf("segment %d: %w", p.base, err)
		}
		c.prefixes = append(c.prefixes, p)
	}
	return c, r.Done()
}

func decodePrefix(r *codec.Reader, every int64) (p prefix, err error) {
	p = prefix{base: vtop.Offset(r.U64()), end: vtop.Offset(r.U64()), size: int64(r.U64())}
	last := int64(r.U64())
	if p.index, err = decodeIndex(r.Bytes(), every, p.base, p.size); err != nil {
		return p, err
	}
	p.index.last = last
	var previous vtop.EpochRun
	for i := range r.U32() {
		run := vtop.EpochRun{Epoch: vtop.Epoch(r.U32()), Start: vtop.Offset(r.U64())}
		if r.Bad || run.Epoch <= previous.Epoch || run.Start >= p.end || i == 0 && run.Start != p.base ||
			i > 0 && run.Start <= previous.Start {
			return p, fmt.Errorf("%w: epoch run %d is missing or out of order", vtop.ErrDamaged, i)
		}
		p.runs, previous = append(p.runs, run), run
	}
	if len(p.runs) == 0 || len(p.index.entries) == 0 || last < 0 || last >= p.size {
		return p, fmt.Errorf("%w: %d epoch runs, %d index entries, and the last batch at byte %d of %d", vtop.ErrDamaged,
			len(p.runs), len(p.index.entries), last, p.size)
	}
	return p, nil
}
