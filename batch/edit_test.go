package batch

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop"
)

func keyed(n int, codec Codec) Batch {
	random := rand.New(rand.NewPCG(1, uint64(n)))
	records := make([]Record, n)
	for i := range records {
		records[i] = Record{Timestamp: int64(i), Key: fmt.Append(nil, i), Headers: []Header{{Key: "name"}},
			Value: fmt.Append(nil, random.Perm(10))}
	}
	return Build(Spec{Base: 1000, Epoch: 2, Codec: codec, Records: records, Producer: &Producer{ID: 1, Sequence: 5}})
}

func TestCheckStored_OnlyStoredBatchesMayHaveGaps(t *testing.T) {
	stretched := keyed(3, CodecLZ4)
	stretched.SetLastOffset(2000)
	for _, b := range []Batch{stretched, Empty(5, 5, 1), Empty(0, MaxOffsets-1, 1)} {
		ok(t, b.CheckStored())
		ok(t, b.Records(1<<20, func(Record) error { return nil }))
		if err := b.Check(); !errors.Is(err, vtop.ErrCorruptBatch) {
			t.Errorf("Check of %d records up to offset %d: %v", b.Count(), b.LastOffset(), err)
		}
	}
	stretched.SetLastOffset(1001)
	for _, b := range []Batch{stretched, Empty(5, 4, 1)} {
		if err := b.CheckStored(); !errors.Is(err, vtop.ErrCorruptBatch) {
			t.Errorf("CheckStored of %d records up to offset %d: %v", b.Count(), b.LastOffset(), err)
		}
	}
}

func TestEditor_OutputDoesNotDependOnEarlierBatches(t *testing.T) {
	var used Editor
	even := func(e Entry) bool { return e.Offset%2 == 0 }
	for _, n := range []int{10000, 2, 300, 10000, 8000} {
		for _, codec := range codecs {
			var fresh Editor
			b := keyed(n, codec)
			if used.Open(b[:len(b)/2+HeaderSize/2]) == nil {
				t.Fatalf("%s: opened half a batch", codec)
			}
			ok(t, used.Open(b))
			ok(t, fresh.Open(b))
			got := used.Filter(7, even)
			ok(t, got.CheckStored())
			if !bytes.Equal(got, fresh.Filter(7, even)) {
				t.Errorf("%s, %d records: a new editor gives other bytes", codec, n)
			}
			if last := vtop.Offset(1000 + n - 2); !got.HasRecordFrom(last) || got.HasRecordFrom(last+1) {
				t.Errorf("%s, %d records: the last record is not at offset %d", codec, n, last)
			}
			if got.BaseOffset() != 7 || got.LastSequence() != b.LastSequence() || got.MaxTimestamp() != int64(n-2) {
				t.Errorf("%s, %d records: header %x", codec, n, got[:HeaderSize])
			}
		}
	}
}

func TestRecompress_AcceptsEveryLevel(t *testing.T) {
	for _, codec := range codecs {
		for level := -2; level <= 23; level++ {
			b, err := keyed(20, CodecNone).Recompress(codec, level)
			ok(t, err)
			_, err = b.Inspect()
			ok(t, err)
		}
	}
}

func TestInspect(t *testing.T) {
	for _, codec := range codecs {
		records := []Record{{Key: []byte("a"), Timestamp: 9}, {Key: []byte{}, Timestamp: -1}, {Timestamp: 4}}
		for n, want := range map[int]Summary{2: {false, 9, 9, 7}, 3: {true, 4, 9, 7}} {
			if got, err := Build(Spec{Codec: codec, Records: records[:n]}).Inspect(); err != nil || got != want {
				t.Errorf("%s, %d records: got %+v, %v", codec, n, got, err)
			}
		}
		b := keyed(2000, codec)
		if n := testing.AllocsPerRun(5, func() { _, _ = b.Inspect() }); n > 100 {
			t.Errorf("%s: %v allocations for 2000 records", codec, n)
		}
	}
}

func TestRecompress_AnotherDecoderReadsEveryCodec(t *testing.T) {
	want := keyed(3000, CodecNone)
	for _, from := range codecs {
		for _, to := range codecs {
			b, err := keyed(3000, from).Recompress(to, DefaultLevel)
			ok(t, err)
			ok(t, b.Check())
			plain, err := kgo.DefaultDecompressor().Decompress(b[HeaderSize:], kgo.CompressionCodecType(to))
			ok(t, err)
			got := slices.Concat([]byte(b[offLastDelta:HeaderSize]), plain)
			if b.Codec() != to || !bytes.Equal(got, want[offLastDelta:]) {
				t.Errorf("%s to %s changed the batch", from, to)
			}
		}
	}
}

// FuzzRecompress: a batch that passes Check is refused, or becomes a batch that passes Check.
func FuzzRecompress(f *testing.F) {
	seeds(f)
	f.Fuzz(func(t *testing.T, data []byte) {
		b, _, err := Parse(bytes.Clone(data), 0)
		if err != nil {
			return
		}
		if b.Reseal(); b.Check() != nil {
			return
		}
		out, err := b.Recompress(codecs[len(data)%len(codecs)], DefaultLevel)
		if known(err) {
			return
		}
		ok(t, err)
		ok(t, out.Check())
		before, _ := b.Inspect()
		if after, _ := out.Inspect(); before != after {
			t.Fatalf("before: %+v, after: %+v", before, after)
		}
	})
}
