// Package loadhistory keeps the last hour of a node's load in memory, so that a console that starts after an incident
// can still show it.
//
// It only reads what the node counts anyway, so it adds no work to a request. Its size is fixed.
package loadhistory

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop/internal/base/traffic"
	"github.com/vtop-log/vtop/internal/service/nodeapi"
	"github.com/vtop-log/vtop/wait"
)

const (
	// step is the time that one sample covers.
	step = traffic.Window
	// length is the number of samples.
	length = int64(time.Hour / step)
	// maxDelay is how long after its end a step can be measured. The counters forget one of its seconds each second.
	maxDelay = 2 * time.Second
)

// Sources are the counters of a node.
type Sources struct {
	Traffic *traffic.Table
	// Members returns the number of nodes in the cluster, or 0 while this node is not one of them.
	Members func() int
	// Produces and Syncs have the durations of Produce requests and of syncs.
	Produces, Syncs *Histogram
}

// History is safe for concurrent use.
type History struct {
	node    string
	sources Sources
	// origin is the end of step 0. Later times come from the monotonic clock, so setting the clock moves no sample.
	origin time.Time

	mu sync.Mutex
	// newest is the last step that was recorded. Step n is at ring[n%length].
	newest int64
	ring   [length]sample
}

// sample was not measured if members is 0.
type sample struct {
	members           int
	produced, fetched float64
	produces, syncs   buckets
}

// New returns an empty history. Its steps end at round times, so that they coincide on nodes whose clocks agree.
func New(node string, sources Sources) *History {
	return &History{node: node, sources: sources, origin: time.Now().Add(wait.UntilTick(step) - step)}
}

// Run records samples until ctx ends.
func (h *History) Run(ctx context.Context) {
	for wait.Sleep(ctx, step-time.Since(h.origin)%step) == nil {
		h.measure(time.Now())
	}
}

// measure records the last step that has ended. After a pause of the process, it records the step as not measured.
func (h *History) measure(now time.Time) {
	var s sample
	if now.Sub(h.origin)%step <= maxDelay {
		rates := h.sources.Traffic.TotalRates(now)
		s = sample{h.sources.Members(), rates.ProducedBytes, rates.FetchedBytes,
			h.sources.Produces.increase(), h.sources.Syncs.increase()}
	}
	h.record(int64(now.Sub(h.origin)/step), s)
}

// record leaves the steps empty that a paused process has missed. It also leaves out step 1, which began before the
// history: an earlier process may have had load in it.
func (h *History) record(n int64, s sample) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for missed := max(h.newest+1, n-length); missed < n; missed++ {
		h.ring[missed%length] = sample{}
	}
	if h.newest = n; n > 1 {
		h.ring[n%length] = s
	}
}

// Read returns a copy of the samples.
func (h *History) Read() *nodeapi.LocalLoad {
	h.mu.Lock()
	defer h.mu.Unlock()
	out := &nodeapi.LocalLoad{Node: h.node, StepMS: step.Milliseconds(),
		AgeMS:         (time.Since(h.origin) - time.Duration(h.newest)*step).Milliseconds(),
		ProduceBounds: h.sources.Produces.bounds, SyncBounds: h.sources.Syncs.bounds}
	for n := max(1, h.newest-length+1); n <= h.newest; n++ {
		out.Samples = append(out.Samples, h.ring[n%length].export())
	}
	return out
}

func (s *sample) export() *nodeapi.LoadSample {
	if s.members == 0 {
		return nil
	}
	return &nodeapi.LoadSample{Members: s.members, ProducedBytes: s.produced, FetchedBytes: s.fetched,
		Produces: s.produces.trimmed(), Syncs: s.syncs.trimmed()}
}

func (b *buckets) trimmed() []uint32 {
	n := len(b)
	for n > 0 && b[n-1] == 0 {
		n--
	}
	return slices.Clone(b[:n])
}
