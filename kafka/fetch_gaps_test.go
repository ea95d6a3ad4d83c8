package kafka

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

func TestFetch_ReadsPastGaps(t *testing.T) {
	two := func(base vtop.Offset) batch.Batch { // two records, then eight offsets without one
		b := batch.Build(batch.Spec{Base: base, Codec: batch.CodecSnappy, Records: make([]batch.Record, 2)})
		b.SetLastOffset(base + 9)
		return b
	}
	none := func(base vtop.Offset) batch.Batch { return batch.Empty(base, base+9, 1) }
	log := []batch.Batch{none(0), none(10), two(20), none(30), none(40), none(50), two(60), none(70), two(80), none(90),
		none(100)}
	read := func(spec vtop.FetchSpec, dst []byte) (vtop.FetchResult, error) { // three batches per segment
		i := int(spec.Offset / 10)
		return vtop.FetchResult{Dst: append(dst, slices.Concat(log[i:min(i/3*3+3, len(log))]...)...), HighWatermark: 110}, nil
	}
	end := two(80)
	end.Stamp(80, 1)
	end.SetLastOffset(109)
	for from, want := range map[vtop.Offset]batch.Batch{
		0: two(20), 21: two(20), 22: slices.Concat(two(60), two(80)), 65: two(80), 82: end, 105: end,
		110: nil,
	} {
		got, err := readPastGaps(10, vtop.FetchSpec{Offset: from, AtLeastOne: true}, []byte("header"), read)
		if err != nil || !bytes.Equal(got.Dst, append([]byte("header"), want...)) {
			t.Errorf("from offset %d: got %x (%v), want %x", from, got.Dst, err, want)
		}
	}
}

// Release 0.2 compacts "a:1 b:1", a new epoch, and "c:1 c:null" to the first two of these batches. kafka-go 0.4.51
// continues at offset 1 after a response without any record, and at the end of the last batch otherwise.
func TestFetch_RangeThatEndsWithoutARecord(t *testing.T) {
	records := func(epoch vtop.Epoch, last vtop.Offset) batch.Batch {
		b := batch.Build(batch.Spec{Epoch: epoch, Records: []batch.Record{{Key: []byte("a")}, {Key: []byte("b")}}})
		b.SetLastOffset(last)
		return b
	}
	log := []batch.Batch{records(1, 1), batch.Empty(2, 3, 2), batch.Empty(4, 5, 3)}
	for _, c := range []struct {
		name string
		spec vtop.FetchSpec
		// A read reports the log start, but fails below readable.
		start, readable vtop.Offset
		want            batch.Batch
	}{
		{"the last records are stretched", vtop.FetchSpec{Offset: 2, MaxBytes: 1000}, 0, 0, records(3, 5)},
		{"the first batch may be large", vtop.FetchSpec{Offset: 5, MaxBytes: 1, AtLeastOne: true}, 0, 0, records(3, 5)},
		{"a later batch must fit", vtop.FetchSpec{Offset: 2, MaxBytes: batch.HeaderSize}, 0, 0, nil},
		{"deleted records are not returned", vtop.FetchSpec{Offset: 2, MaxBytes: 1000}, 2, 0, log[2]},
		{"the log start moves meanwhile", vtop.FetchSpec{Offset: 2, MaxBytes: 1000}, 0, 2, log[2]},
	} {
		got, err := readPastGaps(10, c.spec, []byte("header"), func(spec vtop.FetchSpec,
			dst []byte) (vtop.FetchResult, error) {
			if spec.Offset < c.readable {
				return vtop.FetchResult{Dst: dst}, vtop.ErrOffsetOutOfRange
			}
			return vtop.FetchResult{Dst: append(dst, log[spec.Offset/2]...), HighWatermark: 6, LogStart: c.start}, nil
		})
		if err != nil || got.HighWatermark != 6 || !bytes.Equal(got.Dst, append([]byte("header"), c.want...)) {
			t.Errorf("%s: got %x (%v), want %x", c.name, got.Dst, err, c.want)
		}
	}
}

// No client gets a wide batch, and kafka-go always gets a record.
func TestFetch_RangeThatEndsWithAWideGap(t *testing.T) {
	const end = 1 << 50
	log := []batch.Batch{batch.Build(batch.Spec{Epoch: 1, Records: []batch.Record{{}}}), batch.Empty(1, end-1, 2)}
	read := func(spec vtop.FetchSpec, dst []byte) (vtop.FetchResult, error) {
		return vtop.FetchResult{Dst: append(dst, log[min(spec.Offset, 1)]...), HighWatermark: end}, nil
	}
	narrow := batch.Empty(end-batch.MaxOffsets, end-1, 2)
	for version, want := range map[int16]batch.Batch{10: slices.Concat(log[0], narrow), 12: narrow} {
		got, err := readPastGaps(version, vtop.FetchSpec{Offset: 200, AtLeastOne: true}, nil, read)
		if err != nil || !bytes.Equal(got.Dst, want) {
			t.Errorf("version %d: got %x (%v), want %x", version, got.Dst, err, want)
		}
	}
	if last := narrow.BaseOffset() + vtop.Offset(narrow.LastOffsetDelta()); last != end-1 {
		t.Errorf("a client continues after offset %d, want %d", last, end-1)
	}
}

// kafka-go does not move past a batch without records, so an immediate response would make it fetch without a pause.
func TestFetch_WaitsIfNoRecordIsLeft(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	r := c.topic("t", 1)[0]
	gap := batch.Empty(0, 3, 1)
	c.set(func(c *fakeCluster) {
		l := c.log(r)
		l.batches, l.end, l.high = []batch.Batch{gap}, 4, 4
	})
	conn := dial(t, c.nodes[0])
	req := fetchRequest(10, "t", 0, 1)
	req.MinBytes, req.MaxWaitMillis = 1, 200
	began := time.Now()
	if p := fetched(conn.ask(t, req)); !bytes.Equal(p.RecordBatches, gap) || time.Since(began) < 200*time.Millisecond {
		t.Errorf("got %x after %s, want the empty batch after 200ms", p.RecordBatches, time.Since(began))
	}
	// A new record ends the wait.
	req.MaxWaitMillis = 600_000
	conn.send(t, req)
	c.fill(t, "t", 0, 1, 10)
	if _, resp := conn.receive(t, req); batch.Batch(fetched(resp).RecordBatches).BaseOffset() != 4 {
		t.Errorf("got %x, want the record at offset 4", fetched(resp).RecordBatches)
	}
}

// kafka-go does not move past the stretched batch either, so it would fetch without a pause.
func TestFetch_WaitsAtAFinalGap(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	r := c.topic("t", 1)[0]
	c.set(func(c *fakeCluster) {
		l := c.log(r)
		l.batches = []batch.Batch{batch.Build(batch.Spec{Epoch: 1, Records: []batch.Record{{}}}), batch.Empty(1, 3, 1)}
		l.end, l.high = 4, 4
	})
	conn, req := dial(t, c.nodes[0]), fetchRequest(10, "t", 0, 1)
	req.MinBytes, req.MaxWaitMillis = 1, 200
	began := time.Now()
	got := batch.Batch(fetched(conn.ask(t, req)).RecordBatches)
	if got.LastOffset() != 3 || time.Since(began) < 200*time.Millisecond {
		t.Errorf("got %x after %s, want a batch up to offset 3 after 200ms", got, time.Since(began))
	}
	if got := fetched(conn.ask(t, fetchRequest(12, "t", 0, 1))).RecordBatches; !bytes.Equal(got, batch.Empty(1, 3, 1)) {
		t.Errorf("sarama gets %x, want the gap itself", got)
	}
}
