package manifest

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

// IndexEntry describes the batches that begin in one chunk. With it, a reader that has only the manifest knows which
// chunks hold an offset or a time.
type IndexEntry struct {
	// Offset and Pos are the base offset and the byte position of the first batch that begins in this chunk or after it.
	// Without such a batch, they are the end and size of the segment.
	Offset vtop.Offset
	Pos    int64
	// MaxTime is the latest time, in ms, of the batches that begin in this chunk or before it.
	MaxTime int64
}

// WithoutIndex returns the manifest that Compute gives for the same segment. It has another root.
func (m *Manifest) WithoutIndex() *Manifest {
	out := *m
	out.Index = nil
	out.Root = rootOf(out.appendBody(nil))
	return &out
}

// ForRoot returns m without its index if that has the given root, and otherwise m. A segment's root covers an index
// only if the cluster had the feature when its leader registered the segment, which other replicas cannot know.
func (m *Manifest) ForRoot(root Hash) *Manifest {
	if plain := m.WithoutIndex(); plain.Root == root {
		return plain
	}
	return m
}

// indexer builds the index from the batches of a segment, in order.
type indexer struct {
	entries []IndexEntry
	maxTime int64
}

func newIndexer() *indexer { return &indexer{maxTime: math.MinInt64} }

func (x *indexer) add(pos int64, b batch.Batch) error {
	x.fill(pos/ChunkSize+1, b.BaseOffset(), pos)
	x.maxTime = max(x.maxTime, b.MaxTimestamp())
	x.entries[len(x.entries)-1].MaxTime = x.maxTime
	return nil
}

// fill adds entries that point to the given place, until the index covers that many chunks.
func (x *indexer) fill(chunks int64, offset vtop.Offset, pos int64) {
	for int64(len(x.entries)) < chunks {
		x.entries = append(x.entries, IndexEntry{Offset: offset, Pos: pos, MaxTime: x.maxTime})
	}
}

func appendIndex(b []byte, index []IndexEntry) []byte {
	for _, e := range index {
		b = binary.BigEndian.AppendUint64(b, uint64(e.Offset))
		b = binary.BigEndian.AppendUint64(b, uint64(e.Pos))
		b = binary.BigEndian.AppendUint64(b, uint64(e.MaxTime))
	}
	return b
}

// decodeIndex decodes one entry for each chunk. The caller has checked that data has them.
func decodeIndex(data []byte, chunks int) (index []IndexEntry, rest []byte) {
	index = make([]IndexEntry, chunks)
	for i := range index {
		index[i] = IndexEntry{
			Offset:  vtop.Offset(binary.BigEndian.Uint64(data)),
			Pos:     int64(binary.BigEndian.Uint64(data[8:])),
			MaxTime: int64(binary.BigEndian.Uint64(data[16:])),
		}
		data = data[indexEntrySize:]
	}
	return index, data
}

// checkIndex verifies that the index can be searched, and points into the segment.
func (m *Manifest) checkIndex() error {
	last := IndexEntry{Offset: m.Base, MaxTime: math.MinInt64}
	for i, e := range m.Index {
		ordered := e.Offset >= last.Offset && e.Pos >= last.Pos && e.MaxTime >= last.MaxTime &&
			(e.Offset == last.Offset) == (e.Pos == last.Pos) && (i > 0 || e.Pos == 0)
		inside := e.Pos >= int64(i)*ChunkSize && e.Pos <= m.Size && e.Offset <= m.End &&
			(e.Offset == m.End) == (e.Pos == m.Size)
		if !ordered || !inside {
			return fmt.Errorf("index entry %d: offset %d at byte %d with time %d is out of order or outside the segment", i,
				e.Offset, e.Pos, e.MaxTime)
		}
		last = e
	}
	return nil
}
