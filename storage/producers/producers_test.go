package producers

import (
	"bytes"
	"encoding/hex"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

// slowProducers is a reference model that replays all batches for each query.
type slowProducers struct {
	limits Limits
	log    []batch.Batch
}

// known returns the batches of a producer's present epoch, oldest first; none if it was forgotten.
func (s *slowProducers) known(id int64) (out []batch.Batch) {
	var order []int64
	var clock int64
	clocks, ticks := map[int64]int64{}, map[int64]int{}
	batches := map[int64][]batch.Batch{}
	for i, b := range s.log {
		p := b.ProducerID()
		clock = max(clock, b.MaxTimestamp())
		order = append(slices.DeleteFunc(order, func(o int64) bool { return o == p }), p)
		clocks[p], ticks[p] = clock, i
		if old := batches[p]; len(old) > 0 && old[0].ProducerEpoch() != b.ProducerEpoch() {
			batches[p] = nil
		}
		batches[p] = append(batches[p], b)
		for len(order) > s.limits.Max || clock-clocks[order[0]] > s.limits.Expiry.Milliseconds() &&
			i-ticks[order[0]] >= expiryMinBatches {
			delete(batches, order[0])
			order = order[1:]
		}
	}
	return batches[id]
}

// The table agrees with the reference model, also after encoding and decoding (D1, D4).
func TestProducers_AgainstSlowTwin(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		limits := Limits{Max: 3, Expiry: time.Second}
		table, twin := New(limits), &slowProducers{limits: limits}
		end := vtop.Offset(0)
		for range rapid.IntRange(1, 60).Draw(rt, "batches") {
			id := rapid.Int64Range(0, 5).Draw(rt, "producer")
			epoch := int16(rapid.IntRange(0, 2).Draw(rt, "epoch"))
			seq := int32(rapid.IntRange(0, 3).Draw(rt, "sequence"))
			b := producerBatch(id, epoch, seq, rapid.IntRange(1, 2).Draw(rt, "records"))
			known := twin.known(id)
			dup, err := table.Check(b)
			checkAnswer(rt, known, b, dup, err)
			b.Stamp(end, 1)
			end = b.LastOffset() + 1
			table.Add(b)
			twin.log = append(twin.log, b)
			again, err := Decode(limits, table.Encode())
			if err != nil || !bytes.Equal(again.Encode(), table.Encode()) {
				rt.Fatalf("decode: %v", err)
			}
			if rapid.Bool().Draw(rt, "reload") {
				table = again
			}
		}
	})
}

func checkAnswer(rt *rapid.T, known []batch.Batch, b batch.Batch, dup *Duplicate, err error) {
	switch {
	case len(known) == 0:
		if dup != nil || err != nil {
			rt.Fatalf("an unknown producer is answered %v, %v", dup, err)
		}
		return
	case b.ProducerEpoch() < known[0].ProducerEpoch(),
		b.ProducerEpoch() > known[0].ProducerEpoch() && b.BaseSequence() != 0:
		if err == nil {
			rt.Fatalf("epoch %d after %d at sequence %d was accepted", b.ProducerEpoch(), known[0].ProducerEpoch(),
				b.BaseSequence())
		}
		return
	case b.ProducerEpoch() > known[0].ProducerEpoch():
		if dup != nil || err != nil {
			rt.Fatalf("a new epoch is answered %v, %v", dup, err)
		}
		return
	}
	if len(known) > lastBatches {
		known = known[len(known)-lastBatches:]
	}
	for i := len(known) - 1; i >= 0; i-- {
		if k := known[i]; k.BaseSequence() == b.BaseSequence() && k.LastSequence() == b.LastSequence() {
			if dup == nil || dup.Base != k.BaseOffset() || dup.Last != k.LastOffset() {
				rt.Fatalf("duplicate %+v, want %d to %d", dup, k.BaseOffset(), k.LastOffset())
			}
			return
		}
	}
	follows := b.BaseSequence() == batch.AddSequence(known[len(known)-1].LastSequence(), 1)
	if dup != nil || (err == nil) != follows {
		rt.Fatalf("sequence %d is answered %v, %v; follows: %v", b.BaseSequence(), dup, err, follows)
	}
}

// A timestamp years ahead does not expire producers with retries in flight (F5). A producer expires only after being
// idle both in batch count and in batch time.
func TestProducers_Expiry(t *testing.T) {
	table := New(Limits{Max: 100, Expiry: time.Hour})
	add := func(id int64, seq int32, at int64) {
		b := batch.Build(batch.Spec{Records: []batch.Record{{Timestamp: at}},
			Producer: &batch.Producer{ID: id, Sequence: seq}})
		table.Add(b)
	}
	add(1, 0, 1000)
	add(2, 0, 1<<50)
	if table.set.find(1) == nil {
		t.Fatal("the producer expired immediately after a clock jump")
	}
	for i := range int32(expiryMinBatches) {
		add(2, 1+i, 2000)
	}
	if table.set.find(1) != nil || table.set.find(2) == nil {
		t.Fatalf("idle producer known: %v, busy one: %v", table.set.find(1) != nil, table.set.find(2) != nil)
	}
	for i := range int32(2 * expiryMinBatches) {
		add(3, i, 3000)
	}
	if table.set.find(2) == nil {
		t.Fatal("forgotten although the clock of the log did not move")
	}
}

func producerBatch(id int64, epoch int16, seq int32, n int) batch.Batch {
	spec := batch.Spec{Epoch: 1, Producer: &batch.Producer{ID: id, Epoch: epoch, Sequence: seq}}
	for i := range n {
		spec.Records = append(spec.Records, batch.Record{Timestamp: 1000*int64(seq+1) + int64(i)})
	}
	return batch.Build(spec)
}

var testRange = vtop.Range{Topic: vtop.UUID{1, 2, 3}, Index: 3}

// The bytes on disk are pinned: a change needs a new version number and code that reads the old one.
func TestFormat_Golden(t *testing.T) {
	table := New(Limits{Max: 10})
	for i, b := range []batch.Batch{producerBatch(1, 2, 3, 2), producerBatch(9, 0, 0, 1)} {
		b.Stamp(vtop.Offset(5+2*i), 1)
		table.Add(b)
	}
	want, err := os.ReadFile("testdata/producers.golden")
	if err != nil {
		t.Fatal(err)
	}
	got := hex.EncodeToString(EncodeSnapshot(testRange, 8, table.Encode()))
	if got != strings.ReplaceAll(string(want), "\n", "") {
		t.Errorf("the file is %s, want\n%s", got, want)
	}
}

// A snapshot that decodes must encode to the same bytes, so decoding neither invents nor ignores anything.
func FuzzDecodeSnapshot(f *testing.F) {
	f.Add(EncodeSnapshot(testRange, 9, New(Limits{Max: 10}).Encode()))
	f.Fuzz(func(t *testing.T, data []byte) {
		if state, err := DecodeSnapshot(data, testRange, 9); err == nil &&
			!bytes.Equal(EncodeSnapshot(testRange, 9, state), data) {
			t.Fatalf("snapshot %x", state)
		}
	})
}

// A producer state must have exactly one encoding, because a segment's root covers it (I9).
func FuzzDecodeProducers(f *testing.F) {
	limits := Limits{Max: 10}
	table := New(limits)
	for i := range int32(7) {
		table.Add(producerBatch(int64(i%3), 0, i, 1))
	}
	f.Add(table.Encode())
	f.Add(New(limits).Encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		table, err := Decode(limits, data)
		if err != nil || len(data) == 0 {
			return
		}
		if got := table.Encode(); !bytes.Equal(got, data) {
			t.Fatalf("%x became %x", data, got)
		}
	})
}

// A producer that has written below the restored end is unknown until it has written again. A match with an old batch
// would acknowledge a record that was never stored.
func TestCheckSince_IgnoresRestoredBatches(t *testing.T) {
	h := newHistory(10)
	h.add(producerBatch(1, 0, 0, 1))
	h.add(producerBatch(1, 0, 1, 1))
	h.add(producerBatch(2, 7, 0, 1))
	h.add(marker(3, 7, 1, true))
	const since = 4
	for _, b := range []batch.Batch{producerBatch(1, 0, 0, 1), producerBatch(1, 0, 50, 1), producerBatch(1, 3, 50, 1),
		producerBatch(2, 0, 0, 1), producerBatch(3, 0, 0, 1)} {
		if dup, known, err := h.CheckSince(b, since); dup != nil || known || err != nil {
			t.Errorf("producer %d, sequence %d: duplicate %v, known %t, %v", b.ProducerID(), b.BaseSequence(), dup, known, err)
		}
	}
	if twin := h.RestoredTwin(producerBatch(1, 0, 1, 1), since); twin == nil || twin.Base != 1 {
		t.Errorf("the twin of a possible retry is %v", twin)
	}
	h.add(producerBatch(1, 0, 0, 1))
	if dup, _, _ := h.CheckSince(producerBatch(1, 0, 0, 1), since); dup == nil || dup.Base != since {
		t.Errorf("the retry of a new batch is the duplicate %v", dup)
	}
	if dup, known, err := h.CheckSince(producerBatch(1, 0, 1, 1), since); dup != nil || !known || err != nil {
		t.Errorf("the second new batch: duplicate %v, known %t, %v", dup, known, err)
	}
	if _, _, err := h.CheckSince(producerBatch(1, 0, 2, 1), since); !errors.Is(err, vtop.ErrOutOfOrderSequence) {
		t.Errorf("a gap after a new batch gives %v", err)
	}
}

// If the retry of an aborted batch were acknowledged, the next commit would lack it.
func TestRestoredTwin_OnlyInAnOpenSpan(t *testing.T) {
	h := newHistory(10)
	h.add(transactional(1, 0, 0))
	if h.RestoredTwin(transactional(1, 0, 0), h.end) == nil {
		t.Error("a batch of the open transaction has no twin")
	}
	h.add(marker(1, 0, 0, false))
	if twin := h.RestoredTwin(transactional(1, 0, 0), h.end); twin != nil {
		t.Errorf("a batch of the aborted transaction has the twin %v", twin)
	}
}
