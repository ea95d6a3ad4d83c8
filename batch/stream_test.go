package batch

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"reflect"
	"runtime"
	"slices"
	"testing"

	"github.com/vtop-log/vtop"
)

// javaBatches were written by Kafka's Java client with every codec and many levels: see testdata/JavaBatches.java.
func javaBatches(t testing.TB) (batches []Batch) {
	data, err := os.ReadFile("testdata/java.batches")
	ok(t, err)
	for b, err := range All(data) {
		ok(t, err)
		batches = append(batches, b)
	}
	return batches
}

func decoded(t testing.TB, b Batch) (records []Record) {
	t.Helper()
	ok(t, b.CheckStored())
	ok(t, b.Records(MaxPlainBytes, func(r Record) error {
		r.Headers = append([]Header(nil), r.Headers...)
		records = append(records, r) // each call of Records has its own buffer
		return nil
	}))
	return records
}

func TestJavaBatches_AreValidSearchableAndCompactable(t *testing.T) {
	batches := javaBatches(t)
	if len(batches) != 14 {
		t.Fatalf("%d batches, want 14", len(batches))
	}
	var e Editor
	for i, b := range batches {
		t.Run(fmt.Sprint(i, b.Codec()), func(t *testing.T) {
			if s, err := b.Inspect(); err != nil || s.MinTimestamp != 1000 || s.MaxTimestamp != 3000 || s.Keyless {
				t.Errorf("summary %+v, %v", s, err)
			}
			if at, found, err := b.Find(0, 2500); err != nil || !found || at.Offset != 2 || at.Timestamp != 3000 {
				t.Errorf("search: %+v, %t, %v", at, found, err)
			}
			all := decoded(t, b)
			ok(t, e.Open(b))
			got := decoded(t, e.Filter(0, func(e Entry) bool { return string(e.Key) != "a" }))
			if !reflect.DeepEqual(got, all[1:]) || !bytes.Equal(all[0].Value, all[2].Value) {
				t.Error("compaction has changed the records")
			}
		})
	}
}

func allocated(work func()) uint64 {
	var before, after runtime.MemStats
	runtime.GC() // frees the coders of the lanes
	runtime.ReadMemStats(&before)
	work()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// I13: memory does not grow with the records of a batch.
func TestStream_MemoryDoesNotGrowWithTheRecords(t *testing.T) {
	const small, large = 10 << 20, 50 << 20
	build := func(codec Codec, size int) Batch {
		b, err := Build(Spec{Records: []Record{{Key: []byte("a"), Timestamp: 1},
			{Key: []byte("b"), Value: make([]byte, size)}, {Timestamp: 2}}}).Recompress(codec, DefaultLevel)
		ok(t, err)
		return b
	}
	compact := func(b Batch) Batch {
		var e Editor
		ok(t, e.Open(b))
		return e.Filter(0, func(e Entry) bool { return e.Offset > 0 })
	}
	for _, codec := range codecs[1:] {
		few, many := build(codec, small), build(codec, large)
		for name, work := range map[string]func(Batch) error{
			"validate": func(b Batch) error { _, err := b.Inspect(); return err },
			"search":   func(b Batch) error { _, _, err := b.Find(0, 2); return err },
			"convert":  func(b Batch) error { _, err := b.Recompress(codec%CodecZstd+1, DefaultLevel); return err },
			"compact":  func(b Batch) error { return compact(b).CheckStored() },
		} {
			base, got := allocated(func() { ok(t, work(few)) }), allocated(func() { ok(t, work(many)) })
			if got > base+(large-small)*3/4 { // the compressed output does grow
				t.Errorf("%s, %s: allocated %d MiB for 10 MiB of records, and %d for 50", codec, name, base>>20, got>>20)
			}
		}
		if !reflect.DeepEqual(decoded(t, compact(few)), decoded(t, build(CodecNone, small))[1:]) {
			t.Errorf("%s: compaction has changed the records", codec)
		}
	}
}

func TestDecoder_ReadsJavaBatchesLikeRecords(t *testing.T) {
	var d Decoder
	for _, b := range javaBatches(t) {
		want := decoded(t, b)
		ok(t, d.Each(b, func(r Record) error {
			if r.Headers = append([]Header(nil), r.Headers...); len(want) == 0 || !reflect.DeepEqual(r, want[0]) {
				t.Fatalf("%s: the record at offset %d differs", b.Codec(), r.Offset)
			}
			want = want[1:]
			return nil
		}))
		if len(want) > 0 {
			t.Errorf("%s: %d records are missing", b.Codec(), len(want))
		}
	}
}

func TestDecoder_KeepsOneRecordInMemory(t *testing.T) {
	const count = 50
	b, seen := Build(Spec{Codec: CodecZstd, Records: slices.Repeat([]Record{{Value: make([]byte, 1<<20)}}, count)}), 0
	got := allocated(func() { ok(t, new(Decoder).Each(b, func(Record) error { seen++; return nil })) })
	if seen != count || got > 2*smallWindow {
		t.Errorf("allocated %d MiB for %d records", got>>20, seen)
	}
}

// The second block needs the large window, so the batch is decoded twice.
func TestDecoder_VisitsEachRecordOnce(t *testing.T) {
	plain := Build(Spec{Records: []Record{{}, {Value: make([]byte, smallWindow+200)}}})[HeaderSize:]
	var c compressor
	c.begin(CodecSnappy, DefaultLevel)
	c.stream(plain[:100])
	c.stream(plain[100:])
	var offsets []vtop.Offset
	ok(t, new(Decoder).Each(withBody(CodecSnappy, 2, c.close()), func(r Record) error {
		offsets = append(offsets, r.Offset)
		return nil
	}))
	if !slices.Equal(offsets, []vtop.Offset{40, 41}) {
		t.Errorf("visited the offsets %v", offsets)
	}
}

func TestInspect_HighLevelsNeedNoLargeWindow(t *testing.T) {
	for _, b := range javaBatches(t)[:13] {
		if got := allocated(func() { _, err := b.Inspect(); ok(t, err) }); got > 2*smallWindow {
			t.Errorf("%s: allocated %d MiB", b.Codec(), got>>20)
		}
	}
}

// zeros returns a zstd batch with one record whose value has n zeros.
func zeros(n int) Batch {
	var c compressor
	c.begin(CodecZstd, 1)
	s := scanner{keyLength: -1, valueLength: int64(n), end: int64(n) + 1}
	s.batch = make(Batch, HeaderSize)
	s.writeHead(&c, 0)
	for part := range slices.Chunk(make([]byte, n+1), 1<<20) { // the value, and the number of headers
		c.write(part)
	}
	return withBody(CodecZstd, 1, c.finish())
}

func TestInspect_OutputIsLimited(t *testing.T) {
	for n, want := range map[int]error{slowBytes - 100: nil, slowBytes: vtop.ErrBatchTooLarge} {
		if _, err := zeros(n).Inspect(); !errors.Is(err, want) {
			t.Errorf("%d bytes: got %v, want %v", n, err, want)
		}
	}
}

func TestInspect_ExpandingBatchesDelayOnlyEachOther(t *testing.T) {
	turn := <-slowLane
	defer func() { slowLane <- turn }()
	_, err := idempotent(500, CodecZstd).Inspect()
	ok(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	if _, _, err := zeros(2*quickBytes).InspectContext(ctx, cancel); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want a wait for the slow lane", err)
	}
}

func TestInspect_AllocatesNothingForEachRecord(t *testing.T) {
	for _, codec := range codecs {
		cost := func(records int) float64 {
			b := idempotent(records, codec)
			return testing.AllocsPerRun(20, func() { _, err := b.Inspect(); ok(t, err) })
		}
		if few, many := cost(10), cost(2000); many > few+20 || codec == CodecNone && many > 0 {
			t.Errorf("%s: %.0f allocations for 10 records, %.0f for 2000", codec, few, many)
		}
	}
}

func wantNormal(t *testing.T, b Batch) {
	t.Helper()
	if out, _, _, err := b.Normalize(t.Context(), nil); err != nil || &out[0] != &b[0] {
		t.Fatalf("%s: the batch was rewritten or refused: %v", b.Codec(), err)
	}
}

func TestNormalize_KeepsUsualBatches(t *testing.T) {
	for _, b := range append(javaBatches(t), zeros(1<<20)) {
		wantNormal(t, b)
	}
	for _, codec := range codecs {
		for n := range 50 {
			wantNormal(t, idempotent(1+n*n, codec))
			wantNormal(t, Build(Spec{Codec: codec, Records: []Record{{Value: make([]byte, n*n)}}}))
		}
	}
}

// FuzzScanner compares the two parsers. Records is the reference, and Inspect may refuse more.
func FuzzScanner(f *testing.F) {
	seeds(f)
	for _, b := range javaBatches(f)[:13] {
		f.Add([]byte(b))
	}
	for _, codec := range codecs[1:] {
		plain := idempotent(5, CodecNone)[HeaderSize:]
		f.Add([]byte(withBody(codec, 5, slices.Concat(new(compressor).compress(codec, DefaultLevel, plain[:9]),
			new(compressor).compress(codec, DefaultLevel, plain[9:])))))
	}
	var e Editor
	f.Fuzz(func(t *testing.T, data []byte) {
		b, _, err := Parse(bytes.Clone(data), 0)
		if err != nil {
			return
		}
		if b.Reseal(); b.CheckStored() != nil || b.BaseOffset() < 0 || b.BaseOffset() > math.MaxInt32 {
			return
		}
		want := b.Records(1<<20, func(Record) error { return nil })
		if errors.Is(want, vtop.ErrBatchTooLarge) {
			return
		}
		if _, err := b.Inspect(); err != nil && !known(err) || err == nil && want != nil {
			t.Fatalf("Inspect: %v, Records: %v", err, want)
		}
		if out, _, _, err := b.Normalize(t.Context(), nil); err == nil && b.Count() > 0 {
			wantNormal(t, out)
			if !reflect.DeepEqual(decoded(t, out), decoded(t, b)) {
				t.Fatal("Normalize has changed the records")
			}
		}
		if err := e.Open(b); (err == nil) != (want == nil) {
			t.Fatalf("Open: %v, Records: %v", err, want)
		}
		if want != nil || b.Count() < 2 {
			return
		}
		all := decoded(t, b)
		got := decoded(t, e.Filter(b.BaseOffset(), func(e Entry) bool { return e.Offset > all[0].Offset }))
		if !reflect.DeepEqual(got, all[1:]) {
			t.Fatalf("got %+v, want %+v", got, all[1:])
		}
	})
}

func BenchmarkInspect(b *testing.B) {
	for _, codec := range codecs {
		b.Run(codec.String(), func(b *testing.B) {
			batch := idempotent(500, codec)
			b.SetBytes(int64(len(idempotent(500, CodecNone))))
			b.ReportAllocs()
			for b.Loop() {
				if _, _, _, err := batch.Normalize(b.Context(), nil); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(500*b.N), "ns/record")
		})
	}
}
