package group

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"
	"google.golang.org/protobuf/proto"

	"github.com/vtop-log/vtop/cluster/group/grouppb"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
)

const (
	// minSharedList is the size from which a list of topics is stored once for all members, and listRefCost what each
	// member then needs instead.
	minSharedList, listRefCost = 256, 48
	// maxUnsharedBytes limits a group with every member's list counted, because the answers to Describe and to the
	// leader's Join have them all (I13).
	maxUnsharedBytes = 64 << 20
)

// groupSize adds up the members of a group.
type groupSize struct {
	// bytes counts each member completely. repeated is how much of that the replicated state saves if shares is set.
	bytes, repeated int
	shares          bool
	// uses counts how often each list of topics occurs.
	uses map[string]int
}

// memberSize is the size of a member, and the encoded lists of topics that are included in it.
type memberSize struct {
	bytes int
	lists [][]byte
}

func sharesLists(st *fsm.State) bool {
	return feature.Enabled(feature.SharedSubscriptions, st.Cluster().Level)
}

// addSize adds a member; n = -1 subtracts it.
func (s *groupSize) addSize(m memberSize, n int) {
	s.bytes += n * m.bytes
	for _, list := range m.lists {
		key := string(list)
		before := s.uses[key]
		if s.uses[key] += n; before+n == 0 {
			delete(s.uses, key)
		} else if before > 0 {
			s.repeated += n * (len(list) - listRefCost)
		}
	}
}

// storedBytes returns the size in the replicated state.
func (s *groupSize) storedBytes() int {
	if s.shares {
		return s.bytes - s.repeated
	}
	return s.bytes
}

// checkRoom returns ErrGroupFull if replacing the member old, which may be zero, makes the group grow beyond a limit.
func (s *groupSize) checkRoom(old, next memberSize, limit int) error {
	before := s.storedBytes()
	s.addSize(next, 1)
	s.addSize(old, -1)
	defer s.addSize(next, -1)
	defer s.addSize(old, 1)
	const advice = "use fewer members or topics, or a regular expression"
	switch stored := s.storedBytes(); {
	case s.bytes > maxUnsharedBytes && next.bytes > old.bytes:
		return fmt.Errorf("%w: its subscriptions would have %d bytes, at most %d are allowed: %s", ErrGroupFull, s.bytes,
			maxUnsharedBytes, advice)
	case stored <= max(limit, before):
		return nil
	case s.bytes-s.repeated <= limit:
		return fmt.Errorf(`%w: its members would need %d bytes, at most %d are allowed: after "vtopctl upgrade finalize", `+
			"equal subscriptions count once", ErrGroupFull, stored, limit)
	default:
		return fmt.Errorf("%w: its members would need %d bytes, at most %d are allowed: %s", ErrGroupFull, stored, limit,
			advice)
	}
}

// topicLists returns the lists of a member that are worth sharing, in the order in which they are stored. names is the
// encoded list of the consumer protocol.
func topicLists(names []byte, protocols []Protocol) (lists [][]byte) {
	if len(names) >= minSharedList {
		lists = append(lists, names)
	}
	for _, p := range protocols {
		if list, _ := classicTopics(p.Metadata, func([]byte) {}); len(list) >= minSharedList {
			lists = append(lists, list)
		}
	}
	return lists
}

// classicTopics calls each with the topics in a classic consumer's metadata, and returns their encoded list. All
// versions of the metadata begin with it. ok is false if the metadata has another format.
func classicTopics(metadata []byte, each func(topic []byte)) (list []byte, ok bool) {
	r := kbin.Reader{Src: metadata}
	r.Int16() // the version
	list = r.Src
	for n := r.ArrayLen(); n > 0 && r.Ok(); n-- {
		each(r.Span(int(r.Int16())))
	}
	if !r.Ok() {
		return nil, false
	}
	return list[:len(list)-len(r.Src)], true
}

// shareLists rewrites an item so that equal lists of topics are stored once.
func shareLists(st *fsm.State, item *fsm.GroupItem) {
	if !sharesLists(st) {
		return
	}
	st.ShareParts(item, func(subscription []byte) [][]byte {
		var names []byte
		if item.Header.Kind != fsm.GroupClassic {
			var s grouppb.Subscription
			_ = proto.Unmarshal(subscription, &s) // this process has just encoded it
			names, subscription = consumerEncode(&grouppb.Subscription{Names: s.Names}), s.ClassicProtocols
		}
		protocols, _ := decodeProtocols(subscription) // a member of the consumer protocol has none
		return topicLists(names, protocols)
	})
}
