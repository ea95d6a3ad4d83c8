package loadhistory

import (
	"context"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/vtop-log/vtop/internal/base/traffic"
)

func newSources(t *testing.T, members func() int) (Sources, prometheus.Histogram) {
	var both [2]*Histogram
	var metric prometheus.Histogram
	for i := range both {
		var err error
		metric = prometheus.NewHistogram(prometheus.HistogramOpts{Name: "seconds", Buckets: []float64{1, 2}})
		if both[i], err = NewHistogram(metric); err != nil {
			t.Fatal(err)
		}
	}
	return Sources{Traffic: new(traffic.Table), Members: members, Produces: both[0], Syncs: both[1]}, metric
}

func TestHistory_KeepsTheLastHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var members atomic.Int32
		sources, syncs := newSources(t, func() int { return int(members.Load()) })
		time.Sleep(3 * time.Second)
		h := New("n1", sources)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go h.Run(ctx)
		members.Store(3)
		time.Sleep(2 * step)
		syncs.Observe(0.5)
		syncs.Observe(7)
		time.Sleep(2 * step)
		members.Store(0)
		time.Sleep(step)
		got := h.Read()
		if s := got.Samples; len(s) != 5 || s[0] != nil || s[1].Members != 3 || s[4] != nil || got.AgeMS != 3000 ||
			!slices.Equal(s[2].Syncs, []uint32{1, 0, 1}) || len(s[3].Syncs) > 0 {
			t.Fatalf("got %+v, want 5 steps: a partial one, the syncs in the third, and none outside the cluster", got)
		}
		members.Store(3)
		time.Sleep(time.Hour - 3*step)
		if s := h.Read().Samples; len(s) != 360 || len(s[0].Syncs) != 3 {
			t.Errorf("got %d samples, the first is %+v; want 360, from the one with the syncs", len(s), s[0])
		}
	})
}

func TestHistory_APauseLeavesAGapAndNoOldSamples(t *testing.T) {
	sources, _ := newSources(t, nil)
	h := New("n1", sources)
	for n := range length + 10 {
		h.record(n, sample{members: 3})
	}
	h.record(length+13, sample{members: 3})
	if s := h.Read().Samples[length-5:]; s[0] == nil || s[1] != nil || s[2] != nil || s[3] != nil || s[4] == nil {
		t.Errorf("got %v, want three missing samples between two others", s)
	}
}

// The traffic of the step's first seconds is forgotten by then, so the sample would be too low.
func TestHistory_AStepThatEndedDuringAPauseIsMissing(t *testing.T) {
	sources, _ := newSources(t, func() int { return 3 })
	h := New("n1", sources)
	h.measure(h.origin.Add(2*step + 100*time.Millisecond))
	h.measure(h.origin.Add(3*step + 8*time.Second))
	h.measure(h.origin.Add(4 * step))
	if s := h.Read().Samples; len(s) != 4 || s[1] == nil || s[2] != nil || s[3] == nil {
		t.Errorf("got %v, want one missing sample between two others", s)
	}
}

// docs/console.md states this size. A sample has no pointer, so nothing else grows.
func TestHistory_NeedsAtMost64KiB(t *testing.T) {
	if size := reflect.TypeFor[History]().Size(); size > 64<<10 {
		t.Errorf("a history has %d bytes", size)
	}
	sources, syncs := newSources(t, nil)
	h := New("n1", sources)
	syncs.Observe(1)
	s := sample{members: 3, syncs: sources.Syncs.increase()}
	if n := testing.AllocsPerRun(int(2*length), func() { h.record(h.newest+1, s) }); n > 0 {
		t.Errorf("recording a sample allocates %v times", n)
	}
}

func TestNewHistogram_RefusesTooManyBuckets(t *testing.T) {
	opts := prometheus.HistogramOpts{Name: "seconds", Buckets: prometheus.LinearBuckets(1, 1, len(buckets{}))}
	if _, err := NewHistogram(prometheus.NewHistogram(opts)); err == nil {
		t.Error("got no error")
	}
}
