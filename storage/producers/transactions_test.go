package producers

import (
	"bytes"
	"errors"
	"math"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

// history gives offsets to the batches of a table.
type history struct {
	*Table
	end    vtop.Offset
	aborts []Abort
}

func newHistory(limit int) *history {
	return &history{Table: New(Limits{Max: limit, Expiry: time.Hour})}
}

func (h *history) add(b batch.Batch) {
	b.Stamp(h.end, 1)
	h.end = b.LastOffset() + 1
	if abort, ok := h.Apply(b); ok {
		h.aborts = append(h.aborts, abort)
	}
}

func transactional(id int64, epoch int16, seq int32) batch.Batch {
	b := producerBatch(id, epoch, seq, 1)
	b.SetTransactional(true)
	return b
}

func marker(id int64, epoch int16, number int32, commit bool) batch.Batch {
	return batch.Marker{ProducerID: id, ProducerEpoch: epoch, Number: number, Commit: commit}.Batch(0)
}

// The spans match a plain map, however few producers the table keeps, and whenever it is encoded and decoded.
func TestTable_SpansMatchAModel(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		h, open := newHistory(rapid.IntRange(1, 4).Draw(rt, "max")), map[int64]vtop.Offset{}
		var want []Abort
		firstOpen := func() vtop.Offset {
			first := NoSpan
			for _, o := range open {
				first = min(first, o)
			}
			return first
		}
		for i := range rapid.Int32Range(1, 60).Draw(rt, "batches") {
			id, epoch := rapid.Int64Range(0, 6).Draw(rt, "id"), rapid.Int16Range(0, 1).Draw(rt, "epoch")
			first, isOpen := open[id]
			switch kind := rapid.IntRange(0, 4).Draw(rt, "kind"); {
			case kind == 0:
				h.add(producerBatch(id, epoch, i, 2))
			case kind <= 2:
				if !isOpen {
					open[id] = h.end
				}
				h.add(transactional(id, epoch, i))
			default:
				if delete(open, id); isOpen && kind == 3 {
					span := vtop.AbortedSpan{ProducerID: id, First: first, Marker: h.end}
					want = append(want, Abort{span, min(firstOpen(), h.end+1)})
				}
				h.add(marker(id, epoch, i, kind == 4))
			}
			data := h.EncodeWith(h.aborts)
			again, aborts, err := DecodeWith(h.limits, data)
			if err != nil || !slices.Equal(aborts, want) || !slices.Equal(again.List(99), h.List(99)) {
				rt.Fatalf("decoded aborts %v, want %v: %v", aborts, want, err)
			}
			if got := Summarize(data); got != (Summary{firstOpen(), len(want)}) || len(h.OpenSpans()) != len(open) ||
				h.Len() > len(open)+h.limits.Max {
				rt.Fatalf("%+v with %v, want the spans %v", got, h.List(99), open)
			}
			if rapid.Bool().Draw(rt, "reload") {
				h.Table = again
			}
		}
	})
}

// Once the last producer with a transaction is evicted, the encoding is the one without transactions again.
func TestTable_EncodingWithoutTransactions(t *testing.T) {
	with, without := newHistory(1), newHistory(1)
	with.add(transactional(1, 0, 0))
	with.add(marker(1, 0, 1, true))
	without.add(producerBatch(1, 0, 0, 1))
	without.add(producerBatch(1, 0, 0, 1))
	with.add(producerBatch(2, 0, 5, 1))
	without.add(producerBatch(2, 0, 5, 1))
	if !bytes.Equal(with.Encode(), without.Encode()) {
		t.Errorf("got %x, want %x", with.Encode(), without.Encode())
	}
}

func TestTable_CheckWithTransactions(t *testing.T) {
	open := []batch.Batch{transactional(1, 2, 0)}
	for _, c := range []struct {
		name string
		log  []batch.Batch
		next batch.Batch
		want error
	}{
		{"the span continues", open, transactional(1, 2, 1), nil},
		{"a plain batch inside a span", open, producerBatch(1, 2, 1, 1), vtop.ErrTransactionOpen},
		{"a new epoch inside a span", open, transactional(1, 3, 0), vtop.ErrTransactionOpen},
		{"the sequence continues after a marker", append(open, marker(1, 2, 1, true)), transactional(1, 2, 1), nil},
		{"a gap after a marker", append(open, marker(1, 2, 1, true)), transactional(1, 2, 2), vtop.ErrOutOfOrderSequence},
		{"a marker fences its epoch", append(open, marker(1, 3, 1, false)), transactional(1, 2, 1),
			vtop.ErrStaleProducerEpoch},
		{"a raised epoch begins at 0", append(open, marker(1, 3, 1, true)), transactional(1, 3, 0), nil},
		{"a raised epoch does not continue", append(open, marker(1, 3, 1, true)), transactional(1, 3, 1),
			vtop.ErrOutOfOrderSequence},
		{"an evicted producer continues after a marker", []batch.Batch{marker(1, 2, 9, true)}, transactional(1, 2, 57), nil},
	} {
		h := newHistory(10)
		for _, b := range c.log {
			h.add(b)
		}
		if dup, err := h.Check(c.next); dup != nil || !errors.Is(err, c.want) {
			t.Errorf("%s: got %v and %v, want %v", c.name, dup, err, c.want)
		}
	}
}

func TestTable_LimitsOpenSpans(t *testing.T) {
	h := newHistory(10)
	for id := range int64(MaxOpenSpans) {
		h.add(transactional(id, 0, 0))
	}
	if _, err := h.Check(transactional(MaxOpenSpans, 0, 0)); !errors.Is(err, vtop.ErrOverloaded) {
		t.Errorf("one span too many: %v", err)
	}
	if _, err := h.Check(transactional(0, 0, 1)); err != nil || h.FirstOpen() != 0 {
		t.Errorf("the oldest span begins at %d, and continues with %v", h.FirstOpen(), err)
	}
}

func TestTable_HasMarkerWraps(t *testing.T) {
	h := newHistory(10)
	h.add(marker(1, 0, 1, true))
	for number, want := range map[int32]bool{math.MaxInt32: true, 0: true, 1: true, 2: false, 1 << 29: false} {
		if got := h.HasMarker(batch.Marker{ProducerID: 1, Number: number}); got != want {
			t.Errorf("marker %d after marker 1: got %t", number, got)
		}
	}
}

func FuzzDecodeWith(f *testing.F) {
	h := newHistory(10)
	for _, b := range []batch.Batch{transactional(1, 0, 0), transactional(2, 0, 0), marker(3, 1, 4, true),
		marker(1, 1, 1, false), producerBatch(4, 0, 0, 2), transactional(1, 1, 0)} {
		h.add(b)
		f.Add(h.EncodeWith(h.aborts))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		got, first := FirstAborted(data), NoSpan
		table, aborts, err := DecodeWith(h.limits, data)
		if err != nil || len(data) == 0 {
			return
		}
		for _, a := range aborts {
			first = min(first, a.First)
		}
		if got != first {
			t.Fatalf("the aborts %v begin at %d", aborts, got)
		}
		if !bytes.Equal(table.EncodeWith(aborts), data) || Summarize(data) != (Summary{table.FirstOpen(), len(aborts)}) {
			t.Fatalf("%x is encoded again as %x", data, table.EncodeWith(aborts))
		}
		for _, p := range table.OpenSpans() {
			table.Add(marker(p.ID, 0, 0, false))
		}
		if table.FirstOpen() != NoSpan {
			t.Fatalf("a span at %d is left", table.FirstOpen())
		}
	})
}
