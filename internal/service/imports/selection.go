package imports

import (
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/internal/base/input"
)

// Selection is the set of topic names that an import copies.
type Selection struct{ topics, exclude []pattern }

type pattern struct {
	text string
	*regexp.Regexp
}

// item is one entry of a list. No topic name has a comma or a blank, so only a repetition such as {1,3} needs one.
var item = regexp.MustCompile(`(?:\{\d+,\d*\}|[^,\s])+`)

// Select parses two lists of regular expressions, each of which must match a complete name.
func Select(topics, exclude string) (s Selection, err error) {
	if s.topics, err = parsePatterns("--topics", topics); err != nil {
		return s, err
	}
	if len(s.topics) == 0 {
		return s, errors.New("--topics is empty: give names or regular expressions, or '.*' for all topics")
	}
	s.exclude, err = parsePatterns("--exclude", exclude)
	return s, err
}

func parsePatterns(flag, list string) (out []pattern, _ error) {
	for _, text := range item.FindAllString(input.Clean(list), -1) {
		re, err := regexp.Compile(input.Clean(text))
		if err != nil {
			return nil, fmt.Errorf("%s %q: %w; want a regular expression, such as 'orders-.*'", flag, text, err)
		}
		re.Longest()
		out = append(out, pattern{text, re})
	}
	return out, nil
}

func (p pattern) matches(name string) bool { return name != "" && p.FindString(name) == name }

// internal are the topics that belong to their cluster. Other names with underscores are ordinary, such as _schemas.
var internal = []string{"__consumer_offsets", "__transaction_state", "__share_group_state", "__cluster_metadata",
	"__remote_log_metadata", audit.Topic}

// Has reports whether a topic is selected.
func (s Selection) Has(name string) bool {
	matches := func(p pattern) bool { return p.matches(name) }
	return slices.ContainsFunc(s.topics, matches) && !slices.ContainsFunc(s.exclude, matches) &&
		!slices.Contains(internal, name)
}

// Unused returns the patterns for topics that match none of the names.
func (s Selection) Unused(names []string) (texts []string) {
	for _, p := range s.topics {
		if !slices.ContainsFunc(names, p.matches) {
			texts = append(texts, p.text)
		}
	}
	return texts
}
