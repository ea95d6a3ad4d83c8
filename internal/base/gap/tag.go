package gap

import (
	"encoding/binary"
	"fmt"

	"github.com/vtop-log/vtop"
)

// Tag is a tagged field of Kafka's ListOffsets, far above those that Kafka assigns. If a range of the request has it,
// the response has that range's gaps in it. Other servers ignore the field.
const Tag = 0x7674

// Encode returns the value of Tag: the two offsets of each gap, in 8 bytes each.
func (l List) Encode() []byte {
	b, _ := binary.Append(nil, binary.BigEndian, []Gap(l)) // fails only for types without a fixed size
	return b
}

// Decode reads the value of Tag.
func Decode(b []byte) (List, error) {
	const size = 16
	if len(b)%size != 0 {
		return nil, fmt.Errorf("the list of gaps has %d bytes, want a multiple of %d", len(b), size)
	}
	var l List
	for ; len(b) > 0; b = b[size:] {
		l = append(l, Gap{vtop.Offset(binary.BigEndian.Uint64(b)), vtop.Offset(binary.BigEndian.Uint64(b[8:]))})
	}
	return l, l.Check()
}
