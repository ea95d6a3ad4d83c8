package records

import "hash/maphash"

// splitKeys finds a key that an export has in two ranges, as after ranges were added. An export has no order across
// ranges, so an older record of that key can follow a newer one. The table has a fixed size, and may miss a rare key.
type splitKeys struct {
	slots []keySlot
}

type keySlot struct {
	hash  uint64
	index int32
}

// add reports whether the record's key was seen in another range. The first key keeps a slot, because the records of
// the other range may come much later.
func (k *splitKeys) add(r *Record) bool {
	const slots = 1 << 14
	if k.slots == nil {
		k.slots = make([]keySlot, slots)
	}
	hash := maphash.Bytes(digestSeed, r.Key)
	slot := &k.slots[hash%slots]
	if slot.hash == 0 {
		*slot = keySlot{hash, r.Partition}
	}
	return slot.hash == hash && slot.index != r.Partition
}
