package kafka

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ProduceLatency returns the histogram of the duration of Produce requests.
func (s serverInside) ProduceLatency() prometheus.Collector {
	return s.metrics.byAPI[kmsg.Produce].latency.(prometheus.Histogram)
}
