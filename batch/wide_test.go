package batch

import (
	"encoding/binary"
	"errors"
	"testing"

	"github.com/vtop-log/vtop"
)

func TestEmpty_CoversAnyNumberOfOffsets(t *testing.T) {
	for _, offsets := range []vtop.Offset{1, MaxOffsets, MaxOffsets + 1, MaxOffsets + 2, 1 << 52} {
		b := Empty(7, 6+offsets, 3)
		if err := b.CheckStored(); err != nil || len(b) != HeaderSize || b.LastOffset() != 6+offsets {
			t.Errorf("%d offsets: %d bytes up to offset %d: %v", offsets, len(b), b.LastOffset(), err)
		}
		if b.Stamp(9, 4); b.LastOffset() != 8+offsets || b.Check() == nil {
			t.Errorf("%d offsets: it ends at %d after a move, or a producer may send it", offsets, b.LastOffset())
		}
	}
}

func TestCheckStored_RefusesAnImpossibleWideBatch(t *testing.T) {
	for _, delta := range []int64{-1, 5, 1<<63 - 1} {
		b := Empty(7, 1<<40, 3)
		binary.BigEndian.PutUint64(b[offBaseTimestamp:], uint64(delta))
		if b.Reseal(); !errors.Is(b.CheckStored(), vtop.ErrCorruptBatch) {
			t.Errorf("delta %d: %v", delta, b.CheckStored())
		}
	}
}
