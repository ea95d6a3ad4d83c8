// Package aborted finds the batches of aborted transactions in the response to a read_committed fetch.
package aborted

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/batch"
)

type transaction = kmsg.FetchResponseTopicPartitionAbortedTransaction

// Filter follows the batches of one range in one response.
type Filter struct {
	// ahead has the transactions that have not begun yet, in order, and inside the producers of those that have.
	ahead  []transaction
	inside map[int64]bool
}

// NewFilter sorts the response's list in place.
func NewFilter(list []transaction) *Filter {
	slices.SortFunc(list, func(a, b transaction) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
	return &Filter{ahead: list, inside: map[int64]bool{}}
}

// Covers reports whether a batch has aborted records. It must be called for each batch, in order.
func (f *Filter) Covers(b batch.Batch) bool {
	for ; len(f.ahead) > 0 && f.ahead[0].FirstOffset <= int64(b.LastOffset()); f.ahead = f.ahead[1:] {
		f.inside[f.ahead[0].ProducerID] = true
	}
	if b.IsControl() && f.inside[b.ProducerID()] && aborts(b) {
		delete(f.inside, b.ProducerID())
	}
	return b.IsTransactional() && f.inside[b.ProducerID()]
}

// aborts decodes the record of a control batch, because Kafka's cleaner changes its layout, or removes it.
func aborts(control batch.Batch) (found bool) {
	const maxBytes, abortType = 1 << 16, "\x00\x00" // the key has a version and a type, of two bytes each
	_ = control.Records(maxBytes, func(r batch.Record) error {
		found = len(r.Key) >= 4 && string(r.Key[2:4]) == abortType
		return nil
	})
	return found
}
