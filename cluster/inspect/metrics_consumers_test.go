package inspect

import (
	"maps"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/vtop-log/vtop/cluster/group"
)

func TestConsumerMetrics_LimitPrefersGroupsWithMembers(t *testing.T) {
	w := newWorld(t)
	w.withGroup("abandoned", 0, 0)
	w.withGroup("busy", 2, w.rng().Floor+5) // ahead of the floor; only one of its members has a range
	groups := []group.Listed{{ID: "abandoned", State: "Empty"}, {ID: "busy", State: "Stable"}}
	names := map[*prometheus.Desc]string{descConsumerState: "state", descConsumerMembers: "members",
		descConsumerReaders: "members", descConsumerLag: "lag", descConsumersOmitted: "omitted"}
	for limit, want := range map[int]map[string]int64{
		3: {"omitted": 2},
		7: {"omitted": 1, "busy Stable state": 1, "busy members": 2, "busy lines members": 1, "busy lines lag": 0},
		8: {"omitted": 0, "busy Stable state": 1, "busy members": 2, "busy lines members": 1, "busy lines lag": 0,
			"abandoned Empty state": 1, "abandoned members": 0, "abandoned lines members": 0,
			"abandoned lines lag": int64(w.rng().Floor)},
	} {
		got := map[string]int64{}
		collectConsumers(w.state, groups, limit, func(d *prometheus.Desc, v int64, labels ...string) {
			got[strings.Join(append(labels, names[d]), " ")] = v
		})
		if !maps.Equal(got, want) {
			t.Errorf("limit %d: got %v, want %v", limit, got, want)
		}
	}
}

func TestConsumerMetrics_GroupLabelsAreValidAndDistinct(t *testing.T) {
	seen := map[string]bool{}
	for _, id := range []string{"billing", "\xff", "\xfe", `"\xff"`} {
		label := groupLabel(id)
		if !utf8.ValidString(label) || seen[label] {
			t.Errorf("group %q has the invalid or duplicate label %q", id, label)
		}
		seen[label] = true
	}
}
