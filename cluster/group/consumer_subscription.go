package group

import (
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"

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

func (s *consumerSubscription) cost() int { return len(s.key) + 4*len(s.names) + 16 }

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

// lookup resolves a subscription. Members with equal subscriptions share the result.
func (g *consumerGroup) lookup(s *consumerSubscription, state *fsm.State) []assignTopic {
	topics, known := g.resolved[s.key]
	if !known {
		topics = s.resolve(state)
		g.resolved[s.key] = topics
	}
	return topics
}

// refresh resolves all subscriptions again. It reports whether the topics of a member or their numbers of ranges
// have changed.
func (g *consumerGroup) refresh(state *fsm.State) bool {
	clear(g.resolved)
	changed := false
	for _, m := range g.members {
		topics := g.lookup(m.subscription, state)
		changed = changed || !slices.Equal(topics, m.topics)
		m.topics = topics
	}
	return changed
}
