package console

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const (
	producedSeries = "vtop_topic_produced_bytes_total"
	fetchedSeries  = "vtop_topic_fetched_bytes_total"
	latencySeries  = `vtop_kafka_request_seconds_bucket{api="Produce",le="`

	// keepLoad is the length of the charts. Readings that are more than maxGap apart leave a gap.
	keepLoad = 10 * time.Minute
	maxGap   = 30 * time.Second
)

// counters has the series of one node's metrics that the charts need. It is nil if a live node did not respond.
type counters map[string]float64

func parseCounters(text string) counters {
	out := counters{}
	for row := range strings.Lines(text) {
		i := strings.LastIndexByte(row, ' ')
		if i < 0 || !strings.HasPrefix(row, producedSeries) && !strings.HasPrefix(row, fetchedSeries) &&
			!strings.HasPrefix(row, latencySeries) {
			continue
		}
		if v, err := strconv.ParseFloat(strings.TrimSpace(row[i:]), 64); err == nil && v >= 0 && v <= math.MaxInt64 {
			out[strings.Clone(row[:i])] = v
		}
	}
	return out
}

// countsBytes is false for a node with --metrics-max-topics 0.
func (c counters) countsBytes() bool {
	for name := range c {
		if strings.HasPrefix(name, producedSeries) {
			return true
		}
	}
	return false
}

// sample is the load between two readings, in bytes per second and milliseconds. A negative value is unknown.
type sample struct {
	at                time.Time
	in, out, p50, p99 float64
}

// load keeps the recent load of the cluster. It is measured only while an overview is open.
type load struct {
	mu      sync.Mutex
	reading bool
	status  *adminapi.Status // of the last reading
	last    map[string]counters
	samples []sample
}

// begin reports whether a reading is due. If so, the caller must call add. Each status has at most one, so open pages
// share the readings as they share the status.
func (l *load) begin(now *adminapi.Status) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.reading || l.status == now {
		return false
	}
	l.reading, l.status = true, now
	return true
}

func (l *load) add(at time.Time, nodes map[string]counters) {
	l.mu.Lock()
	defer l.mu.Unlock()
	next := sample{at, -1, -1, -1, -1}
	if n := len(l.samples); n > 0 && at.Sub(l.samples[n-1].at) <= maxGap {
		next = between(l.last, nodes, l.samples[n-1].at, at)
	}
	l.samples = slices.DeleteFunc(append(l.samples, next), func(s sample) bool { return at.Sub(s.at) > keepLoad })
	l.reading, l.last = false, nodes
}

// between compares the nodes that are in both readings. A counter that has fallen belongs to a new process.
func between(before, now map[string]counters, from, to time.Time) sample {
	s, buckets, compared, complete := sample{at: to}, map[float64]float64{}, false, true
	for node, series := range now {
		was, wasAlive := before[node]
		if !wasAlive {
			continue
		}
		if compared, complete = true, complete && was.countsBytes() && series.countsBytes(); was == nil {
			continue
		}
		for name, v := range series {
			if v >= was[name] {
				v -= was[name]
			}
			if bound, ok := strings.CutPrefix(name, latencySeries); ok {
				seconds, _ := strconv.ParseFloat(strings.TrimSuffix(bound, `"}`), 64)
				buckets[seconds*1000] += v
			} else if strings.HasPrefix(name, producedSeries) {
				s.in += v / to.Sub(from).Seconds()
			} else {
				s.out += v / to.Sub(from).Seconds()
			}
		}
	}
	if !compared || !complete {
		s.in, s.out = -1, -1
	}
	s.p50, s.p99 = quantile(buckets, 0.5), quantile(buckets, 0.99)
	return s
}

// quantile interpolates in cumulative buckets, as Prometheus does. It returns -1 if they are empty.
func quantile(buckets map[float64]float64, q float64) float64 {
	rank := q * buckets[math.Inf(1)]
	if rank == 0 {
		return -1
	}
	var lower, below float64
	for _, bound := range slices.Sorted(maps.Keys(buckets)) {
		if math.IsInf(bound, 1) {
			break
		} else if n := buckets[bound]; n >= rank {
			return lower + (bound-lower)*(rank-below)/(n-below)
		}
		lower, below = bound, buckets[bound]
	}
	return lower
}

func (l *load) charts() []chart {
	l.mu.Lock()
	defer l.mu.Unlock()
	var times []time.Time
	var in, out, p50, p99 []float64
	for _, s := range l.samples {
		times, in, out = append(times, s.at), append(in, s.in), append(out, s.out)
		p50, p99 = append(p50, s.p50), append(p99, s.p99)
	}
	return []chart{
		newChart("Throughput", times, 1024, display.BytesPerSecond, series{"in", in}, series{"out", out}),
		newChart("Latency of writes", times, 2, millis, series{"p50", p50}, series{"p99", p99}),
	}
}
