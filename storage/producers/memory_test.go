package producers

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/internal/base/repeat"
)

// maxHeap is the most bytes that a producer may cost in a range. docs/install.md sizes a node with it.
const maxHeap = 75

const newYear = 1_800_000_000_000

var weekLimits = Limits{Max: 10_000, Expiry: 7 * 24 * time.Hour}

// rewrite sets the fields of b that a table reads, which is much faster than building a batch.
func rewrite(b batch.Batch, p batch.Producer, base vtop.Offset, records int32, ms int64) batch.Batch {
	binary.BigEndian.PutUint64(b, uint64(base))
	binary.BigEndian.PutUint32(b[23:], uint32(records-1))
	binary.BigEndian.PutUint64(b[35:], uint64(ms))
	binary.BigEndian.PutUint64(b[43:], uint64(p.ID))
	binary.BigEndian.PutUint16(b[51:], uint16(p.Epoch))
	binary.BigEndian.PutUint32(b[53:], uint32(p.Sequence))
	return b
}

// jobs is a load of short-lived producers on one range.
type jobs struct {
	// count jobs write this many batches each. together of them take turns.
	count, batches, together int
	records                  int32
	transactional, randomIDs bool
	// expired jobs have run more than a week earlier.
	expired int
}

func (j jobs) run() *Table {
	table, end, ms := New(weekLimits), vtop.Offset(1<<36), int64(newYear)
	b, ids := producerBatch(0, 0, 0, 1), make([]int64, j.expired+j.count)
	b.SetTransactional(j.transactional)
	random := rand.New(rand.NewPCG(1, 2))
	for i := range ids {
		if ids[i] = 3_000_000 + 7*int64(i); j.randomIDs {
			ids[i] = random.Int64()
		}
	}
	for from := 0; from < len(ids); from += j.together {
		if from == j.expired {
			ms += 2 * weekLimits.Expiry.Milliseconds()
		}
		group := ids[from:min(from+j.together, len(ids))]
		for i := range j.batches * len(group) {
			p := batch.Producer{ID: group[i%len(group)], Sequence: int32(i/len(group)) * j.records}
			table.Add(rewrite(b, p, end, j.records, ms))
			end, ms = end+vtop.Offset(j.records), ms+700
		}
		for i := 0; j.transactional && i < len(group); i++ {
			m := marker(group[i], 1-int16(j.batches%2), 1, true) // an even number of batches ends with a new epoch
			m.Stamp(end, 1)
			table.Add(m)
			end++
		}
	}
	return table
}

func liveHeap() int64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// heapPerProducer returns the live heap of tables that build makes, divided by their producers.
func heapPerProducer(build func() *Table) float64 {
	tables, producers := make([]*Table, 0, 1000), 0
	before := liveHeap()
	for producers < 20_000 {
		table := build()
		tables, producers = append(tables, table), producers+table.Len()
	}
	after := liveHeap()
	runtime.KeepAlive(tables)
	runtime.KeepAlive(build)
	return float64(after-before) / float64(producers)
}

// A range remembers a producer for a week after its job has ended, so the entry must be small.
func TestTable_HeapPerProducer(t *testing.T) {
	for name, j := range map[string]jobs{
		"one batch":                 {count: 5000, batches: 1, together: 1, records: 1},
		"a full window":             {count: 5000, batches: 5, together: 8, records: 10},
		"large batches":             {count: 5000, batches: 9, together: 50, records: 1000},
		"all at the same time":      {count: 5000, batches: 7, together: 5000, records: 500},
		"one transactional batch":   {count: 5000, batches: 1, together: 8, records: 1, transactional: true},
		"large transactions":        {count: 5000, batches: 7, together: 5000, records: 500, transactional: true},
		"markers with a new epoch":  {count: 5000, batches: 6, together: 8, records: 10, transactional: true},
		"random ids":                {count: 5000, batches: 5, together: 50, records: 500, randomIDs: true},
		"few jobs":                  {count: 100, batches: 5, together: 8, records: 10},
		"few long jobs":             {count: 100, batches: 50, together: 8, records: 10},
		"more jobs than the limit":  {count: 45_000, batches: 5, together: 50, records: 500},
		"most jobs have expired":    {count: 1000, batches: 5, together: 50, records: 10, expired: 9000},
		"half of them have expired": {count: 4000, batches: 5, together: 50, records: 500, expired: 4000},
	} {
		t.Run(name, func(t *testing.T) {
			table := j.run()
			if want := min(j.count, weekLimits.Max); table.Len() != want {
				t.Fatalf("the table has %d producers, want %d", table.Len(), want)
			}
			state := table.Encode()
			written, loaded := heapPerProducer(j.run), heapPerProducer(func() *Table {
				table, err := Decode(weekLimits, state)
				if err != nil {
					t.Fatal(err)
				}
				return table
			})
			t.Logf("%.0f bytes, and %.0f after a restart", written, loaded)
			if max(written, loaded) > maxHeap {
				t.Errorf("want at most %d bytes for each producer", maxHeap)
			}
		})
	}
}

// turns lets producers write to tables in turn, with the calls that a leader makes.
type turns struct {
	tables    []*Table
	producers int64
	batch     batch.Batch
	// table, id and round name the next batch.
	table     int
	id, round int64
}

// newTurns returns turns in which each producer has a full window. Without a limit, each batch has a new producer.
func newTurns(ranges int, producers int64) *turns {
	w := &turns{producers: producers, batch: producerBatch(0, 0, 0, 1)}
	for range ranges {
		w.tables = append(w.tables, New(weekLimits))
	}
	for range int64(ranges) * max(producers*2*lastBatches, 10_000) {
		w.write()
	}
	return w
}

func (w *turns) write() {
	table, n := w.tables[w.table], w.round*w.producers+w.id
	b := rewrite(w.batch, batch.Producer{ID: w.id, Sequence: int32(w.round * 10 & (1<<31 - 1))}, vtop.Offset(n*10), 10,
		newYear+n/100)
	_, found := table.Twin(b, 0)
	if dup, _, err := table.CheckAfter(repeat.ByNumbers, b, 0); found || dup != nil || err != nil {
		panic(fmt.Sprintf("a new batch has a twin (%t), the duplicate %v or the error %v", found, dup, err))
	}
	table.Add(b)
	if w.table++; w.table == len(w.tables) {
		if w.table, w.id = 0, w.id+1; w.id == w.producers {
			w.id, w.round = 0, w.round+1
		}
	}
}

func TestTable_KnownProducersDoNotAllocate(t *testing.T) {
	for _, producers := range []int64{1, 3, 500} {
		if allocations := testing.AllocsPerRun(5000, newTurns(1, producers).write); allocations > 0 {
			t.Errorf("%d producers: %.0f allocations for each batch", producers, allocations)
		}
	}
}

// BenchmarkTable_Lead measures what a leader does with the table for one batch. With 0 producers, each is a new one.
func BenchmarkTable_Lead(b *testing.B) {
	for _, c := range [][2]int{{1, 1}, {1, 4}, {1, 100}, {1, 5000}, {1, 0}, {300, 4}, {300, 500}} {
		b.Run(fmt.Sprintf("ranges=%d/producers=%d", c[0], c[1]), func(b *testing.B) {
			w := newTurns(c[0], int64(c[1]))
			b.ReportAllocs()
			for b.Loop() {
				w.write()
			}
		})
	}
}

// BenchmarkTable_Codec measures a full table, as a roll encodes it and a start decodes it.
func BenchmarkTable_Codec(b *testing.B) {
	table := jobs{count: weekLimits.Max, batches: 5, together: 8, records: 10}.run()
	state := table.Encode()
	b.Run("encode", func(b *testing.B) {
		for b.Loop() {
			table.Encode()
		}
	})
	b.Run("decode", func(b *testing.B) {
		for b.Loop() {
			if _, err := Decode(weekLimits, state); err != nil {
				b.Fatal(err)
			}
		}
	})
}
