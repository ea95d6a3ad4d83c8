package inspect

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

var descForecast = desc("consumer_group_unread_expiry_seconds",
	"Time until retention is expected to delete records that the group has not read, in the ranges that this node leads.",
	"group", "topic")

// ForecastMetrics returns a collector of the forecasts that the status warns about, at most maxSeries of them.
func (a *Admin) ForecastMetrics(maxSeries int) prometheus.Collector {
	return forecastCollector{a, maxSeries}
}

type forecastCollector struct {
	admin     *Admin
	maxSeries int
}

// Describe implements prometheus.Collector.
func (forecastCollector) Describe(ch chan<- *prometheus.Desc) { ch <- descForecast }

// Collect implements prometheus.Collector.
func (c forecastCollector) Collect(ch chan<- prometheus.Metric) {
	found := c.admin.forecasts(time.Second)
	for _, f := range found[:min(len(found), c.maxSeries)] {
		ch <- prometheus.MustNewConstMetric(descForecast, prometheus.GaugeValue, float64(f.LeftMS)/1000, groupLabel(f.Group),
			f.Topic)
	}
}
