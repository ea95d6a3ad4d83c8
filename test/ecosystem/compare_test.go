//go:build cluster

package ecosystem

import (
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// entry is a record as it is compared. Entries with the same key must keep their order.
type entry struct{ key, value string }

func entries(records []*kgo.Record) []entry {
	return generate(len(records), func(i int) entry { return entry{string(records[i].Key), string(records[i].Value)} })
}

func generate(n int, one func(i int) entry) []entry {
	out := make([]entry, n)
	for i := range out {
		out[i] = one(i)
	}
	return out
}

var errIncomplete = errors.New("records are missing")

// exactly returns the first difference between got and want.
func exactly(got, want []entry) error {
	pending := map[string][]string{}
	for _, e := range want {
		pending[e.key] = append(pending[e.key], e.value)
	}
	for _, e := range got {
		next := pending[e.key]
		if len(next) == 0 {
			return fmt.Errorf("key %q: unexpected record %q", e.key, e.value)
		}
		if next[0] != e.value {
			return fmt.Errorf("key %q: got %q, want %q", e.key, e.value, next[0])
		}
		pending[e.key] = next[1:]
	}
	if len(got) != len(want) {
		return fmt.Errorf("%w: got %d of %d", errIncomplete, len(got), len(want))
	}
	return nil
}

// atLeastOnce compares the output of a program that may repeat records, and keeps the counts for the page.
type atLeastOnce struct{ records, repeated int }

// compare is like exactly, but ignores repetitions. All entries in want must differ.
func (a *atLeastOnce) compare(got, want []entry) error {
	seen := map[entry]bool{}
	var first []entry
	for _, e := range got {
		if !seen[e] {
			seen[e], first = true, append(first, e)
		}
	}
	a.records, a.repeated = len(first), len(got)-len(first)
	return exactly(first, want)
}

func (a atLeastOnce) String() string {
	return fmt.Sprintf("%d records as expected, %d repeated", a.records, a.repeated)
}

func TestCompare_FindsEveryDifference(t *testing.T) {
	a1, a2, b1 := entry{"a", "1"}, entry{"a", "2"}, entry{"b", "1"}
	want := []entry{a1, a2, b1}
	for name, c := range map[string]struct {
		got            []entry
		exact, atLeast bool
	}{
		"keys are interleaved":  {[]entry{a1, b1, a2}, true, true},
		"a record is repeated":  {[]entry{a1, a2, a1, b1}, false, true},
		"a record is missing":   {[]entry{a1, a2}, false, false},
		"a record is invented":  {[]entry{a1, a2, b1, {"c", "1"}}, false, false},
		"a key is out of order": {[]entry{a2, a1, b1}, false, false},
	} {
		exact, atLeast := exactly(c.got, want), new(atLeastOnce).compare(c.got, want)
		if (exact == nil) != c.exact || (atLeast == nil) != c.atLeast {
			t.Errorf("%s: exactly: %v; at least once: %v", name, exact, atLeast)
		}
	}
}
