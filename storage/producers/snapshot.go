package producers

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/codec"
)

const magic = "vtopprod"

// EncodeSnapshot returns a snapshot file. Its payload is 16 bytes topic id, 4 bytes range index, 8 bytes offset, and
// the encoded state.
func EncodeSnapshot(r vtop.Range, at vtop.Offset, state []byte) []byte {
	b := codec.AppendRange(nil, r)
	b = binary.BigEndian.AppendUint64(b, uint64(at))
	return codec.Encode(magic, append(b, state...))
}

// DecodeSnapshot returns the encoded state from a snapshot file, which must be for the given range and offset. Errors
// wrap vtop.ErrDamaged.
func DecodeSnapshot(data []byte, rng vtop.Range, at vtop.Offset) (state []byte, err error) {
	payload, err := codec.Decode(magic, data)
	if err != nil {
		return nil, err
	}
	r := codec.Reader{Rest: payload}
	if got, offset := r.Range(), vtop.Offset(r.U64()); r.Bad || got != rng || offset != at {
		return nil, fmt.Errorf("%w: snapshot of range %s at %d, want %s at %d", vtop.ErrDamaged, got, offset, rng, at)
	}
	return slices.Clone(r.Rest), nil
}
