package kafka

import (
	"bytes"
	"slices"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

func TestFetch_ReadsPastGaps(t *testing.T) {
	two := func(base vtop.Offset) batch.Batch { // two records, then eight offsets without one
		b := batch.Build(batch.Spec{Base: base, Codec: batch.CodecSnappy, Records: make([]batch.Record, 2)})
		b.SetLastOffset(base + 9)
		return b
	}
	none := func(base vtop.Offset) batch.Batch { return batch.Empty(base, base+9, 1) }
	log := []batch.Batch{none(0), none(10), two(20), none(30), none(40), none(50), two(60), none(70), two(80), none(90),
		none(100)}
	read := func(spec vtop.FetchSpec, dst []byte) (vtop.FetchResult, error) { // three batches per segment
		i := int(spec.Offset / 10)
		return vtop.FetchResult{Dst: append(dst, slices.Concat(log[i:min(i/3*3+3, len(log))]...)...), HighWatermark: 110}, nil
	}
	for from, want := range map[vtop.Offset]batch.Batch{
		0: two(20), 21: two(20), 22: slices.Concat(two(60), two(80)), 65: two(80), 82: none(100), 110: nil,
	} {
		got, err := readPastGaps(vtop.FetchSpec{Offset: from}, []byte("header"), read)
		if err != nil || !bytes.Equal(got.Dst, append([]byte("header"), want...)) {
			t.Errorf("from offset %d: got %x (%v), want %x", from, got.Dst, err, want)
		}
	}
}
