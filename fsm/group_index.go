package fsm

import (
	"iter"
	"math/bits"

	"github.com/vtop-log/vtop"
)

// offsetIndex finds the groups that have an offset in a range. It does not have the offsets themselves: those of one
// commit would be spread over the whole tree, and each commit would copy much of it.
type offsetIndex struct{ blocks tree[offsetBlock] }

// offsetBlock says in which of 64 neighbouring ranges a group has offsets. Bit 0 is the first range.
type offsetBlock struct {
	first  vtop.Range
	group  string
	ranges uint64
}

const blockRanges = 64

// blockOf returns a block with only the given range.
func blockOf(group string, r vtop.Range) offsetBlock {
	at := r.Index & (blockRanges - 1)
	return offsetBlock{first: vtop.Range{Topic: r.Topic, Index: r.Index - at}, group: group, ranges: 1 << at}
}

func newOffsetIndex() offsetIndex {
	return offsetIndex{newTree(func(a, b offsetBlock) bool {
		if a.first != b.first {
			return a.first.Compare(b.first) < 0
		}
		return a.group < b.group
	})}
}

func (x offsetIndex) fork() offsetIndex { return offsetIndex{x.blocks.Copy()} }

func (x offsetIndex) has(group string, r vtop.Range) bool {
	key := blockOf(group, r)
	b, _ := x.blocks.Get(key)
	return b.ranges&key.ranges != 0
}

func (x offsetIndex) add(group string, r vtop.Range) {
	b := blockOf(group, r)
	old, _ := x.blocks.Get(b)
	b.ranges |= old.ranges
	x.blocks.Set(b)
}

func (x offsetIndex) remove(group string, r vtop.Range) {
	key := blockOf(group, r)
	b, _ := x.blocks.Get(key)
	if b.ranges &^= key.ranges; b.ranges == 0 {
		x.blocks.Delete(key)
	} else {
		x.blocks.Set(b)
	}
}

func (x offsetIndex) count() (offsets int) {
	for b := range all(x.blocks) {
		offsets += bits.OnesCount64(b.ranges)
	}
	return offsets
}

// on iterates over the groups of a range, in order.
func (x offsetIndex) on(r vtop.Range) iter.Seq[string] {
	return func(yield func(string) bool) {
		key := blockOf("", r)
		x.blocks.Ascend(key, func(b offsetBlock) bool {
			return b.first == key.first && (b.ranges&key.ranges == 0 || yield(b.group))
		})
	}
}

// of iterates over the ranges of a topic and their groups, in order.
func (x offsetIndex) of(topic vtop.TopicID) iter.Seq2[vtop.Range, string] {
	return func(yield func(vtop.Range, string) bool) {
		for r := range x.rangesOf(topic) {
			for group := range x.on(r) {
				if !yield(r, group) {
					return
				}
			}
		}
	}
}

// rangesOf iterates over the ranges of a topic in which some group has an offset, in order.
func (x offsetIndex) rangesOf(topic vtop.TopicID) iter.Seq[vtop.Range] {
	return func(yield func(vtop.Range) bool) {
		for from := (vtop.Range{Topic: topic}); ; from.Index += blockRanges {
			var used uint64
			x.blocks.Ascend(offsetBlock{first: from}, func(b offsetBlock) bool {
				if b.first.Topic != topic || used != 0 && b.first != from {
					return false
				}
				from, used = b.first, used|b.ranges
				return used != 1<<blockRanges-1
			})
			if used == 0 {
				return
			}
			for ; used != 0; used &= used - 1 {
				if !yield(vtop.Range{Topic: topic, Index: from.Index + int32(bits.TrailingZeros64(used))}) {
					return
				}
			}
		}
	}
}
