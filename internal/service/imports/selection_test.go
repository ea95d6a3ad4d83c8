package imports

import (
	"slices"
	"strings"
	"testing"
)

func TestSelect_MatchesCompleteNames(t *testing.T) {
	names := []string{"orders", "orders-2", "old-orders", "a11", "_schemas", "__consumer_offsets", "vtop.audit"}
	for _, c := range []struct{ topics, exclude, want string }{
		{"orders", "", "orders"},
		{"orders|orders-2", "", "orders orders-2"},
		{"^orders$, a1{1,2}\n", "", "orders a11"},
		{`"orders.*"`, ".*-2", "orders"},
		{".*", "o.* a.*", "_schemas"},
	} {
		s, err := Select(c.topics, c.exclude)
		got := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !s.Has(name) })
		if err != nil || strings.Join(got, " ") != c.want {
			t.Errorf("%q without %q selects %v, want %s: %v", c.topics, c.exclude, got, c.want, err)
		}
	}
	for _, topics := range []string{"", " , ", "*", "a)|(b"} {
		if _, err := Select(topics, ""); err == nil || !strings.Contains(err.Error(), "--topics") {
			t.Errorf("%q: got %v", topics, err)
		}
	}
}

func FuzzSelect(f *testing.F) {
	f.Add("a.*,b{1,2}", "ab")
	f.Fuzz(func(t *testing.T, patterns, name string) {
		if s, err := Select(patterns, patterns); err == nil && s.Has(name) {
			t.Errorf("%q is selected, although it is excluded", name)
		}
	})
}
