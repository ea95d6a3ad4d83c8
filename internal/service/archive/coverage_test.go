package archive

import (
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/limits"
)

// log returns a range with one segment of ten offsets for each letter, which is its root. An underscore is a deleted
// segment, and a capital a compacted one. The epochs skip ahead at a bar.
func log(segments string) Range {
	r := Range{Epochs: vtop.EpochTable{{Epoch: 1}}}
	for _, letter := range []byte(segments) {
		switch letter {
		case '|':
			last, _ := r.Epochs.Last()
			r.Epochs = append(r.Epochs, vtop.EpochStart{Epoch: last.Epoch + limits.SkippedEpochs + 1, Start: r.End()})
		case '_':
			r.LogStart += 10
		default:
			o := Object{Base: r.End(), End: r.End() + 10, Bytes: 100, Root: [32]byte{letter}}
			if letter < 'a' {
				o.Generation = 1
			}
			r.Objects = append(r.Objects, o)
		}
	}
	return r
}

func pointOf(id byte, name string, r Range) *Point {
	return &Point{Contents: []Topic{{ID: vtop.TopicID{id}, Name: name, Ranges: []Range{r}}}}
}

func TestComparison_Missing(t *testing.T) {
	own := func(segments string) *Point { return pointOf(1, "orders", log(segments)) }
	byAge, bySize := map[string]string{"retention.ms": "1"}, map[string]string{"retention.bytes": "200"}
	compact := map[string]string{"cleanup.policy": "compact"}
	longer := own("__|x")
	longer.Contents[0].Config = map[string]string{"retention.ms": "-1"}
	gap := log("__c|")
	gap.Tier = []fsm.StoredSegment{log("a").Objects[0].Stored(0)}
	for name, c := range map[string]struct {
		old, restored string // restored is another old point
		defaults      map[string]string
		own           *Point
		want          int64
	}{
		"all was restored":                    {old: "ab", own: own("ab|x")},
		"under another name":                  {old: "ab", own: pointOf(2, "copy", log("ab|"))},
		"a stranger with the name and epochs": {old: "ab", own: pointOf(2, "orders", log("xyz")), want: 20},
		"an earlier point, and new writes":    {old: "abc", own: own("a|xyz"), want: 20},
		"whose slice was sealed later":        {old: "abc", restored: "s", own: own("s|xyz"), want: 20},
		"another restore of the same point":   {old: "a|b", own: own("a|xy"), want: 10},
		"the same, compacted":                 {old: "a|b", restored: "a|", defaults: compact, own: own("A|XY"), want: 10},
		"compacted after the restore":         {old: "ab", defaults: compact, own: own("AB|X")},
		"compacted by mistake":                {old: "ab", own: own("Ab|x"), want: 10},
		"a restore of that other restore":     {old: "a|b", restored: "a|", defaults: compact, own: own("A|XY|"), want: 10},
		"lost before the restored point":      {old: "ab", restored: "a|cd", own: own("a|cd|"), want: 10},
		"lost between the tier and the log":   {old: "abc", own: pointOf(1, "orders", gap), want: 10},
		"deleted before its time":             {old: "ab", own: own("_b|"), want: 10},
		"expired by age":                      {old: "ab", defaults: byAge, own: own("__|x")},
		"trimmed, but meant to stay longer":   {old: "ab", defaults: byAge, own: longer, want: 20},
		"expired before the restored point":   {old: "ab", restored: "__", defaults: byAge, own: longer},
		"compacted before its time": {old: "ab", own: own("AB|"), want: 20,
			defaults: map[string]string{"cleanup.policy": "compact", "min.compaction.lag.ms": "5000"}},
		"compacted below the limit of size": {old: "ab", own: own("_B|"),
			defaults: map[string]string{"cleanup.policy": "compact,delete", "retention.bytes": "200"}},
		"expired by size":         {old: "ab", defaults: bySize, own: own("_b|x")},
		"old, but never restored": {old: "ab", defaults: byAge, own: own("_|"), want: 10},
	} {
		c.own.Defaults = c.defaults
		old, found := own(c.old), CoverageOf(c.own, []*Topic{&c.own.Contents[0]}, time.UnixMilli(1000))
		old.Defaults = c.defaults
		found.Link(old)
		found.Link(own(c.restored))
		if got := found.Missing(old, &old.Contents[0]); got != c.want {
			t.Errorf("%s: %d offsets are missing, want %d", name, got, c.want)
		}
	}
}
