package manifest

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/internal/base/feature"
)

func FuzzDecode(f *testing.F) {
	f.Add([]byte{})
	f.Add(compute(f, makeSegment(0, 10), 0).Encode())
	f.Add(compute(f, makeSegment(9, 10, 20, 30, 40), 9).Encode())
	f.Add(compute(f, makeSegment(9, 10), 9).Compacted(3, []byte("state")).Encode())
	f.Add(computeIndexed(f, makeSegment(9, 10, 20), 9).Encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		for range 2 {
			m, err := Decode(data)
			if err == nil && !bytes.Equal(m.Encode(), data) {
				t.Fatal("one manifest has two encodings")
			}
			want := vtop.ErrDamaged
			if isIntactAndNewer(data) {
				want = feature.ErrNewer
			}
			if err != nil && !errors.Is(err, want) {
				t.Fatalf("got %v, want %v", err, want)
			}
			// Repeat with a valid CRC and root, to reach the checks after them.
			if data = bytes.Clone(data); len(data) < headerSize+trailerSize {
				return
			}
			body := data[:len(data)-trailerSize]
			root := rootOf(body)
			copy(data[len(body):], root[:])
			binary.BigEndian.PutUint32(data[len(data)-4:], crc32.Checksum(data[:len(data)-4], crc32.MakeTable(crc32.Castagnoli)))
		}
	})
}

func isIntactAndNewer(data []byte) bool {
	if len(data) < headerSize+trailerSize || !bytes.HasPrefix(data, []byte("vtopmani")) {
		return false
	}
	end := len(data) - 4
	return binary.BigEndian.Uint32(data[8:]) > versionIndexed &&
		binary.BigEndian.Uint32(data[end:]) == crc32.Checksum(data[:end], crc32.MakeTable(crc32.Castagnoli))
}

// For any input, Walk either reports damage or accepts a valid sequence of batches.
func FuzzWalk(f *testing.F) {
	f.Add(makeSegment(0, 10, 20), int64(0))
	f.Add(makeSegment(8, 10, 300), int64(8))
	f.Add(append(makeSegment(8, 10), make([]byte, 100)...), int64(8))
	f.Fuzz(func(t *testing.T, data []byte, base int64) {
		end := vtop.Offset(base)
		found, err := Walk(bytes.NewReader(data), int64(len(data)), end, func(pos int64, b batch.Batch) error {
			if b.BaseOffset() != end || b.Check() != nil {
				t.Fatalf("batch at %d has offset %d, want %d", pos, b.BaseOffset(), end)
			}
			end = b.LastOffset() + 1
			return nil
		})
		if err != nil && !errors.Is(err, vtop.ErrDamaged) || found.End != end || err == nil &&
			found.Size != int64(len(data)) {
			t.Fatalf("%+v: %v", found, err)
		}
	})
}

func FuzzParseName(f *testing.F) {
	for _, rest := range []string{"", "-g1", "-g0", "-g01", "-g", "-g4294967296", "0"} {
		f.Add("00000000000000000012" + rest + LogSuffix)
	}
	f.Fuzz(func(t *testing.T, file string) {
		name, ok := ParseName(file, LogSuffix)
		again, valid := ParseName(name.File(LogSuffix), LogSuffix)
		if ok && (name.Base < 0 || !valid || again != name) {
			t.Fatalf("%q is parsed as %+v", file, name)
		}
	})
}
