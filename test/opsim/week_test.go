package opsim

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/test/internal/backupcheck"
)

// The large cluster has three nodes and 10,000 ranges in 100 topics. One node leads shareRanges ranges of each topic.
const (
	largeNodes, largeRanges, shareRanges = 3, 10_000, 33
	defaultInterval                      = 5 * time.Minute
	pointsADay                           = int(day / defaultInterval)
	// valueBytes is what each range gets between two points. The limits on sizes shrink to match the rate.
	valueBytes = 6000
)

// TestWeek measures the backups of the large cluster with the default settings, for VTOP_WEEK_DAYS days of virtual
// time. It runs one share of the cluster: a complete node with its ranges of one topic. It is no benchmark function,
// because those cannot have virtual time.
func TestWeek(t *testing.T) {
	days := envInt("VTOP_WEEK_DAYS", 0)
	if days == 0 {
		t.Skip("it takes minutes: run make bench-backups")
	}
	for _, rate := range []int{100, 2000} {
		t.Run(fmt.Sprint(rate, "_B_a_second"), func(t *testing.T) {
			t.Parallel()
			dir, err := os.MkdirTemp(fastDir(), "week-")
			if err != nil {
				t.Fatal(err)
			}
			defer os.RemoveAll(dir)
			synctest.Test(t, func(t *testing.T) { startShare(t, dir, rate).run(days) })
		})
	}
}

// share is one node's part of one topic.
type share struct {
	*testing.T
	node  *node
	store *meter
	topic vtop.TopicID
	// shrink is the number of bytes for which one byte of a record stands. written counts those of the batches.
	shrink, written int
}

func startShare(t *testing.T, dir string, rate int) *share {
	s := &share{T: t, shrink: rate * int(defaultInterval.Seconds()) / valueBytes,
		store: &meter{bucket: &bucket{objects: map[string][]byte{}}, nodes: largeNodes,
			shares: float64(largeRanges) / shareRanges}}
	var err error
	s.node, err = startNode(dir, archive.Settings{Store: s.store, URL: "/store", Interval: defaultInterval, Keep: keep,
		Shrink: s.shrink}, hclog.NewNullLogger())
	s.must(err)
	t.Cleanup(func() { s.must(s.node.stop()) })
	s.topic, err = s.node.CreateTopic(t.Context(), "orders", shareRanges, 1,
		map[string]string{"segment.bytes": strconv.Itoa(1 << 30 / s.shrink)})
	s.must(err)
	time.Sleep(defaultInterval / 2)
	return s
}

func (s *share) must(err error) {
	if s.Helper(); err != nil {
		s.Fatal(err)
	}
}

// write appends a batch of an idempotent producer to each range.
func (s *share) write(sequence int) {
	var written sync.WaitGroup
	for i := range int32(shareRanges) {
		value := make([]byte, valueBytes-batch.HeaderSize)
		copy(value, strconv.Itoa(rand.Int()))
		b := batch.Build(batch.Spec{Producer: &batch.Producer{ID: 1, Sequence: int32(sequence)},
			Records: []batch.Record{{Timestamp: time.Now().UnixMilli(), Value: value}}})
		s.written += len(b)
		written.Add(1)
		s.node.Engine().Append(s.Context(), vtop.Range{Topic: s.topic, Index: i}, vtop.AnyEpoch, b, -1,
			func(res vtop.AppendResult) {
				defer written.Done()
				if res.Err != nil {
					s.Error(res.Err)
				}
			})
	}
	written.Wait()
}

func (s *share) run(days int) {
	for d := range days {
		var sum costs
		for i := range pointsADay {
			s.store.rest()
			s.write(d*pointsADay + i)
			time.Sleep(defaultInterval)
			c := s.store.rest()
			sum = costs{sum.requests + c.requests, sum.sweepRequests + c.sweepRequests, sum.pages + c.pages,
				sum.downloaded + c.downloaded, sum.uploaded + c.uploaded}
		}
		s.describe(d+1, sum)
	}
	s.checkLastPoint(days * pointsADay)
}

func (s *share) lastPoint() *archive.Point {
	st := s.node.State()
	p, err := archive.ReadPoint(s.Context(), s.store.bucket, archive.KeyOf(st.Cluster().ID, st.Backups().Last))
	s.must(err)
	return p
}

// describe logs the figures of a day. Headers and points don't shrink, so they count too much in the ratios.
func (s *share) describe(day int, c costs) {
	content, p := s.store.content(), s.lastPoint()
	stored, listed := 0, 0
	for _, object := range content {
		stored += len(object)
	}
	for range p.Objects() {
		listed++
	}
	s.Logf("day %d: %.0f requests (%.0f for each point without its sweep, %.0f pages of lists), %.1f GB downloaded. "+
		"Records are uploaded %.2f times, and stored %.2f times. A range has %d objects in the store, and %d in the last "+
		"point, which has %.1f MB", day, c.requests+c.sweepRequests,
		c.requests/float64(pointsADay), c.pages, c.downloaded/1e9, c.uploaded/s.store.shares/float64(s.written/day),
		float64(stored)/float64(s.written), len(content)/shareRanges, listed/shareRanges,
		s.store.shares*float64(len(content[p.Key().String()]))/1e6)
}

// checkLastPoint verifies all points, and counts the records of the last one.
func (s *share) checkLastPoint(want int) {
	p := s.lastPoint()
	keys, err := archive.ListPoints(s.Context(), s.store.bucket, p.Cluster)
	s.must(err)
	v, err := archive.Verify(s.Context(), s.store.bucket, keys, true, func(_, _ int64) {})
	if s.must(err); len(v.Broken) > 0 {
		s.Errorf("the store has %+v", v.Problems)
	}
	counts := map[int]int{}
	for id, r := range p.Ranges() {
		log, err := backupcheck.Read(s.Context(), s.store.bucket, p, id, r)
		s.must(err)
		records := 0
		s.must(log.Committed(func(batch.Record) { records++ }))
		counts[records]++
	}
	if counts[want] != shareRanges {
		s.Errorf("the ranges of the last point have %v records, want %d", slices.Sorted(maps.Keys(counts)), want)
	}
}
