package records

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/vtop-log/vtop/cmd/internal/byteform"
	"github.com/vtop-log/vtop/cmd/internal/partitioner"
)

// In a compacted topic, a record replaces a key's value only in its own range. This file keeps a record from going to
// another range unnoticed, or to a key that only looks the same.

// Misplaced is the error for a record that would leave the value of its key in another range.
type Misplaced struct {
	Topic string
	Key   []byte
	// Ranges have the key, and To is where the record would go.
	Ranges []int32
	To     int32
	// Partitioner chooses the first of Ranges. It is empty if none does.
	Partitioner partitioner.Name
	// Presumed says that the key was not found, but most other keys are where Partitioner puts them.
	Presumed bool
}

// Error names the flags of vtopctl.
func (m *Misplaced) Error() string {
	where := "has its value in"
	if m.Presumed {
		where = "probably belongs in"
	}
	return fmt.Sprintf("key %s %s %s, but this record would go to %s/%d, where it replaces nothing: %s; --partitioner "+
		"java writes it there anyway", byteform.Show(m.Key), where, m.rangeNames(), m.Topic, m.To, m.remedy())
}

func (m *Misplaced) rangeNames() string {
	const most = 5
	var names []string
	for _, index := range m.Ranges[:min(len(m.Ranges), most)] {
		names = append(names, fmt.Sprintf("%s/%d", m.Topic, index))
	}
	if len(m.Ranges) > most {
		names = append(names, "others")
	}
	return strings.Join(names, " and ")
}

func (m *Misplaced) remedy() string {
	if m.Partitioner == "" {
		return fmt.Sprintf("use --range %d", m.Ranges[0])
	}
	return fmt.Sprintf("use --range %d, or --partitioner %s, which chooses that range", m.Ranges[0], m.Partitioner)
}

// elsewhere returns the ranges other than to in which a key has a value, or nil.
func (c *census) elsewhere(key []byte, to int32) *Misplaced {
	var ranges []int32
	for _, p := range c.placesOf(key) {
		if p.Range != to && p.Value != nil {
			ranges = append(ranges, p.Range)
		}
	}
	if ranges == nil {
		return nil
	}
	slices.Sort(ranges)
	m := &Misplaced{Topic: c.topic, Key: key, Ranges: ranges, To: to}
	for _, p := range append([]partitioner.Name{c.usual()}, partitioner.All...) {
		if m.Partitioner == "" && p.Range(key, c.ranges) == ranges[0] {
			m.Partitioner = p
		}
	}
	return m
}

// judge decides on a record that goes to the range that Java's client chooses, because no other was asked for. If added
// ranges explain why its key is elsewhere, it only warns: the topic's own producers now use that range too.
func (c *census) judge(key []byte, to int32) (warning string, refusal *Misplaced) {
	usual, m := c.usual(), c.elsewhere(key, to)
	if m != nil && usual == partitioner.Java && c.explainedByGrowth(m) {
		return m.leftBehind() + ", probably because ranges were added", nil
	} else if m != nil {
		return "", m
	}
	const convincing = 5
	theirs, known := usual.Range(key, c.ranges), c.cut == nil && (!c.full || c.isAsked(key))
	switch {
	case theirs == to || c.sampled < convincing || len(c.placesOf(key)) > 0:
	case !known:
		return "", &Misplaced{Topic: c.topic, Key: key, Ranges: []int32{theirs}, To: to, Partitioner: usual, Presumed: true}
	default:
		return fmt.Sprintf("the new key %s goes to %s/%d, but the topic's other keys are where --partitioner %s puts them, "+
			"which chooses %[2]s/%[5]d", byteform.Show(key), c.topic, to, usual, theirs), nil
	}
	return "", nil
}

func (m *Misplaced) leftBehind() string {
	return fmt.Sprintf("key %s goes to %s/%d, and keeps its value in %s, which only a record with --range %d replaces",
		byteform.Show(m.Key), m.Topic, m.To, m.rangeNames(), m.Ranges[0])
}

// explainedByGrowth reports whether Java's client chooses each of the ranges in some smaller topic.
func (c *census) explainedByGrowth(m *Misplaced) bool {
	left := slices.Clone(m.Ranges)
	for ranges := 1; ranges < c.ranges && len(left) > 0; ranges++ {
		chosen := partitioner.Java.Range(m.Key, ranges)
		left = slices.DeleteFunc(left, func(index int32) bool { return index == chosen })
	}
	return len(left) == 0
}

// gap says what the census has not checked, or returns "".
func (c *census) gap() string {
	const skip = "--partitioner or --range skips this check"
	switch {
	case c.cut != nil:
		return fmt.Sprintf("can't check all of %s for the key in another range: %v; %s", c.topic, c.cut, skip)
	case c.full && c.asked[0] == nil:
		return fmt.Sprintf("%s has more than %d keys outside of the range that Java's client chooses, and only those "+
			"are checked; %s", c.topic, censusKeys, skip)
	}
	return ""
}

// TypedKey is a key with its second meaning, if it has one. The topic decides between them: the text is meant, unless
// the topic lacks it and has the other.
type TypedKey struct {
	Bytes []byte
	Other byteform.Reading
}

// resolve returns the key that is meant, and a note for whoever has typed it.
func (c *census) resolve(k TypedKey) (key []byte, note string) {
	switch other := k.Other; {
	case other.Bytes == nil || len(c.placesOf(k.Bytes)) > 0:
	case len(c.placesOf(other.Bytes)) > 0:
		return other.Bytes, fmt.Sprintf("the key is read as %s, which %s has; --key-%s says so without a search",
			byteform.Show(other.Bytes), c.topic, other.Form)
	case other.Likely:
		return k.Bytes, fmt.Sprintf("the key is written as the text that it is; for the bytes %s, use --key-%s",
			byteform.Show(other.Bytes), other.Form)
	}
	return k.Bytes, ""
}

// checksPlacement reports whether nothing but the default chooses the ranges of keys.
func (t Target) checksPlacement(l layout) bool {
	return t.Range == AnyRange && t.Partitioner == "" && len(l.leaders) > 1
}

// inspectKeys settles the meaning of the source's key, and makes the writer check where the keys of a compacted topic
// go.
func (w *writer) inspectKeys(ctx context.Context, t Target, source *Source) {
	compacted := w.known && w.rules.Keyed
	checks := compacted && t.checksPlacement(w.layout) && !source.KeepRanges
	key := TypedKey{source.Key, source.OtherKey}
	if !checks && !key.Other.Likely && (key.Other.Bytes == nil || !compacted && !source.Tombstones) {
		return
	}
	c := w.takeCensus(ctx, w.layout, checks, key.Bytes, key.Other.Bytes)
	var note string
	if source.Key, note = c.resolve(key); note != "" {
		w.observer.note(note)
	}
	if !checks {
		return
	}
	// A login that may only write is told so when it deletes a key, and not for each record.
	if gap := c.gap(); gap != "" && (c.cut != errCensusDenied || source.Tombstones) {
		w.observer.note(gap)
	}
	w.census = c
}

// checkPlace applies the census to an item whose key has chosen its range. It gives one warning at most.
func (w *writer) checkPlace(it *item) error {
	if w.census == nil || w.census.ranges != len(w.layout.leaders) {
		return nil
	}
	warning, refusal := w.census.judge(it.Key, it.index)
	if refusal != nil {
		return refusal
	}
	if warning != "" && !w.warned {
		w.warned = true
		w.observer.note(w.place(it) + ": " + warning)
	}
	return nil
}

// KeyReport is the dry run of a record's key.
type KeyReport struct {
	// Key is the one that is meant, and Range where the record goes.
	Key   []byte
	Range int32
	// Replaces is the key's latest record in that range. It is nil if none was found, and Known says if none exists.
	Replaces *Place
	Known    bool
	// Notes name the flags of vtopctl.
	Notes []string
}

// LookUpKey says what a record with a key does to a topic. Unlike Produce, it also searches if the target chooses a
// range. With compacted, the error can be a *Misplaced.
func LookUpKey(ctx context.Context, cluster Cluster, t Target, key TypedKey, compacted bool) (out KeyReport, _ error) {
	s, l, err := cluster.open(ctx, t.Topic, nil, Observer{})
	if err != nil {
		return out, err
	}
	defer s.Close()
	c := s.takeCensus(ctx, l, false, key.Bytes, key.Other.Bytes)
	var meaning, warning string
	out.Key, meaning = c.resolve(key)
	if out.Range, out.Known = t.Range, c.cut == nil; t.Range == AnyRange {
		out.Range = t.Partitioner.Range(out.Key, c.ranges)
	}
	for _, p := range c.placesOf(out.Key) {
		if p.Range == out.Range {
			out.Replaces = &p
		}
	}
	if m := c.elsewhere(out.Key, out.Range); compacted && t.checksPlacement(l) {
		if warning, m = c.judge(out.Key, out.Range); m != nil {
			return out, m
		}
	} else if compacted && m != nil {
		warning = m.leftBehind()
	}
	if c.cut != nil {
		warning = cmp.Or(warning, fmt.Sprintf("can't search all of %s for the key: %v", c.topic, c.cut))
	}
	out.Notes = slices.DeleteFunc([]string{meaning, warning}, func(note string) bool { return note == "" })
	return out, nil
}
