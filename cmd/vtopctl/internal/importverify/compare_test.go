package importverify

import (
	"bytes"
	"cmp"
	"io"
	"iter"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// logOf takes a word for each offset: KEY=VALUE, KEY for a tombstone, a dash for no record, or ! for an error.
func logOf(text string) iter.Seq2[*kgo.Record, error] {
	return func(yield func(*kgo.Record, error) bool) {
		for offset, word := range strings.Fields(text) {
			key, value, _ := bytes.Cut([]byte(word), []byte("="))
			if word == "!" {
				yield(nil, io.ErrUnexpectedEOF)
				return
			} else if word != "-" && !yield(&kgo.Record{Offset: int64(offset), Key: key, Value: value}, nil) {
				return
			}
		}
	}
}

func TestPairs_FindsEveryDifference(t *testing.T) {
	for _, c := range []struct {
		there, here string
		// offsets differ, and so do the last values of keys.
		offsets []int64
		keys    int
	}{
		{"a=1 - b=2", "a=1 - b=2", nil, 0},
		{"a=1 - b=2", "a=1 b=2", []int64{1, 2}, 1},
		{"a=1", "a=1 b=2 c=3", []int64{1, 2}, 2},
		{"a=", "a", []int64{0}, 1},
		{"- a=2 - -", "a=1 a=2 b=1 b", []int64{0, 2, 3}, 0},
		{"a=1 a", "a=1 -", []int64{1}, 1},
		{"- - b=1", "a=1 - b=1", []int64{0}, 1},
	} {
		var offsets []int64
		keys := lastValues{}
		err := pairs(logOf(c.there), logOf(c.here), func(there, here *kgo.Record) error {
			r := cmp.Or(there, here)
			if keys.add(r.Key, there, here); differs(there, here) != "" {
				offsets = append(offsets, r.Offset)
			}
			return nil
		})
		maps.DeleteFunc(keys, func(_ keyID, ends valueEnds) bool { return ends.there == ends.here })
		if err != nil || !slices.Equal(offsets, c.offsets) || len(keys) != c.keys {
			t.Errorf("%q and %q differ at %v and in %d keys: %v", c.there, c.here, offsets, len(keys), err)
		}
	}
	for _, logs := range [][2]string{{"a !", "a"}, {"a", "a !"}, {"", "!"}} {
		if err := pairs(logOf(logs[0]), logOf(logs[1]), func(_, _ *kgo.Record) error { return nil }); err == nil {
			t.Errorf("%q: the error is lost", logs)
		}
	}
}
