package loadhistory

import (
	"fmt"

	"github.com/prometheus/client_golang/prometheus"
)

// buckets has a count for each bound of a histogram, and one for the larger values.
type buckets [17]uint32

// Histogram reads a histogram of the node's metrics. Only one History may use it.
type Histogram struct {
	// metric has only that histogram, because gathering all metrics of a node costs more with each range.
	metric *prometheus.Registry
	bounds []float64
	// last has the counts at the last reading. They may wrap around, which leaves their differences correct.
	last buckets
}

// NewHistogram fails unless the collector is one histogram whose buckets fit into a sample.
func NewHistogram(c prometheus.Collector) (*Histogram, error) {
	h := &Histogram{metric: prometheus.NewRegistry()}
	if err := h.metric.Register(c); err != nil {
		return nil, err
	}
	all, err := h.metric.Gather()
	if err != nil || len(all) != 1 || len(all[0].Metric) != 1 {
		return nil, fmt.Errorf("got %d metrics and the error %v: want one histogram", len(all), err)
	}
	for _, b := range all[0].Metric[0].GetHistogram().GetBucket() {
		h.bounds = append(h.bounds, b.GetUpperBound())
	}
	if len(h.bounds) >= len(h.last) {
		return nil, fmt.Errorf("%s has %d bounds: want fewer than %d", all[0].GetName(), len(h.bounds), len(h.last))
	}
	return h, nil
}

// increase returns the counts since the last call.
func (h *Histogram) increase() (out buckets) {
	all, _ := h.metric.Gather() // NewHistogram has shown that it works
	histogram := all[0].Metric[0].GetHistogram()
	var now buckets
	var below uint64
	for i, b := range histogram.GetBucket() {
		now[i], below = uint32(b.GetCumulativeCount()-below), b.GetCumulativeCount()
	}
	now[len(h.bounds)] = uint32(histogram.GetSampleCount() - below)
	for i := range out {
		out[i] = now[i] - h.last[i]
	}
	h.last = now
	return out
}
