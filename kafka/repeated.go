package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// A small request must not cause a large response or much work (I13). The guard limits the number of its elements, and
// the work budget covers elementCost for each. A handler whose answer to one element can be larger does two things:
// it answers a repeated element once, and it calls reserve.

// distinct removes the repetitions from a list, and keeps the order of the rest.
func distinct[T comparable](list []T) []T {
	seen := make(map[T]bool, len(list))
	return slices.DeleteFunc(list, func(item T) bool {
		repeated := seen[item]
		seen[item] = true
		return repeated
	})
}

// merged combines the elements that have the same name into the first of them.
func merged[T any](list []T, name func(*T) string, merge func(into, from *T)) []T {
	first, out := make(map[string]int, len(list)), list[:0]
	for i := range list {
		if at, repeated := first[name(&list[i])]; repeated {
			merge(&out[at], &list[i])
		} else {
			first[name(&list[i])], out = len(out), append(out, list[i])
		}
	}
	return out
}

// reserve waits until the work budget has n more bytes for the request, at most half of the budget. It gives up the
// bytes that the request has while it waits, so that two requests cannot block each other. It returns early if the
// connection closes.
func (c *call) reserve(n int) {
	if n <= firstChunk {
		return
	}
	work := &c.frame.work
	total := work.bytes + min(int64(n), c.server.work.spared)
	work.release()
	_ = work.acquire(c, total, unproven) // the response to a closed connection is dropped
	work.expose(c.frame.conn.evict)      // the client has chosen how long the request takes
}

// encodingCost is the memory for each byte of a response, because its buffer grows in steps.
const encodingCost = 4

// settingsCost is the memory for listing the settings of one resource. maxDescribed limits how many resources that do
// not exist in the metadata get such a list in one response. Kafka creates as many partitions in one request.
const (
	settingsCost = 16 << 10
	maxDescribed = 10_000
)

var errTooManyDescribed = refusef(kerr.PolicyViolation,
	"one request may name at most %d new topics, groups or brokers: send the others in another request", maxDescribed)
