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
	// orderedKeys is how many keys a keyOrder remembers while no key can be in two ranges. They take about 100 MB.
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
	// forgot says that last lacks a key.
	forgot bool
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

// errOrder is among the causes of each refusal. The same input can't be continued after it.
var errOrder = fmt.Errorf("%w: the order of a key would be lost", ErrInput)

const keepOrder = "use vtopctl topic copy, or write the complete export to an empty topic with --keep-ranges"

// lateKey is the error for a record that is not newer than one of its key from another range.
type lateKey struct {
	key         []byte
	index, from int32
	// tied says that the two have the same time, or that one has none.
	tied bool
}

func (l *lateKey) Error() string {
	switch key := byteform.Show(l.key); {
	case l.index == AnyRange:
		return fmt.Sprintf(`%v: key %s has a newer timestamp in an earlier line: keep the fields "topic", "range" and `+
			`"offset" of an export, or remove "timestamp" if the lines are in the right order`, errOrder, key)
	case l.tied:
		return fmt.Sprintf("%v: key %s was read from the ranges %d and %d, and the timestamps don't say which record is "+
			"newer: %s", errOrder, key, l.from, l.index, keepOrder)
	default:
		return fmt.Sprintf("%v: key %s has this record in range %d, and a newer one in range %d that comes earlier in the "+
			"input: %s", errOrder, key, l.index, l.from, keepOrder)
	}
}

func (l *lateKey) Unwrap() error { return errOrder }

// add takes the next record, which has a key. It has the range from which it was read, or AnyRange.
func (o *keyOrder) add(r *Record) error {
	index := r.Partition
	o.hashings = slices.DeleteFunc(o.hashings, func(h hashing) bool { return h.client.Range(r.Key, h.ranges) != index })
	var id keyID
	for i, seed := range o.seeds {
		id[i] = maphash.Bytes(seed, r.Key) + 2*maphash.String(seed, r.Topic)
	}
	now := keyPlace{max(0, r.Timestamp.UnixMilli()), index}
	switch before, known := o.last[id]; {
	case known && index == AnyRange && now.time < before.time:
		return &lateKey{key: r.Key, index: index}
	case known && index != AnyRange && before.index != index && (now.time <= before.time || before.time == 0):
		return &lateKey{r.Key, index, before.index, now.time == before.time || min(now.time, before.time) == 0}
	case known, len(o.last) < o.limit, len(o.hashings) == 0 && !o.forgot:
		o.last[id] = now
	case len(o.hashings) > 0:
		o.forgot = true
	default:
		return fmt.Errorf("%w: after more than %d keys, the ranges of the keys change, so one may be in several: %s",
			errOrder, o.limit, keepOrder)
	}
	return nil
}
