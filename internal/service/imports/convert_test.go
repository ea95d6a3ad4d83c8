package imports

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

// randomResponse has what a source can hold: overlapping transactions, all codecs, and the holes of compaction.
func randomResponse(rng *rand.Rand) (p kmsg.FetchResponseTopicPartition, end vtop.Offset) {
	open := map[int64]vtop.Offset{}
	put := func(b batch.Batch) {
		b.Stamp(end, vtop.Epoch(end/50))
		p.RecordBatches, end = append(p.RecordBatches, b...), b.LastOffset()+1+vtop.Offset(max(rng.IntN(20)-15, 0))
	}
	for range 40 {
		id := rng.Int64N(4)
		first, isOpen := open[id]
		if isOpen && rng.IntN(2) == 0 {
			marker := batch.Marker{ProducerID: id, Commit: rng.IntN(2) == 0}
			if delete(open, id); !marker.Commit {
				p.AbortedTransactions = append(p.AbortedTransactions,
					kmsg.FetchResponseTopicPartitionAbortedTransaction{ProducerID: id, FirstOffset: int64(first)})
			}
			b := marker.Batch(1)
			b.SetAppendTime(2) // as in Kafka, but never in vtop
			put(b)
			continue
		}
		spec := batch.Spec{Codec: batch.Codec(rng.IntN(5)), Producer: &batch.Producer{ID: id}}
		for range 1 + rng.IntN(4) {
			spec.Records = append(spec.Records, batch.Record{Timestamp: rng.Int64N(1000), Value: fmt.Append(nil, rng.Int())})
		}
		b := batch.Build(spec)
		b.SetLastOffset(b.LastOffset() + vtop.Offset(rng.IntN(2)))
		if b.SetTransactional(id > 0); id > 0 && !isOpen {
			open[id] = end
		}
		if rng.IntN(4) == 0 {
			b.SetAppendTime(5000)
		}
		put(b)
	}
	p.HighWatermark = int64(end)
	return p, end
}

// consume returns what franz-go gives to its application.
func consume(t *testing.T, p kmsg.FetchResponseTopicPartition, from vtop.Offset) (out []string) {
	got, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{IsolationLevel: kgo.ReadCommitted()}, &p,
		kgo.DefaultDecompressor(), nil)
	if got.Err != nil {
		t.Fatal(got.Err)
	}
	for _, r := range got.Records {
		if r.Offset >= int64(from) {
			out = append(out, fmt.Sprint(r.Offset, r.Value, r.Timestamp.UnixMilli(), r.Attrs.TimestampType(),
				r.Attrs.CompressionType()))
		}
	}
	return out
}

// stored returns the bytes of a run that a log would accept.
func stored(t *testing.T, run Run, next vtop.Offset) (all []byte) {
	for _, b := range run.Batches {
		if err := b.CheckStored(); err != nil || b.BaseOffset() != next || b.ProducerID() != batch.NoProducer {
			t.Fatalf("batch %d of producer %d follows offset %d: %v", b.BaseOffset(), b.ProducerID(), next-1, err)
		}
		all, next = append(all, b...), b.LastOffset()+1
	}
	if next != run.End {
		t.Fatalf("the batches end at %d, and the run at %d", next, run.End)
	}
	return all
}

func TestConvert_AConsumerReadsTheSame(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 1))
		p, end := randomResponse(rng)
		p.RecordBatches = p.RecordBatches[:len(p.RecordBatches)-rng.IntN(200)]
		from := vtop.Offset(rng.Int64N(int64(end) / 2))
		want := consume(t, p, from)
		run, err := Convert(t.Context(), from, &p)
		got := consume(t, kmsg.FetchResponseTopicPartition{RecordBatches: stored(t, run, from)}, 0)
		if err != nil || len(want) == 0 || !slices.Equal(got, want) {
			t.Fatalf("seed %d: %v\ngot  %v\nwant %v", seed, err, got, want)
		}
	}
}

func TestConvert_OnlyAGoodBatchProvesAGap(t *testing.T) {
	one := func(base vtop.Offset, epoch vtop.Epoch) batch.Batch {
		return batch.Build(batch.Spec{Base: base, Epoch: epoch, Records: []batch.Record{{Value: []byte("v")}}})
	}
	damaged, newer := one(9, 4), one(9, 4)
	damaged[len(damaged)-2]++
	newer[16] = 3 // the magic
	for name, c := range map[string]struct {
		second batch.Batch
		want   Run
		err    error
	}{
		"the next offset":    {one(6, 4), Run{End: 7, Epoch: 4}, nil},
		"a very large gap":   {one(1<<33, 4), Run{End: 1<<33 + 1, Epoch: 4, Compacted: true}, nil},
		"an emptied batch":   {batch.Empty(6, 8, 4), Run{End: 9, Epoch: 4, Compacted: true}, nil},
		"only the watermark": {nil, Run{End: 6, Epoch: 3}, nil},
		"a cut batch":        {one(9, 4)[:batch.HeaderSize], Run{End: 6, Epoch: 3}, nil},
		"a damaged batch":    {damaged, Run{End: 6, Epoch: 3}, vtop.ErrCorruptBatch},
		"a damaged offset":   {one(1<<41, 4), Run{End: 6, Epoch: 3}, vtop.ErrCorruptBatch},
		"an unknown format":  {newer, Run{End: 6, Epoch: 3}, vtop.ErrUnsupportedBatch},
	} {
		got, err := Convert(t.Context(), 5, &kmsg.FetchResponseTopicPartition{HighWatermark: 1 << 40,
			LastStableOffset: 1 << 40, RecordBatches: slices.Concat(one(5, 3), c.second)})
		if stored(t, got, 5); !errors.Is(err, c.err) || got.End != c.want.End || got.Epoch != c.want.Epoch ||
			got.Compacted != c.want.Compacted {
			t.Errorf("%s: got end %d, epoch %d, compacted %t and %v", name, got.End, got.Epoch, got.Compacted, err)
		}
	}
}

func FuzzConvert(f *testing.F) {
	seed, _ := randomResponse(rand.New(rand.NewPCG(1, 1)))
	f.Add(seed.RecordBatches[:600], uint8(2))
	f.Fuzz(func(t *testing.T, data []byte, from uint8) {
		data = slices.Clone(data)
		for b, err := range batch.All(data) {
			if err == nil {
				b.Reseal()
			}
		}
		run, _ := Convert(t.Context(), vtop.Offset(from), &kmsg.FetchResponseTopicPartition{RecordBatches: data,
			HighWatermark: 1 << 36, AbortedTransactions: seed.AbortedTransactions})
		stored(t, run, vtop.Offset(from))
	})
}
