package fsm

import (
	"maps"
	"slices"
	"unicode/utf8"

	"github.com/vtop-log/vtop"
)

// shape records the first error in the form of a command. The checks also run in apply, so they must be the same in
// every build: a stricter check needs a new feature level.
type shape struct{ bad *Refusal }

func (s *shape) err() error {
	if s.bad == nil {
		return nil
	}
	return s.bad
}

func (s *shape) must(ok bool, format string, args ...any) {
	if !ok && s.bad == nil {
		s.bad = refusef(CodeInvalid, format, args...)
	}
}

func (s *shape) atMost(what string, n, limit int) {
	if n > limit && s.bad == nil {
		s.bad = refusef(CodeLimit, "%s: %d, at most %d", what, n, limit)
	}
}

// utf8 requires valid UTF-8 of at most limit bytes. Other nodes and the admin API receive these strings in protobuf
// messages and JSON, which allow nothing else.
func (s *shape) utf8(field, v string, limit int) {
	if len(v) > limit {
		s.atMost("length of "+field, len(v), limit)
	} else if !utf8.ValidString(v) {
		s.must(false, "%s %q is not valid UTF-8", field, v)
	}
}

// name requires 1 to MaxName bytes.
func (s *shape) name(field, v string) {
	s.must(v != "", "%s is empty", field)
	s.utf8(field, v, MaxName)
}

func (s *shape) text(field, v string) { s.utf8(field, v, MaxText) }

func (s *shape) node(v vtop.NodeName) { s.name("node name", string(v)) }

func (s *shape) uuid(field string, u vtop.UUID) { s.must(!u.IsZero(), "%s is zero", field) }

func (s *shape) rangeID(r vtop.Range) {
	s.uuid("topic id", r.Topic)
	s.must(r.Index >= 0, "range index %d is negative", r.Index)
}

func (s *shape) epoch(e vtop.Epoch) { s.must(e > vtop.NoEpoch, "epoch %d: must be 1 or more", e) }

func (s *shape) offset(field string, o vtop.Offset) {
	s.must(o >= 0, "%s %d is negative", field, o)
}

// items requires 1 to MaxItems items.
func (s *shape) items(n int) {
	s.must(n > 0, "the command has no items")
	s.atMost("items", n, MaxItems)
}

func (s *shape) addresses(a Addresses) {
	for _, v := range []string{a.Kafka, a.Peer, a.Gossip, a.Admin} {
		s.utf8("an address", v, MaxName)
	}
}

func (s *shape) identity(id Identity) {
	s.uuid("storage id", id.Storage)
	s.name("raft id", id.RaftID)
	s.must(id.Incarnation > 0, "incarnation is 0")
	s.uuid("boot nonce", id.BootNonce)
	s.must(id.MaxLevel > 0, "max level is 0")
	s.addresses(id.Addresses)
	s.utf8("rack", id.Rack, MaxName)
	s.text("version", id.Version)
}

func (s *shape) config(config map[string]string) {
	s.atMost("configuration keys", len(config), MaxConfigKeys)
	for _, k := range slices.Sorted(maps.Keys(config)) { // sorted, so that every node reports the same key
		s.name("configuration key", k)
		s.utf8("configuration value "+k, config[k], MaxValue)
	}
}

func (s *shape) configChange(set map[string]string, deleted []string) {
	s.config(set)
	s.atMost("keys to delete", len(deleted), MaxConfigKeys)
	for _, k := range deleted {
		s.name("configuration key", k)
	}
}

func (s *shape) topicName(name string) {
	s.must(name != "" && name != "." && name != "..", "invalid topic name %q", name)
	s.atMost("length of topic name", len(name), 249)
	for _, c := range []byte(name) {
		ok := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '.' || c == '_' || c == '-'
		s.must(ok, "invalid topic name %q: only letters, digits, '.', '_' and '-' are allowed", name)
	}
}

func (s *shape) placement(ranges [][]vtop.NodeName) {
	s.must(len(ranges) > 0, "the command has no ranges")
	s.atMost("ranges of one topic", len(ranges), MaxRangesPerTopic)
	for i, nodes := range ranges {
		s.must(len(nodes) > 0, "range %d of the command has no replicas", i)
		s.atMost("replicas of one range", len(nodes), MaxReplicas)
		for j, n := range nodes {
			s.node(n)
			s.must(!slices.Contains(nodes[:j], n), "range %d of the command names node %q twice", i, n)
		}
	}
}
