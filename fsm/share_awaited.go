package fsm

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"github.com/vtop-log/vtop/internal/base/feature"
)

// A share group awaits the names of its deleted topics. Without members it subscribes to nothing, and would begin at
// the end of a topic that is created again.

// maxAwaitedTopics limits the names of one group (I13). Beyond it, those of the earliest deletions are dropped.
const maxAwaitedTopics = 1000

const recordAwaitedTopic = 29

// awaitedTopic says that a group begins at offset 0 in the next topic that is created with a name.
type awaitedTopic struct {
	Group string `cbor:"1,keyasint,omitempty" since:"awaited-topics"`
	// Index is the Raft index of the deletion.
	Index uint64 `cbor:"2,keyasint,omitempty" since:"awaited-topics"`
	Name  string `cbor:"3,keyasint,omitempty" since:"awaited-topics"`
}

func (a *awaitedTopic) before(b *awaitedTopic) bool {
	return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Index, b.Index), cmp.Compare(a.Name, b.Name)) < 0
}

func (a *awaitedTopic) bytes() int64 { return offsetCost + int64(len(a.Group)+len(a.Name)) }

var awaitedRecords = newRecordKind(recordAwaitedTopic,
	func(s *State) iter.Seq[*awaitedTopic] { return all(s.shares.awaited) },
	func(s *State, a *awaitedTopic) error {
		if s.shares.await(a) {
			return fmt.Errorf("duplicate deleted topic %q of group %q", a.Name, a.Group)
		}
		return nil
	})

// Awaited returns the names that a group awaits, in the order of their deletion.
func (t *shareTable) Awaited(group string) (names []string) {
	for a := range t.awaitedBy(group) {
		names = append(names, a.Name)
	}
	return names
}

func (t *shareTable) awaitedBy(group string) iter.Seq[*awaitedTopic] {
	return func(yield func(*awaitedTopic) bool) {
		t.awaited.Ascend(&awaitedTopic{Group: group}, func(a *awaitedTopic) bool { return a.Group == group && yield(a) })
	}
}

// awaiting returns the entries for a name, by group.
func (t *shareTable) awaiting(name string) (found []*awaitedTopic) {
	for a := range all(t.awaited) {
		if a.Name == name {
			found = append(found, a)
		}
	}
	return found
}

func (t *shareTable) await(a *awaitedTopic) (twice bool) {
	if _, twice = t.awaited.Set(a); !twice {
		t.bytes += a.bytes()
	}
	return twice
}

func (t *shareTable) endAwaiting(entries []*awaitedTopic) {
	for _, a := range entries {
		t.awaited.Delete(a)
		t.bytes -= a.bytes()
	}
}

// awaitTopic runs before a topic that clients can see is deleted. The limit on the memory of groups does not refuse it.
func awaitTopic(d *draft, topic *Topic) {
	if !feature.Enabled(feature.AwaitedTopics, d.s.cluster.Level) {
		return
	}
	t, seen := &d.s.shares, map[string]struct{}{}
	t.endAwaiting(t.awaiting(topic.Name)) // they are left if a restore or an import has brought the topic
	for p := range t.OnTopic(topic.ID) {
		if addNew(seen, p.Group) {
			t.await(&awaitedTopic{Group: p.Group, Index: d.index, Name: topic.Name})
			names := slices.Collect(t.awaitedBy(p.Group))
			t.endAwaiting(names[:max(len(names)-maxAwaitedTopics, 0)])
		}
	}
}

// checkAwaited returns the memory of the entries.
func checkAwaited(s *State) (bytes int64, _ error) {
	for a := range all(s.shares.awaited) {
		if _, hasGroup := s.Group(a.Group); !hasGroup || a.Name == "" {
			return 0, fmt.Errorf("group %q awaits the topic %q: group exists: %t", a.Group, a.Name, hasGroup)
		}
		bytes += a.bytes()
	}
	return bytes, nil
}
