package storage

import (
	"encoding/binary"
	"iter"
	"math"
	"slices"
	"sort"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/producers"
)

// abortsPerBlock is the most aborts that a search decodes in vain.
const abortsPerBlock = 16

// packedAborts has the aborts of a segment in memory, in the order of their markers. It only grows, so a copy stays
// valid and needs no lock. The zero value is empty.
type packedAborts struct {
	count  int
	blocks []abortBlock
	// data has four varints for each abort: its producer id and marker relative to the block, and its first and stable
	// offsets relative to the marker.
	data []byte
}

// abortBlock has the position in data, the producer id and the marker of the first abort of a block.
type abortBlock struct {
	position int
	id       int64
	marker   vtop.Offset
}

func packAborts(aborts []producers.Abort) (list packedAborts) {
	for _, a := range aborts {
		list.add(a)
	}
	return list
}

func (list *packedAborts) add(a producers.Abort) {
	if list.count%abortsPerBlock == 0 {
		list.blocks = append(list.blocks, abortBlock{len(list.data), a.ProducerID, a.Marker})
	}
	block := list.blocks[len(list.blocks)-1]
	list.data = binary.AppendVarint(list.data, a.ProducerID-block.id)
	for _, distance := range [...]vtop.Offset{a.Marker - block.marker, a.Marker - a.First, a.Marker - a.Stable} {
		list.data = binary.AppendVarint(list.data, int64(distance))
	}
	list.count++
}

// from returns the aborts whose marker is at or above an offset.
func (list packedAborts) from(offset vtop.Offset) iter.Seq[producers.Abort] {
	return func(yield func(producers.Abort) bool) {
		if list.count == 0 {
			return
		}
		first := max(sort.Search(len(list.blocks), func(i int) bool { return list.blocks[i].marker > offset })-1, 0)
		rest := list.data[list.blocks[first].position:]
		for i := first * abortsPerBlock; i < list.count; i++ {
			var a producers.Abort
			if a, rest = list.blocks[i/abortsPerBlock].read(rest); a.Marker >= offset && !yield(a) {
				return
			}
		}
	}
}

// read decodes the abort of this block with which data begins.
func (b abortBlock) read(data []byte) (_ producers.Abort, rest []byte) {
	var fields [4]int64
	for i := range fields {
		value, size := binary.Varint(data)
		fields[i], data = value, data[size:]
	}
	marker := b.marker + vtop.Offset(fields[1])
	span := vtop.AbortedSpan{ProducerID: b.id + fields[0], First: marker - vtop.Offset(fields[2]), Marker: marker}
	return producers.Abort{AbortedSpan: span, Stable: marker - vtop.Offset(fields[3])}, data
}

func (list packedAborts) all() []producers.Abort {
	return slices.AppendSeq(make([]producers.Abort, 0, list.count), list.from(math.MinInt64))
}
