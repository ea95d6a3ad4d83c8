package batch

import (
	"errors"
	"io"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestNext_WalksBatchesAndReadsTheirAttributes(t *testing.T) {
	var data []byte
	for _, attributes := range []int16{0, 0x10, 0x20} {
		data = (&kmsg.RecordBatch{Length: HeaderSize - LengthEnd, Magic: Magic, Attributes: attributes}).AppendTo(data)
	}
	if _, _, err := Next(data[:HeaderSize-1]); !errors.Is(err, ErrTruncated) {
		t.Errorf("a cut batch: got %v, want ErrTruncated", err)
	}
	for i := range 3 {
		b, rest, err := Next(data)
		if err != nil || b.IsTransactional() != (i == 1) || b.IsControl() != (i == 2) {
			t.Fatalf("batch %d: %x, %v", i, b, err)
		}
		data = rest
	}
	if _, _, err := Next(data); err != io.EOF {
		t.Errorf("at the end: got %v, want io.EOF", err)
	}
}
