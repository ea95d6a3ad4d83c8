package storage

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/vfs"
)

// BenchmarkGather compares busy logs with and without shared syncs. Each log has one producer that writes 1 KiB and
// waits for the sync. The two modes alternate within a run, because the speed of a shared disk varies. It reports the
// median and 99th percentile latency, and the total flushes per second.
func BenchmarkGather(b *testing.B) {
	for _, busy := range []int{1, 16, 32, 64, 128, 256} {
		b.Run(fmt.Sprintf("logs=%d", busy), func(b *testing.B) {
			sides := []*gatherSide{newGatherSide(b, "on", busy, 0), newGatherSide(b, "off", busy, -1)}
			for _, side := range sides {
				side.run(b, 100) // warm up: create the files and zero ahead
				side.waits, side.took = nil, 0
			}
			for b.Loop() {
				for _, side := range sides {
					side.run(b, 100)
				}
			}
			for _, side := range sides {
				slices.Sort(side.waits)
				ms := func(at int) float64 { return float64(side.waits[at].Microseconds()) / 1000 }
				b.ReportMetric(ms(len(side.waits)/2), side.name+"-p50-ms")
				b.ReportMetric(ms(len(side.waits)*99/100), side.name+"-p99-ms")
				b.ReportMetric(float64(len(side.waits))/side.took.Seconds(), side.name+"-flushes/s")
			}
			b.ReportMetric(0, "ns/op")
		})
	}
}

type gatherSide struct {
	name  string
	logs  []*Log
	waits []time.Duration
	took  time.Duration
}

func newGatherSide(b *testing.B, name string, logs, gather int) *gatherSide {
	b.Helper()
	s, err := Open(vfs.OS(), filepath.Join(b.TempDir(), "data"),
		Options{Fence: &testFence{}, Reserve: 1, GatherSyncs: gather})
	ok(b, err)
	b.Cleanup(func() { _ = s.Close() })
	side := &gatherSide{name: name}
	for i := range logs {
		l, err := s.Create(testRange(i), vtop.ReplicaID(i+1), 0)
		ok(b, err)
		side.logs = append(side.logs, l)
	}
	return side
}

// run flushes every log n times.
func (g *gatherSide) run(b *testing.B, n int) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	data, began := sized(1<<10), time.Now()
	for _, l := range g.logs {
		wg.Go(func() {
			waits := make([]time.Duration, 0, n)
			own := stamped(data, 0, 1)
			for range n {
				began := time.Now()
				if _, _, err := l.AppendLead(1, own); err != nil {
					b.Error(err)
				}
				if err := l.Flush(context.Background()); err != nil {
					b.Error(err)
				}
				waits = append(waits, time.Since(began))
			}
			mu.Lock()
			defer mu.Unlock()
			g.waits = append(g.waits, waits...)
		})
	}
	wg.Wait()
	g.took += time.Since(began)
}
