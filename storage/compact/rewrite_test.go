package compact

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

var eager = Policy{Retention: -1, SegmentBytes: 1 << 30}

func put(key string, value []byte) batch.Batch {
	return batch.Build(batch.Spec{Records: []batch.Record{{Key: []byte(key), Value: value}}})
}

func TestRewrite_RemovedBatchesTakeNoSpace(t *testing.T) {
	w := newWorld(eager)
	for range 10 {
		w.seal(put("a", []byte("v")), put("b", nil))
	}
	w.End = w.end + 1
	w.settle(t, 10)
	if got, want := len(w.bytes()), len(put("a", []byte("v"))); got != want {
		t.Errorf("%d bytes are left, want %d", got, want)
	}
}

func TestRewrite_UndecodableBatchIsKeptAndKeepsTombstones(t *testing.T) {
	bad := append(put("a", []byte("bad")), 0)
	bad.Reseal()
	w := newWorld(eager)
	good, old, tombstone := put("a", []byte("good")), put("b", []byte("old")), put("b", nil)
	w.seal(good, bad, old, put("c", nil), tombstone)
	w.End = w.end + 1
	w.settle(t, 10)
	if all := w.bytes(); !bytes.Contains(all, good) || !bytes.Contains(all, bad) || !bytes.Contains(all, tombstone) ||
		bytes.Contains(all, []byte("old")) {
		t.Fatalf("got %q", all)
	}
	w.Start = 2
	if w.settle(t, 10); bytes.Contains(w.bytes(), tombstone) {
		t.Error("the tombstone stayed after the log start had passed the undecodable batch")
	}
}

func TestRewrite_Errors(t *testing.T) {
	w := newWorld(eager)
	file := w.seal(put("a", nil))
	w.seal(put("b", nil))
	in, keys := w.inputs(w.Segments), w.scan(t, Pass{To: 2}, 10)
	if _, err := Rewrite(io.Discard, in, NewKeys(Pass{To: 2}, 10), nil); err == nil {
		t.Error("accepted keys that were not scanned")
	}
	if _, err := Rewrite(io.Discard, []Input{in[1], in[0]}, keys, nil); err == nil {
		t.Error("accepted segments that are not adjacent")
	}
	stop := errors.New("stop")
	if _, err := Rewrite(io.Discard, in, keys, func(int) error { return stop }); !errors.Is(err, stop) {
		t.Errorf("yield failed: got %v", err)
	}
	reader, closed := io.Pipe()
	reader.Close()
	if _, err := Rewrite(closed, in, keys, nil); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("the write failed: got %v", err)
	}
	file[len(file)-3]++
	if _, err := Rewrite(io.Discard, in, keys, nil); !errors.Is(err, vtop.ErrDamaged) {
		t.Errorf("damaged input: got %v", err)
	}
}

// FuzzRewrite: no batch that a log can store stops compaction, or makes it write an invalid segment.
func FuzzRewrite(f *testing.F) {
	for codec := range batch.CodecZstd + 1 {
		f.Add([]byte(batch.Build(batch.Spec{Codec: codec,
			Records: []batch.Record{{Key: []byte("a")}, {}, {Key: []byte("b"), Value: []byte("v")}}})))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if len(data) < batch.HeaderSize {
			return
		}
		b := batch.Batch(bytes.Clone(data))
		b.Stamp(0, 0)
		if b.Reseal(); b.CheckStored() != nil {
			return
		}
		for _, aborted := range []bool{false, true} {
			b.Stamp(0, 0) // seal changes the offset and the epoch
			w := newWorld(eager)
			w.seal(put("a", nil), b, put("a", nil), put("a", []byte("latest")))
			if aborted {
				w.aborted = []vtop.AbortedSpan{{ProducerID: b.ProducerID(), First: b.BaseOffset(), Marker: w.end}}
			}
			if w.settle(t, DefaultMaxKeys); !bytes.Contains(w.bytes(), []byte("latest")) {
				t.Fatalf("aborted %t: the latest value is gone", aborted)
			}
		}
	})
}

func BenchmarkPass(b *testing.B) {
	for codec := range batch.CodecZstd + 1 {
		b.Run(codec.String(), func(b *testing.B) {
			w, records, value := newWorld(eager), make([]batch.Record, 500), make([]byte, 1000)
			batches := make([]batch.Batch, 200)
			for i := range batches {
				for j := range records {
					records[j] = batch.Record{Key: fmt.Append(nil, rand.N(10_000)), Value: value}
				}
				batches[i] = batch.Build(batch.Spec{Codec: codec, Records: records})
			}
			w.seal(batches...)
			b.SetBytes(int64(len(batches) * len(records) * len(value)))
			b.ReportAllocs()
			for b.Loop() {
				_, err := Rewrite(io.Discard, w.inputs(w.Segments), w.scan(b, Pass{To: w.end}, DefaultMaxKeys), nil)
				ok(b, err)
			}
		})
	}
}
