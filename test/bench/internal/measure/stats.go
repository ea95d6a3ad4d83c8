// Package measure has what all benchmarks need: statistics, the counters of the machine, and profiles.
package measure

import (
	"slices"
	"time"
)

// Median returns the middle value, or the mean of the two in the middle.
func Median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// Quantiles sorts the times, and returns two of their percentiles.
func Quantiles(times []time.Duration) (p50, p99 time.Duration) {
	slices.Sort(times)
	return times[len(times)/2], times[len(times)*99/100]
}

// TimeEach repeats a call for a while, at least once, and returns the duration of each.
func TimeEach(total time.Duration, call func()) (times []time.Duration) {
	for end := time.Now().Add(total); len(times) == 0 || time.Now().Before(end); {
		started := time.Now()
		call()
		times = append(times, time.Since(started))
	}
	return times
}
