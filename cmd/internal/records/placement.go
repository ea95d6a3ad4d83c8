package records

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/vtop-log/vtop/cmd/internal/byteform"
	"github.com/vtop-log/vtop/cmd/internal/partitioner"
	"github.com/vtop-log/vtop/internal/base/plain"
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
	// Partitioner chooses the first of Ranges. It is empty unless it explains most such keys of the topic.
	Partitioner partitioner.Name
	// Presumed says that the key was not found, but most other keys are where Partitioner puts them.
	Presumed bool
	// Also says that To has a value of the key too.
	Also bool
	// doubtful says that all values in Ranges may be aborted.
	doubtful bool
	// several says that the input may have other keys, which belong in other ranges. exported says that the record was
	// read from a topic.
	several, exported bool
}

// Error names the flags of vtopctl.
func (m *Misplaced) Error() string {
	if m.Also {
		return fmt.Sprintf("key %s has values in %s/%d and in %s, and a record replaces only one: write it once for each "+
			"range, with --key and --range", byteform.Show(m.Key), m.Topic, m.To, m.rangeNames())
	}
	where, result := "has its value in", "that value would stay"
	if m.Presumed {
		where, result = "probably belongs in", "the key could end up with two values"
	}
	return fmt.Sprintf("key %s %s %s, but this record would go to %s/%d, so %s: %s; --partitioner java writes it there "+
		"anyway", byteform.Show(m.Key), where, m.rangeNames(), m.Topic, m.To, result, m.remedy())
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
	var ways []string
	if m.exported {
		ways = append(ways, "--keep-ranges")
	} else if !m.several {
		ways = append(ways, fmt.Sprint("--range ", m.Ranges[0]))
	}
	if m.Partitioner != "" {
		ways = append(ways, fmt.Sprintf("--partitioner %s, which chooses that range", m.Partitioner))
	}
	if ways == nil { // only the search for one key finds all its values
		return "write this key alone with --key, which names each of its ranges"
	}
	return "use " + strings.Join(ways, ", or ")
}

// elsewhere returns the ranges other than to in which a key has a value, or nil.
func (c *census) elsewhere(key []byte, to int32) *Misplaced {
	m := &Misplaced{Topic: c.topic, Key: key, To: to, doubtful: true}
	for _, p := range c.placesOf(key) {
		if p.Range == to {
			m.Also = p.certain
		} else if p.Value != nil {
			m.Ranges, m.doubtful = append(m.Ranges, p.Range), m.doubtful && !p.certain
		}
	}
	if m.Ranges == nil {
		return nil
	}
	slices.Sort(m.Ranges)
	// Any partitioner can choose one range by chance, and would then send other keys astray.
	if p := c.foreign(); !m.Also && p.Range(key, c.ranges) == m.Ranges[0] {
		m.Partitioner = p
	}
	return m
}

// judge decides on a record that goes to the range that Java's client chooses, because no other was asked for. If added
// ranges explain why its key is elsewhere, a value only gets a warning: the topic's producers use that range too.
func (c *census) judge(key []byte, to int32, tombstone bool) (warning string, refusal *Misplaced) {
	if m := c.elsewhere(key, to); m != nil {
		if m.doubtful {
			return m.leftBehind() + ", if its transaction commits", nil
		} else if tombstone || !c.mayHaveGrown(key, m.Ranges) {
			return "", m
		}
		return m.leftBehind() + ", perhaps because ranges were added", nil
	}
	usual := c.usual()
	if theirs := usual.Range(key, c.ranges); theirs != to && len(c.placesOf(key)) == 0 {
		return "", &Misplaced{Topic: c.topic, Key: key, Ranges: []int32{theirs}, To: to, Partitioner: usual, Presumed: true}
	}
	return "", nil
}

func (m *Misplaced) leftBehind() string {
	return fmt.Sprintf("key %s goes to %s/%d, and keeps its value in %s, which only a record with --range %d replaces",
		byteform.Show(m.Key), m.Topic, m.To, m.rangeNames(), m.Ranges[0])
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

// TypedKey is a key with its second meaning, if it has one. It is refused if the topic speaks for that meaning.
type TypedKey struct {
	Bytes []byte
	Other byteform.Reading
}

// checkMeaning fails unless the text of a key is what is meant. It returns a note if the text is unusual.
func (c *census) checkMeaning(k TypedKey, tombstone bool) (note string, _ error) {
	other := k.Other
	if other.Bytes == nil {
		return "", nil
	}
	shown, mostlyBinary := byteform.Show(other.Bytes), 2*c.binary > c.sampled
	refuse := func(why string) (string, error) {
		return "", fmt.Errorf("%w: the key may stand for the bytes %s, and %s; use --key-%s for those, or "+
			"--key-hex %x for the text", ErrInput, shown, why, other.Form, k.Bytes)
	}
	hasText, hasOther := len(c.placesOf(k.Bytes)) > 0, len(c.placesOf(other.Bytes)) > 0
	encoded := other.Likely || !plain.Safe(string(other.Bytes))
	switch {
	case hasText && !c.hasValue(other.Bytes):
		return "", nil
	case c.hasValue(k.Bytes), !encoded && hasOther && (hasText || !tombstone):
	case hasText, !encoded && c.hasValue(other.Bytes):
		return refuse(c.topic + " has a value for those, but none for the text")
	case hasOther && encoded:
		return refuse(c.topic + " has that key")
	case mostlyBinary && encoded:
		return refuse("most keys of " + c.topic + " are binary")
	case c.cut != nil && other.Likely && tombstone:
		return refuse(fmt.Sprintf("%s can't settle that, because %v", c.topic, c.cut))
	case !other.Likely && !mostlyBinary && (c.sampled > 0 || c.cut == nil || !tombstone):
		return "", nil
	}
	return fmt.Sprintf("the key is written as the text that it is; for the bytes %s, use --key-%s", shown, other.Form), nil
}

// checksPlacement reports whether nothing but the default chooses the ranges of keys.
func (t Target) checksPlacement(l layout) bool {
	return t.Range == AnyRange && t.Partitioner == "" && len(l.leaders) > 1
}

// compacted reports whether the topic is compacted, or returns otherwise if neither the login nor the advisor knows.
func (w *writer) compacted(ctx context.Context, otherwise bool) bool {
	if w.known {
		return w.rules.Keyed
	} else if w.advisor != nil {
		if compacted, known := w.advisor.Compacted(ctx, w.topic); known {
			return compacted
		}
	}
	return otherwise
}

// inspectKeys checks the meaning of the source's key, and makes the writer check where the keys of a compacted topic
// go.
func (w *writer) inspectKeys(ctx context.Context, t Target, source *Source) error {
	key, checks := TypedKey{source.Key, source.OtherKey}, t.checksPlacement(w.layout) && !source.KeepRanges
	if !checks && key.Other.Bytes == nil {
		return nil
	}
	compacted := w.compacted(ctx, source.Tombstones)
	if checks = checks && compacted; !checks && !key.Other.Likely &&
		(key.Other.Bytes == nil || !compacted && !source.Tombstones) {
		return nil
	}
	c := w.takeCensus(ctx, w.layout, inquiry{asked: [][]byte{key.Bytes, key.Other.Bytes}, others: checks,
		brief: source.Format == Raw && key.Other.Bytes == nil && !source.Tombstones})
	note, err := c.checkMeaning(key, source.Tombstones)
	if note != "" {
		w.observer.note(note)
	}
	if !checks || err != nil {
		return err
	}
	// A login that may only write gets the note when it deletes a key, and not for each value.
	if gap := c.gap(); gap != "" && (c.cut != errCensusDenied || source.Tombstones) {
		w.observer.note(gap)
	}
	w.census = c
	return nil
}

// checkPlace applies the census to an item whose key has chosen its range. It shows only the first warning.
func (w *writer) checkPlace(it *item) error {
	if w.census == nil || w.census.ranges != len(w.layout.leaders) {
		return nil
	}
	warning, refusal := w.census.judge(it.Key, it.index, it.Value == nil)
	if refusal != nil {
		refusal.several, refusal.exported = !w.census.isAsked(it.Key), it.Offset >= 0
		return refusal
	}
	if warning != "" {
		if w.warnings++; w.warnings == 1 {
			w.observer.note(w.place(it) + ": " + warning)
		}
	}
	return nil
}

// KeyReport is the dry run of a record's key.
type KeyReport struct {
	// Range is where the record goes.
	Range int32
	// Replaces is the key's latest record in that range. It is nil if none was found, and Known says if none exists.
	Replaces *Place
	Known    bool
	// Elsewhere says that the key has a value in another range.
	Elsewhere bool
	// Notes name the flags of vtopctl.
	Notes []string
}

// LookUpKey says what a record with a key does to a topic. Unlike Produce, it also searches if the target chooses a
// range. With compacted, the error can be a *Misplaced.
func LookUpKey(ctx context.Context, cluster Cluster, t Target, key TypedKey,
	compacted, tombstone bool) (out KeyReport, _ error) {
	s, l, err := cluster.open(ctx, t.Topic, nil, Observer{})
	if err != nil {
		return out, err
	}
	defer s.Close()
	c := s.takeCensus(ctx, l, inquiry{asked: [][]byte{key.Bytes, key.Other.Bytes}})
	meaning, err := c.checkMeaning(key, tombstone)
	if err != nil {
		return out, err
	}
	var warning string
	if out.Range, out.Known = t.Range, c.cut == nil; t.Range == AnyRange {
		out.Range = t.Partitioner.Range(key.Bytes, c.ranges)
	}
	for _, p := range c.placesOf(key.Bytes) {
		if p.Range == out.Range {
			out.Replaces = &p
		}
	}
	m := c.elsewhere(key.Bytes, out.Range)
	if out.Elsewhere = m != nil; compacted && t.checksPlacement(l) {
		if warning, m = c.judge(key.Bytes, out.Range, tombstone); m != nil {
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
