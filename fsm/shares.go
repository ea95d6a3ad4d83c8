package fsm

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/share"
)

// ShareProgress says which records of one range a share group has finished. Package share has its rules. It never
// expires, and stays with a hidden topic: without it, the group would begin at the end.
type ShareProgress struct {
	Group string     `cbor:"1,keyasint,omitempty"`
	Range vtop.Range `cbor:"2,keyasint,omitempty"`
	// Epoch is the Raft index at which the progress was created, or last moved back. It fences the leader's updates.
	Epoch          uint64 `cbor:"3,keyasint,omitempty"`
	share.Progress `cbor:"4,keyasint,omitempty"`
	// Provisional is set until the range's leader has stored its own first start. It is the time at which the group began
	// in another range of the topic, in Unix milliseconds. Nodes cause such starts only below level 16: see BeginShares.
	Provisional int64 `cbor:"5,keyasint,omitempty"`
	// GivenUp lists the records that were given up without a dead letter, until they are deleted or the group is reset.
	GivenUp share.Losses `cbor:"6,keyasint,omitempty" since:"given-up-records"`
}

// Position returns the start offset in the form of a committed one.
func (p *ShareProgress) Position() *GroupOffset {
	return &GroupOffset{Range: p.Range, Offset: p.Start, Share: true}
}

// SubscribedTopics iterates over the names to which the members of a share group subscribe, in any order and with
// repeats.
func (s *State) SubscribedTopics(group string) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		var lists [][]byte
		if g, ok := s.Group(group); ok {
			lists = slices.AppendSeq(lists, maps.Values(g.Parts))
		}
		for m := range s.groups.storedMembers(group) {
			lists = append(lists, m.Subscription)
		}
		for _, list := range lists {
			for name := range share.Topics(list) {
				if !yield(name) {
					return
				}
			}
		}
	}
}

// runCost is the memory of one run or loss in bytes.
const runCost = 32

func (p *ShareProgress) bytes() int64 { return offsetCost + runCost*int64(len(p.Runs)+len(p.GivenUp)) }

// shareTable is the part of a State for the progress of share groups. Its results are shared: do not write to them.
type shareTable struct {
	byRange tree[*ShareProgress]
	// byGroup has only the keys, so that an update need not touch it.
	byGroup tree[shareKey]
	awaited tree[*awaitedTopic]
	bytes   int64
}

type shareKey struct {
	group string
	r     vtop.Range
}

const recordShareProgress = 28

var shareDomain = domain{
	create: func(s *State) {
		s.shares = shareTable{byRange: newTree(func(a, b *ShareProgress) bool {
			return cmp.Or(a.Range.Compare(b.Range), cmp.Compare(a.Group, b.Group)) < 0
		}), byGroup: newTree(func(a, b shareKey) bool { return cmp.Or(cmp.Compare(a.group, b.group), a.r.Compare(b.r)) < 0 })}
		s.shares.awaited = newTree((*awaitedTopic).before)
	},
	fork: func(from, to *State) {
		to.shares = shareTable{from.shares.byRange.Copy(), from.shares.byGroup.Copy(), from.shares.awaited.Copy(),
			from.shares.bytes}
	},
	check: checkShares,
	records: []recordKind{newRecordKind(recordShareProgress,
		func(s *State) iter.Seq[*ShareProgress] { return all(s.shares.byRange) },
		func(s *State, p *ShareProgress) error {
			if s.shares.put(p) {
				return fmt.Errorf("duplicate progress of group %q for range %s", p.Group, p.Range)
			}
			return nil
		}), awaitedRecords},
}

// Shares returns the progress of all share groups.
func (s *State) Shares() *shareTable { return &s.shares }

// Get finds the progress of a group for a range.
func (t *shareTable) Get(group string, r vtop.Range) (*ShareProgress, bool) {
	return t.byRange.Get(&ShareProgress{Group: group, Range: r})
}

// All iterates over the progress of all groups, by range and group.
func (t *shareTable) All() iter.Seq[*ShareProgress] { return all(t.byRange) }

// On iterates over the progress of all groups for a range, by group.
func (t *shareTable) On(r vtop.Range) iter.Seq[*ShareProgress] {
	return func(yield func(*ShareProgress) bool) {
		t.byRange.Ascend(&ShareProgress{Range: r}, func(p *ShareProgress) bool { return p.Range == r && yield(p) })
	}
}

// OnTopic iterates over the progress of all groups for a topic, by index and group.
func (t *shareTable) OnTopic(id vtop.TopicID) iter.Seq[*ShareProgress] {
	return func(yield func(*ShareProgress) bool) {
		first := &ShareProgress{Range: vtop.Range{Topic: id}}
		t.byRange.Ascend(first, func(p *ShareProgress) bool { return p.Range.Topic == id && yield(p) })
	}
}

// Of iterates over the progress of a group, by topic id and index. That includes hidden topics.
func (t *shareTable) Of(group string) iter.Seq[*ShareProgress] {
	return func(yield func(*ShareProgress) bool) {
		t.byGroup.Ascend(shareKey{group: group}, func(k shareKey) bool {
			p, _ := t.Get(k.group, k.r)
			return k.group == group && yield(p)
		})
	}
}

// Has reports whether a group has any progress, or awaits a topic.
func (t *shareTable) Has(group string) bool {
	for range t.awaitedBy(group) {
		return true
	}
	for range t.Of(group) {
		return true
	}
	return false
}

// hasTopic reports whether a group has progress for a range of a topic.
func (t *shareTable) hasTopic(group string, id vtop.TopicID) (found bool) {
	t.byGroup.Ascend(shareKey{group, vtop.Range{Topic: id}}, func(k shareKey) bool {
		found = k.group == group && k.r.Topic == id
		return false
	})
	return found
}

func (t *shareTable) put(p *ShareProgress) (replaced bool) {
	old, replaced := t.byRange.Set(p)
	if t.bytes += p.bytes(); replaced {
		t.bytes -= old.bytes()
	} else {
		t.byGroup.Set(shareKey{p.Group, p.Range})
	}
	return replaced
}

func (t *shareTable) drop(all iter.Seq[*ShareProgress]) {
	for _, p := range slices.Collect(all) {
		t.byRange.Delete(p)
		t.byGroup.Delete(shareKey{p.Group, p.Range})
		t.bytes -= p.bytes()
	}
}

func checkShares(s *State) error {
	bytes, err := checkAwaited(s)
	if err != nil {
		return err
	}
	for p := range all(s.shares.byRange) {
		_, hasGroup := s.Group(p.Group)
		_, hasRange := s.Range(p.Range)
		_, indexed := s.shares.byGroup.Get(shareKey{p.Group, p.Range})
		if !hasGroup || !hasRange || !indexed || p.Epoch == 0 {
			return fmt.Errorf("progress of group %q for range %s in epoch %d: group exists: %t, range exists: %t, indexed: %t",
				p.Group, p.Range, p.Epoch, hasGroup, hasRange, indexed)
		}
		if err := cmp.Or(p.Check(), p.GivenUp.Check(share.MaxLosses)); err != nil {
			return fmt.Errorf("progress of group %q for range %s: %w", p.Group, p.Range, err)
		}
		bytes += p.bytes()
	}
	if bytes != s.shares.bytes || s.shares.byGroup.Len() != s.shares.byRange.Len() {
		return fmt.Errorf("I13: the progress for %d ranges takes %d bytes, but the index has %d and the counter is %d",
			s.shares.byRange.Len(), bytes, s.shares.byGroup.Len(), s.shares.bytes)
	}
	return nil
}
