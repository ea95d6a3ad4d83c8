package records

import (
	"fmt"
	"hash/maphash"
	"slices"

	"github.com/vtop-log/vtop/cmd/internal/byteform"
	"github.com/vtop-log/vtop/cmd/internal/partitioner"
)

// A topic can have a key in several ranges, as after ranges were added. Its export has no order across ranges, but
// Produce sends all records of the key to one range. This file keeps an older record from following a newer one there.

const (
	// orderedKeys is how many keys a keyOrder remembers, in up to about 100 MB.
	orderedKeys = 1_000_000
	// mostSourceRanges is the largest topic whose hashing a keyOrder recognizes.
	mostSourceRanges = 1000
)

// keyOrder follows the keys of an export.
type keyOrder struct {
	limit int
	last  map[keyID]keyPlace
	seeds [2]maphash.Seed
	// hashings have put every key so far where it is. While one is left, no key is in two ranges.
	hashings []hashing
}

// keyID is long enough for no two keys to share one.
type keyID [2]uint64

type keyPlace struct {
	time  int64
	index int32
}

type hashing struct {
	client partitioner.Name
	ranges int
}

func newKeyOrder(limit int) *keyOrder {
	o := &keyOrder{limit: limit, last: map[keyID]keyPlace{}}
	o.seeds[0], o.seeds[1] = maphash.MakeSeed(), maphash.MakeSeed()
	for _, client := range partitioner.All {
		for ranges := 1; ranges <= mostSourceRanges; ranges++ {
			o.hashings = append(o.hashings, hashing{client, ranges})
		}
	}
	return o
}

// lateKey is the error for a record that is not newer than one of its key from another range.
type lateKey struct {
	key         []byte
	index, from int32
	// tied says that the two have the same time, or that one has none.
	tied bool
}

func (l *lateKey) Error() string {
	const keep = "add --keep-ranges, or use vtopctl topic copy"
	if l.tied {
		return fmt.Sprintf("key %s was read from the ranges %d and %d, and the timestamps don't say which record is "+
			"newer: %s", byteform.Show(l.key), l.from, l.index, keep)
	}
	return fmt.Sprintf("key %s has this record in range %d, and a newer one in range %d that comes earlier in the input: "+
		"sort the input with jq -cs 'sort_by(.timestamp // .ts)[]', %s", byteform.Show(l.key), l.index, l.from, keep)
}

func (l *lateKey) Unwrap() error { return ErrInput }

// add takes the next record, which has a key and the range from which it was read.
func (o *keyOrder) add(r *Record) error {
	o.hashings = slices.DeleteFunc(o.hashings, func(h hashing) bool {
		return h.client.Range(r.Key, h.ranges) != r.Partition
	})
	var id keyID
	for i, seed := range o.seeds {
		id[i] = maphash.Bytes(seed, r.Key) + 2*maphash.String(seed, r.Topic)
	}
	now := keyPlace{max(0, r.Timestamp.UnixMilli()), r.Partition}
	switch before, known := o.last[id]; {
	case known && before.index != now.index && (now.time <= before.time || before.time == 0):
		return &lateKey{r.Key, now.index, before.index, now.time == before.time || min(now.time, before.time) == 0}
	case known || len(o.last) < o.limit:
		o.last[id] = now
	case len(o.hashings) == 0:
		return fmt.Errorf("%w: the input has more than %d keys, and some may be in several ranges, so their order can't "+
			"be checked: add --keep-ranges, or use vtopctl topic copy", ErrInput, o.limit)
	}
	return nil
}
