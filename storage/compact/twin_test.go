package compact

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/storage/manifest"
)

type fataler interface {
	Helper()
	Fatalf(string, ...any)
}

func ok(t fataler, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%v", err)
	}
}

// record is everything that a consumer can see of a record.
type record struct {
	offset             vtop.Offset
	key                string
	keyless, tombstone bool
	rest               string
}

func decode(t fataler, file []byte) (out []record) {
	for b, err := range batch.All(file) {
		ok(t, err)
		ok(t, b.Records(1<<20, func(r batch.Record) error {
			if r.Timestamp > b.MaxTimestamp() {
				t.Fatalf("offset %d is later than its batch", r.Offset)
			}
			out = append(out, record{r.Offset, string(r.Key), r.Key == nil, r.Value == nil,
				fmt.Sprint(r.Value, r.Timestamp, r.Headers, b.Epoch(), b.Attributes(), b.ProducerID())})
			return nil
		}))
	}
	return out
}

// twin is the slow and obvious form of a pass that was interrupted at the offset end.
func twin(log []record, pass Pass, end vtop.Offset) (out []record) {
	for i, r := range log {
		replaced := slices.ContainsFunc(log[i+1:], func(later record) bool {
			return !later.keyless && later.key == r.key && pass.From <= later.offset && later.offset < pass.To
		})
		expired := r.tombstone && r.offset < pass.Horizon
		if r.offset >= end || r.keyless || !replaced && !expired {
			out = append(out, r)
		}
	}
	return out
}

// table is what a consumer has after it has read the records.
func table(log []record) map[string]record {
	out := map[string]record{}
	for _, r := range log {
		switch {
		case r.keyless:
			out[fmt.Sprint("no key at ", r.offset)] = r
		case r.tombstone:
			delete(out, r.key)
		default:
			out[r.key] = r
		}
	}
	return out
}

// world is a range in memory.
type world struct {
	Log
	files map[vtop.Offset][]byte
	end   vtop.Offset
	epoch vtop.Epoch
	now   int64
	// aborted has the aborted transactions. All others have committed.
	aborted []vtop.AbortedSpan
}

// Aborted implements Spans.
func (w *world) Aborted() ([]vtop.AbortedSpan, error) { return w.aborted, nil }

func newWorld(policy Policy) *world {
	return &world{Log: Log{Policy: policy}, files: map[vtop.Offset][]byte{}, epoch: 1, now: 1}
}

// seal adds a segment. A batch's epoch is the amount by which the epoch of the log grows.
func (w *world) seal(batches ...batch.Batch) []byte {
	base := w.end
	for _, b := range batches {
		w.epoch += b.Epoch()
		b.Stamp(w.end, w.epoch)
		w.files[base], w.end = append(w.files[base], b...), b.LastOffset()+1
	}
	w.Segments = append(w.Segments, Segment{base, w.end, int64(len(w.files[base])), w.now})
	return w.files[base]
}

func (w *world) inputs(segments []Segment) (out []Input) {
	for _, s := range segments {
		out = append(out, Input{Base: s.Base, End: s.End, Size: s.Bytes, Data: bytes.NewReader(w.files[s.Base]), Spans: w})
	}
	return out
}

func (w *world) bytes() (all []byte) {
	for _, s := range w.Segments {
		all = append(all, w.files[s.Base]...)
	}
	return all
}

func (w *world) epochs(t fataler) string {
	all := w.bytes()
	found, err := manifest.Walk(bytes.NewReader(all), int64(len(all)), 0, nil)
	ok(t, err)
	return fmt.Sprint(found.Runs, found.End)
}

func (w *world) scan(t fataler, pass Pass, maxKeys int) *Keys {
	keys := NewKeys(pass, maxKeys)
	for _, in := range w.inputs(w.Segments) {
		if keys.Needs(in.Base, in.End) {
			ok(t, keys.Scan(in, nil))
		}
	}
	if len(keys.latest) > maxKeys {
		t.Fatalf("%d keys, want at most %d", len(keys.latest), maxKeys)
	}
	return keys
}

// pass runs at most maxSteps steps of a pass. It returns the offset that they reached, and how many records they
// removed. A second replica, which builds its key map again for each step, must get the same bytes.
func (w *world) pass(t fataler, maxKeys, maxSteps int) (pass Pass, reached vtop.Offset, removed int) {
	keys, epochs := w.scan(t, w.Plan(w.now).Pass, maxKeys), w.epochs(t)
	for n, step := range w.Steps(keys.Pass()) {
		if n == maxSteps {
			return keys.Pass(), step[0].Base, removed
		}
		var out, other bytes.Buffer
		result, err := Rewrite(&out, w.inputs(step), keys, nil)
		ok(t, err)
		_, err = Rewrite(&other, w.inputs(step), w.scan(t, keys.Pass(), maxKeys), nil)
		ok(t, err)
		if !bytes.Equal(out.Bytes(), other.Bytes()) {
			t.Fatalf("two replicas got different bytes for %v", step)
		}
		i, last := slices.Index(w.Segments, step[0]), step[len(step)-1]
		w.Segments = slices.Replace(w.Segments, i, i+len(step), Segment{step[0].Base, last.End, result.Bytes, last.SealedAt})
		w.files[step[0].Base], removed = out.Bytes(), removed+int(result.Removed)
		if got := w.epochs(t); got != epochs {
			t.Fatalf("epochs and end are %s, want %s", got, epochs)
		}
	}
	w.Progress = w.After(keys, w.now)
	return keys.Pass(), w.end, removed
}

// settle lets time pass until no more passes are planned.
func (w *world) settle(t fataler, maxKeys int) {
	for range 1000 {
		plan := w.Plan(w.now)
		if plan.Reason == "" {
			return
		}
		if !plan.Due {
			if w.now = plan.At; w.Plan(w.now-1).Due || !w.Plan(w.now).Due {
				t.Fatalf("the pass does not become due at the planned time: %+v", plan)
			}
		}
		w.pass(t, maxKeys, -1)
	}
	t.Fatalf("an idle range never stops compacting: %+v", w.Plan(w.now))
}

// similarKeys differ only where a careless key map would not look.
var similarKeys = [][]byte{nil, {}, {0}, {0, 0}, []byte("a"), []byte("a\x00"), make([]byte, 31), make([]byte, 32),
	make([]byte, 33), make([]byte, 256), append(make([]byte, 30), 1), append(make([]byte, 31), 1),
	append(make([]byte, 255), 1)}

var anyRecord = rapid.Custom(func(t *rapid.T) batch.Record {
	return batch.Record{
		Key:       rapid.SampledFrom(similarKeys).Draw(t, "key"),
		Value:     rapid.SampledFrom([][]byte{nil, {}, {1}, []byte(strings.Repeat("v", 56))}).Draw(t, "value"),
		Timestamp: rapid.Int64Range(-1, 1<<41).Draw(t, "time"),
		Headers:   rapid.SampledFrom([][]batch.Header{nil, {{Key: "h", Value: []byte{2}}, {}}}).Draw(t, "headers"),
	}
})

var anyBatch = rapid.Custom(func(t *rapid.T) batch.Batch {
	b := batch.Build(batch.Spec{
		Epoch:    rapid.SampledFrom([]vtop.Epoch{0, 0, 0, 2}).Draw(t, "epoch"),
		Producer: rapid.SampledFrom([]*batch.Producer{nil, {ID: 4}}).Draw(t, "producer"),
		Records:  rapid.SliceOfN(anyRecord, 1, 8).Draw(t, "records"),
	})
	b, err := b.Recompress(batch.Codec(rapid.IntRange(0, 4).Draw(t, "codec")), batch.DefaultLevel)
	ok(t, err)
	if rapid.Bool().Draw(t, "append time") {
		b.SetAppendTime(77)
	}
	b.SetLastOffset(b.LastOffset() + rapid.SampledFrom([]vtop.Offset{0, 0, 0, 0, 100, 3 << 29}).Draw(t, "gap"))
	return b
})

func TestCompaction_EqualsItsTwin(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const retention = 10
		w := newWorld(Policy{DeleteRetention: retention * time.Millisecond, MaxLag: time.Second, Retention: -1,
			MinLag:        time.Duration(rapid.IntRange(0, 5).Draw(t, "lag")) * time.Millisecond,
			MinDirtyRatio: 0.5, SegmentBytes: rapid.SampledFrom([]int64{1, 600, 1 << 20}).Draw(t, "segment bytes")})
		var written, log []record
		cleanAt := map[int64]vtop.Offset{}
		for range rapid.IntRange(1, 8).Draw(t, "rounds") {
			for _, batches := range rapid.SliceOfN(rapid.SliceOfN(anyBatch, 1, 4), 0, 2).Draw(t, "segments") {
				added := decode(t, w.seal(batches...))
				written, log = append(written, added...), append(log, added...)
			}
			w.now += rapid.Int64Range(0, 15).Draw(t, "wait")
			pass, reached, removed := w.pass(t, rapid.IntRange(1, 20).Draw(t, "keys"),
				rapid.SampledFrom([]int{-1, -1, 1, 2}).Draw(t, "steps"))
			got, want := decode(t, w.bytes()), twin(log, pass, reached)
			if !slices.Equal(got, want) || removed != len(log)-len(want) {
				t.Fatalf("%+v removed %d records:\ngot  %v\nwant %v", pass, removed, got, want)
			}
			if log = got; !maps.Equal(table(log), table(written)) {
				t.Fatalf("%+v changed a latest value", pass)
			}
			cleanAt[w.now] = w.Progress.Clean
			var expired vtop.Offset
			for at := range w.now - retention + 1 {
				expired = max(expired, cleanAt[at])
			}
			if pass.Horizon > expired {
				t.Fatalf("%+v removed tombstones early: only those below %d have expired", pass, expired)
			}
		}
		w.settle(t, 8)
		for _, horizon := range []vtop.Offset{max(w.end-1, 0), w.end} {
			if got, want := decode(t, w.bytes()), twin(written, Pass{0, w.end, horizon}, w.end); !slices.Equal(got, want) {
				t.Fatalf("the idle range has more or less than the latest values:\ngot  %v\nwant %v", got, want)
			}
			w.End = w.end + 1 // a record in the open segment releases the last tombstone
			w.settle(t, 8)
		}
	})
}
