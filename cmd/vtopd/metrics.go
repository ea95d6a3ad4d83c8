package main

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// registerFsyncLatency registers the histogram of fsync latency, and returns the function that adds a sample to it.
func registerFsyncLatency(reg prometheus.Registerer) func(time.Duration) {
	h := prometheus.NewHistogram(prometheus.HistogramOpts{
		Name:    "vtop_fsync_seconds",
		Help:    "Duration of each sync of records on this node, in a segment file or in the write journal.",
		Buckets: []float64{.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10},
	})
	reg.MustRegister(h)
	return func(took time.Duration) { h.Observe(took.Seconds()) }
}
