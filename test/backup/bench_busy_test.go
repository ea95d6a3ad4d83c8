//go:build cluster

package backup

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
)

// distantStore counts its requests, and delays each.
type distantStore struct {
	objstore.Store
	delay, requests *atomic.Int64
}

func (s distantStore) travel() {
	s.requests.Add(1)
	time.Sleep(time.Duration(s.delay.Load()))
}

func (s distantStore) Put(ctx context.Context, key string, size int64, open func() io.Reader) error {
	s.travel()
	return s.Store.Put(ctx, key, size, open)
}

func (s distantStore) Get(ctx context.Context, key string, offset, limit int64) (io.ReadCloser, error) {
	s.travel()
	return s.Store.Get(ctx, key, offset, limit)
}

func (s distantStore) List(ctx context.Context, folder string, found func(objstore.Entry)) error {
	s.travel()
	return s.Store.List(ctx, folder, found)
}

// BenchmarkBusyRanges measures a scheduled point of 10,000 busy ranges in 100 topics, at 100 ms a request. One node
// leads all of them. The points have as many slices as TestWeek in test/opsim finds on the first and the seventh day, but
// the slices are tiny.
func BenchmarkBusyRanges(b *testing.B) {
	const topics, each, shrink, mergeAfter = 100, 100, 2048, 32
	plain := openStore(b, b.TempDir(), 0)
	s := distantStore{plain, new(atomic.Int64), new(atomic.Int64)}
	n := startNodeWith(b, archive.Settings{Store: s, Interval: 24 * time.Hour, Keep: 24 * time.Hour, Shrink: shrink})
	var ranges []vtop.Range
	for i := range topics {
		ranges = append(ranges, n.createRanges(fmt.Sprint("topic", i), each)...)
	}
	write := func(padding int) {
		parallel.For(len(ranges), 1000, func(i int) { n.write(ranges[i], fmt.Sprint(i, strings.Repeat(" ", padding))) })
	}
	takePoints := func(count, padding int) {
		for range count {
			if write(padding); padding > 0 {
				write(0) // a pack takes a single batch of any size
			}
			n.routinePoint()
		}
	}
	measure := func(day string) {
		takePoints(mergeAfter, 0) // the merges begin
		write(0)
		settle()
		s.delay.Store(int64(100 * time.Millisecond))
		s.requests.Store(0)
		b.ReportMetric(seconds(n.routinePoint), day+"-s")
		b.ReportMetric(float64(s.requests.Load()), day+"-requests")
		s.delay.Store(0)
		write(0)
		settle()
		b.ReportMetric(liveHeap()/1e6, day+"-idle-MB")
		b.ReportMetric(peakHeap(n.routinePoint)/1e6, day+"-peak-MB")
		p := plain.lastPoint()
		b.ReportMetric(float64(p.Weight()/len(ranges)-1), day+"-slices/range")
		b.ReportMetric(float64(len(must(archive.Marshal(p))))/1e6, day+"-point-MB")
		b.ReportMetric(float64(len(plain.bytes(p.Key().String())))/1e6, day+"-compressed-MB")
	}
	measure("day1")
	takePoints(32, (4<<20)/shrink) // too large for packs, so these stand for the merged slices of a week
	measure("day7")
}
