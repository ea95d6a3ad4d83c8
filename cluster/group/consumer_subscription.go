package group

import (
	"bytes"
	"fmt"
	"net/netip"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/cluster/group/grouppb"
	"github.com/vtop-log/vtop/fsm"
)

// Limits of one subscription (I13).
const (
	// consumerMaxNames limits the total size of the topic names, including separators.
	consumerMaxNames = 256 << 10
	// consumerMaxPattern limits the length of the regular expression in bytes. consumerMaxProgram limits the
	// number of instructions of the compiled expression, because repetitions can make it very large.
	consumerMaxPattern = 4 << 10
	consumerMaxProgram = 20_000
)

// consumerSubscription has the topics that a member subscribes to: by name, and by a regular expression (RE2)
// that must match the complete name. It is never modified.
type consumerSubscription struct {
	names   []string // sorted, without duplicates
	pattern string   // "" for none
	re      *regexp.Regexp
	// key is the same for equal subscriptions only.
	key string
	// list has the names as they are stored.
	list []byte
}

// newConsumerSubscription creates a subscription. It returns ErrInvalidRequest if there are too many names, and
// ErrInvalidRegex if the pattern is invalid or too large.
func newConsumerSubscription(names []string, pattern string) (*consumerSubscription, error) {
	s := &consumerSubscription{names: slices.Clone(names), pattern: pattern}
	slices.Sort(s.names)
	s.names = slices.Compact(s.names)
	s.key = strings.Join(s.names, "\x00") + "\x00\x00" + pattern
	if len(s.key)-len(pattern) > consumerMaxNames {
		return nil, fmt.Errorf("%w: subscription to %d topics takes %d bytes, at most %d: use a regular expression",
			ErrInvalidRequest, len(s.names), len(s.key), consumerMaxNames)
	}
	s.list = consumerEncode(&grouppb.Subscription{Names: s.storedNames()})
	if pattern == "" {
		return s, nil
	}
	if len(pattern) > consumerMaxPattern {
		return nil, fmt.Errorf("%w: %d bytes, at most %d", ErrInvalidRegex, len(pattern), consumerMaxPattern)
	}
	parsed, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return nil, fmt.Errorf("%w: %w: the syntax must be RE2", ErrInvalidRegex, err)
	}
	program, err := syntax.Compile(parsed.Simplify())
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalidRegex, err)
	}
	if len(program.Inst) > consumerMaxProgram {
		return nil, fmt.Errorf("%w: it compiles to %d instructions, at most %d: use fewer repetitions",
			ErrInvalidRegex, len(program.Inst), consumerMaxProgram)
	}
	if s.re, err = regexp.Compile(`\A(?:` + pattern + `)\z`); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalidRegex, err)
	}
	return s, nil
}

func (s *consumerSubscription) cost() int { return len(s.list) + len(s.pattern) + 16 }

func (s *consumerSubscription) storedNames() [][]byte {
	names := make([][]byte, len(s.names))
	for i, name := range s.names {
		names[i] = []byte(name)
	}
	return names
}

// intern returns the subscription of a member if it equals s, so that the two share their memory.
func (g *consumerGroup) intern(s *consumerSubscription) *consumerSubscription {
	if g.uses[string(s.list)] > 0 {
		for _, m := range g.members {
			if m.subscription.key == s.key {
				return m.subscription
			}
		}
	}
	return s
}

func (s *consumerSubscription) matches(topic string) bool {
	_, named := slices.BinarySearch(s.names, topic)
	return named || s.re != nil && s.re.MatchString(topic)
}

// resolve returns the existing topics that match the subscription, sorted by id.
func (s *consumerSubscription) resolve(state *fsm.State) []assignTopic {
	var out []assignTopic
	if s.re != nil {
		for t := range state.Topics() {
			if s.matches(t.Name) {
				out = append(out, assignTopic{t.ID, t.Ranges})
			}
		}
		if t := fsm.OffsetsTopic; s.matches(t.Name) { // as in Kafka
			out = append(out, assignTopic{t.ID, t.Ranges})
		}
	} else {
		for _, name := range s.names {
			if t, ok := state.ReadableTopicByName(name); ok {
				out = append(out, assignTopic{t.ID, t.Ranges})
			}
		}
	}
	slices.SortFunc(out, assignTopic.compare)
	return out
}

// Viewer is the identity of a member. While ACLs are enforced, the coordinator treats the topics that the member may
// not describe as missing. It does not check the topics that a ConsumerGroupHeartbeat names, because the Kafka
// server has already done that.
type Viewer struct {
	Principal string
	// Super is true for a super user, which may describe all topics.
	Super bool
}

// visibility reports whether a member may describe a topic.
type visibility func(topic string) bool

func seesAll(string) bool { return true }

// visibilityAt returns what the viewer may describe from a host, which has Kafka's form "/IP".
func (v Viewer) visibilityAt(host string, state *fsm.State) visibility {
	if v.Super || state.Access().Mode() != acl.Enforce {
		return seesAll
	}
	client := acl.Client{Principal: v.Principal}
	client.Host, _ = netip.ParseAddr(strings.TrimPrefix(host, "/")) // without an address, the ACLs for all hosts apply
	return func(topic string) bool { return state.Access().ACLs().Allows(client, acl.Describe, acl.Topic, topic) }
}

// resolution identifies a result of lookup. Unless the topics are filtered, only subscription is set.
type resolution struct {
	subscription      string
	filtered, classic bool
	viewer            Viewer
	host              string
}

// isFiltered reports whether the member's subscription can include topics that the Kafka API has not authorized.
func (m *consumerMember) isFiltered() bool { return m.subscription.re != nil || m.classic != nil }

// lookup resolves a member's subscription. Members with equal subscriptions and permissions share the result.
func (g *consumerGroup) lookup(m *consumerMember, state *fsm.State) []assignTopic {
	s, key := m.subscription, resolution{subscription: m.subscription.key}
	topics, known := g.resolved[key]
	if !known {
		topics = s.resolve(state)
		g.resolved[key] = topics
	}
	if !m.isFiltered() || state.Access().Mode() != acl.Enforce {
		return topics
	}
	key.filtered, key.classic, key.viewer, key.host = true, m.classic != nil, m.viewer, m.clientHost
	visible, known := g.resolved[key]
	if !known {
		visible = m.visible(topics, state)
		g.resolved[key] = visible
	}
	return visible
}

// visible omits the topics that are hidden from the member.
func (m *consumerMember) visible(topics []assignTopic, state *fsm.State) []assignTopic {
	sees := m.viewer.visibilityAt(m.clientHost, state)
	return slices.DeleteFunc(slices.Clone(topics), func(t assignTopic) bool {
		topic, ok := state.ReadableTopic(t.id)
		if !ok {
			return true
		}
		_, named := slices.BinarySearch(m.subscription.names, topic.Name)
		authorized := named && m.classic == nil
		return !authorized && !sees(topic.Name)
	})
}

// refresh resolves all subscriptions again. It reports whether the topics of a member or their numbers of ranges
// have changed.
func (g *consumerGroup) refresh(state *fsm.State) bool {
	clear(g.resolved)
	g.access = state.Access()
	changed := false
	for _, m := range g.members {
		topics := g.lookup(m, state)
		changed = changed || !slices.Equal(topics, m.topics)
		m.topics = topics
	}
	return changed
}

// followACLs resolves the subscriptions again if the ACLs have changed. Call it before you assign ranges to a member.
func (g *consumerGroup) followACLs(state *fsm.State) {
	if g.access != state.Access() && g.refresh(state) {
		g.outdated = true
	}
}

// hasTopicOf reports whether a range belongs to one of the member's topics.
func (m *consumerMember) hasTopicOf(r vtop.Range) bool {
	_, found := slices.BinarySearchFunc(m.topics, r.Topic, func(t assignTopic, id vtop.TopicID) int {
		return bytes.Compare(t.id[:], id[:])
	})
	return found
}
