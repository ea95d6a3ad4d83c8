package opsim

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

// view is what consumers get from a topic: its records at both isolation levels, and the groups' offsets.
type view struct {
	uncommitted, committed []delivery
	offsets                map[string]vtop.Offset
}

// delivery is a record that a consumer gets.
type delivery struct {
	offset vtop.Offset
	value  string
}

func deliveryOf(r batch.Record) delivery { return delivery{r.Offset, string(r.Value)} }

// String implements fmt.Stringer.
func (d delivery) String() string { return fmt.Sprintf("%d:%s", d.offset, d.value) }

// deliver appends the records of a batch from an offset on.
func deliver(to []delivery, b batch.Batch, from vtop.Offset) ([]delivery, error) {
	err := b.Records(1<<20, func(r batch.Record) error {
		if r.Offset >= from && !b.IsControl() {
			to = append(to, deliveryOf(r))
		}
		return nil
	})
	return to, err
}

// compare returns an error unless two views are equal.
func (v view) compare(want view) error {
	if !maps.Equal(v.offsets, want.offsets) {
		return fmt.Errorf("the groups' offsets are %v, want %v", v.offsets, want.offsets)
	}
	return cmp.Or(compareRecords("read_uncommitted", v.uncommitted, want.uncommitted),
		compareRecords("read_committed", v.committed, want.committed))
}

func compareRecords(level string, got, want []delivery) error {
	if slices.Equal(got, want) {
		return nil
	}
	return fmt.Errorf("%s gets %d records, want %d: it misses %v, and must not get %v", level, len(got), len(want),
		without(want, got), without(got, want))
}

func without(all, some []delivery) []delivery {
	return slices.DeleteFunc(slices.Clone(all), func(d delivery) bool { return slices.Contains(some, d) })
}
