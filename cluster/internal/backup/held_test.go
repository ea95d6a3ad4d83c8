package backup

import (
	"slices"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/service/archive"
)

func TestWhyShorter_OnlyRecordsThatMayBeLost(t *testing.T) {
	id := vtop.Range{Topic: vtop.NewUUID()}
	upTo := func(end vtop.Offset, stale string) map[vtop.Range]*archive.Range {
		return map[vtop.Range]*archive.Range{id: {Objects: []archive.Object{{End: end}}, Stale: stale,
			Epochs: vtop.EpochTable{{Epoch: 1}}}}
	}
	withEpochAt := func(start vtop.Offset) map[vtop.Range]*archive.Range {
		next := upTo(9, "")
		next[id].Epochs = append(next[id].Epochs, vtop.EpochStart{Epoch: 2, Start: start})
		return next
	}
	for name, c := range map[string]struct {
		next  map[vtop.Range]*archive.Range
		final bool
		want  string
	}{
		"the range has grown":                  {upTo(9, ""), false, ""},
		"it is as in the last point":           {upTo(5, "down"), false, ""},
		"it ends with its last sealed segment": {upTo(4, "down"), true, "a range became unreadable"},
		"it has gone back":                     {upTo(4, ""), false, unnoticedLoss},
		"a later epoch has begun at its end":   {withEpochAt(5), false, ""},
		"a later epoch has replaced a record":  {withEpochAt(4), false, unnoticedLoss},
		"its topic is gone":                    {nil, false, "a topic was deleted"},
		"its topic has a final point":          {nil, true, ""},
	} {
		if got := whyShorter(upTo(5, ""), c.next, c.final); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// One history ends with point 3. A copy takes the points 4 to 7 later, of which the last two are partial.
func TestDensest_SparesTheEndOfEachHistory(t *testing.T) {
	keys := []archive.PointKey{{ID: 1, At: 10}, {ID: 2, At: 20}, {ID: 3, At: 30}, {ID: 4, At: 500}, {ID: 5, At: 510},
		{ID: 6, At: 520, Partial: true}, {ID: 7, At: 530, Partial: true}}
	if gone := densest(keys, 4); !slices.Equal(gone, []uint64{1, 2, 4, 6}) {
		t.Errorf("the points %v expire, want 1, 2, 4 and 6", gone)
	}
}
