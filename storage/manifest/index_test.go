package manifest

import (
	"bytes"
	"encoding/hex"
	"errors"
	"math"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

func computeIndexed(t testing.TB, seg []byte, base vtop.Offset) *Manifest {
	t.Helper()
	m, err := ComputeIndexed(bytes.NewReader(seg), int64(len(seg)), base, []byte("producers"))
	ok(t, err)
	return m
}

func TestIndex_MatchesItsDefinition(t *testing.T) {
	sizes := rapid.SampledFrom([]int{batch.HeaderSize + 20, ChunkSize / 2, ChunkSize, ChunkSize + 1, 2*ChunkSize + 7})
	rapid.Check(t, func(rt *rapid.T) {
		var seg []byte
		var batches []IndexEntry
		for i := range rapid.IntRange(1, 4).Draw(rt, "batches") {
			e := IndexEntry{Offset: vtop.Offset(7 + i), Pos: int64(len(seg)), MaxTime: rapid.Int64Range(-1, 5).Draw(rt, "time")}
			seg, batches = append(seg, batchOfSize(e, sizes.Draw(rt, "size"))...), append(batches, e)
		}
		m := computeIndexed(t, seg, 7)
		if len(m.Index) != len(m.Chunks) {
			rt.Fatalf("%d entries for %d chunks", len(m.Index), len(m.Chunks))
		}
		for i, got := range m.Index {
			want, start := IndexEntry{Offset: m.End, Pos: m.Size, MaxTime: math.MinInt64}, int64(i)*ChunkSize
			for _, b := range batches {
				if b.Pos >= start && b.Pos < want.Pos {
					want.Offset, want.Pos = b.Offset, b.Pos
				}
				if b.Pos < start+ChunkSize {
					want.MaxTime = max(want.MaxTime, b.MaxTime)
				}
			}
			if got != want {
				rt.Fatalf("chunk %d has %+v, want %+v", i, got, want)
			}
		}
	})
}

// batchOfSize builds a batch of exactly size bytes, so that the next one can begin at the edge of a chunk.
func batchOfSize(e IndexEntry, size int) batch.Batch {
	build := func(value int) batch.Batch {
		return batch.Build(batch.Spec{Base: e.Offset, Epoch: 1,
			Records: []batch.Record{{Timestamp: e.MaxTime, Value: make([]byte, value)}}})
	}
	guess := size - batch.HeaderSize
	return build(guess - (len(build(guess)) - size))
}

func TestIndex_RoundTrip(t *testing.T) {
	indexed := computeIndexed(t, large(), 100)
	for _, m := range []*Manifest{indexed, indexed.Compacted(4, []byte("later"))} {
		got, err := Decode(m.Encode())
		ok(t, err)
		if !reflect.DeepEqual(got, m) {
			t.Errorf("decoded %+v, want %+v", got, m)
		}
	}
}

// The bytes are written out from docs/internals/format.md.
func TestIndex_Encoding(t *testing.T) {
	data := computeIndexed(t, makeSegment(100, 1, 1, 1), 100).Encode()
	const want = "00000000" + "0000000000000064" + "0000000000000000" + "0000000000000002"
	version, tail := data[8:12], data[len(data)-trailerSize-len(want)/2:len(data)-trailerSize]
	if hex.EncodeToString(version) != "00000003" || hex.EncodeToString(tail) != want {
		t.Errorf("version %x with generation and index %x, want 3 with %s", version, tail, want)
	}
}

func TestForRoot_ChoosesTheRegisteredForm(t *testing.T) {
	plain, indexed := compute(t, large(), 100), computeIndexed(t, large(), 100)
	if plain.Root == indexed.Root {
		t.Fatal("the root does not cover the index")
	}
	if got := indexed.ForRoot(plain.Root); !bytes.Equal(got.Encode(), plain.Encode()) {
		t.Errorf("for the root without an index: %+v", got)
	}
	for _, root := range []Hash{indexed.Root, {1}} {
		if got := indexed.ForRoot(root); got != indexed {
			t.Errorf("for root %x: %+v", root, got)
		}
	}
}

func TestDecode_ChecksTheIndex(t *testing.T) {
	valid := computeIndexed(t, large(), 100)
	for name, change := range map[string]func(index []IndexEntry){
		"first is not at the base":    func(x []IndexEntry) { x[0].Offset, x[0].Pos = 101, 900 },
		"offset falls":                func(x []IndexEntry) { x[2].Offset = 100 },
		"time falls":                  func(x []IndexEntry) { x[4].MaxTime = -1 },
		"position before the chunk":   func(x []IndexEntry) { x[1].Pos = ChunkSize - 1 },
		"position after the segment":  func(x []IndexEntry) { x[4].Pos = valid.Size + 1 },
		"offset after the segment":    func(x []IndexEntry) { x[4].Offset = valid.End + 1 },
		"one offset at two positions": func(x []IndexEntry) { x[4].Pos++ },
	} {
		m := *valid
		m.Index = append([]IndexEntry(nil), valid.Index...)
		change(m.Index)
		m.Root = rootOf(m.appendBody(nil))
		if _, err := Decode(m.Encode()); !errors.Is(err, vtop.ErrDamaged) {
			t.Errorf("%s: got %v, want damaged", name, err)
		}
	}
}
