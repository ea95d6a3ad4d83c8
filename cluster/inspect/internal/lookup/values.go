package lookup

import (
	"iter"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Convert applies f to each item. The result is never nil, so that JSON has an empty list instead of null.
func Convert[From, To any](items []From, f func(From) To) []To {
	out := make([]To, len(items))
	for i, item := range items {
		out[i] = f(item)
	}
	return out
}

func NodeNames(nodes []vtop.NodeName) []string {
	return Convert(nodes, func(n vtop.NodeName) string { return string(n) })
}

// TimeOf converts Unix milliseconds. 0 means that there is no time.
func TimeOf(ms int64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms).UTC()
}

func Count[T any](all iter.Seq[T]) (n int) {
	for range all {
		n++
	}
	return n
}

func SameNodes(a, b []vtop.NodeName) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// SumKnown returns adminapi.Unknown if a part is unknown (I12).
func SumKnown(a, b int64) int64 {
	if a == adminapi.Unknown || b == adminapi.Unknown {
		return adminapi.Unknown
	}
	return a + b
}

func Truth(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
