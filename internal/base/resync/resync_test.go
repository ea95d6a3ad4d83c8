package resync

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

func batchAt(offset vtop.Offset, size int) batch.Batch {
	b := batch.Build(batch.Spec{Records: []batch.Record{{Value: make([]byte, size)}}})
	b.Stamp(offset, 1)
	return b
}

func scannerOf(data []byte) *Scanner { return New(bytes.NewReader(data), int64(len(data)), 4*window) }

func TestNext_FindsABatchAtTheEdgeOfAWindow(t *testing.T) {
	want := batchAt(7, 10)
	for gap := window - batch.HeaderSize - 1; gap <= window+1; gap += 31 {
		got, pos, err := scannerOf(slices.Concat(make([]byte, gap), want)).Next(0, 7)
		if err != nil || pos != int64(gap) || !bytes.Equal(got, want) {
			t.Errorf("after %d bytes: got the position %d, %v", gap, pos, err)
		}
	}
}

func TestNext_IgnoresEarlierOffsets(t *testing.T) {
	if _, _, err := scannerOf(batchAt(6, 10)).Next(0, 7); !errors.Is(err, io.EOF) {
		t.Errorf("got %v, want io.EOF", err)
	}
}

func TestNext_GivesUpOnAFileOfHeaders(t *testing.T) {
	data := bytes.Repeat(batchAt(7, 100_000)[:batch.HeaderSize], 10_000)
	if _, _, err := scannerOf(data).Next(0, 7); !errors.Is(err, ErrTooManyHeaders) {
		t.Errorf("got %v, want ErrTooManyHeaders", err)
	}
}

// Whatever precedes an intact batch, the search ends at it or at another valid one.
func FuzzNext(f *testing.F) {
	f.Add([]byte("damage"))
	f.Add([]byte(batchAt(7, 10)[:70]))
	f.Fuzz(func(t *testing.T, damage []byte) {
		data := slices.Concat(damage, batchAt(7, 10))
		b, pos, err := scannerOf(data).Next(0, 7)
		if errors.Is(err, ErrTooManyHeaders) {
			return
		}
		if err != nil || pos > int64(len(damage)) || b.CheckStored() != nil || !bytes.HasPrefix(data[pos:], b) {
			t.Fatalf("got %d bytes at %d, %v", len(b), pos, err)
		}
	})
}
