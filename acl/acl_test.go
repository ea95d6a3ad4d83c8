package acl

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

var alice = Client{"User:alice", netip.MustParseAddr("10.0.0.1")}

// entry reads "allow User:alice * read topic literal orders".
func entry(t testing.TB, text string) Entry {
	t.Helper()
	w := strings.Fields(text)
	permission, err1 := ParsePermission(w[0])
	op, err2 := ParseOperation(w[3])
	kind, err3 := ParseResourceType(w[4])
	pattern, err4 := ParsePattern(w[5])
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		t.Fatal(err)
	}
	return Entry{kind, pattern, w[6], w[1], w[2], op, permission}
}

func setOf(t testing.TB, entries ...string) *Set {
	s := NewSet()
	for _, text := range entries {
		s.Add(entry(t, text))
	}
	return s
}

func TestSet_Allows(t *testing.T) {
	const read = "allow User:alice * read topic literal orders"
	for name, tc := range map[string]struct {
		entries []string
		op      Operation
		want    bool
	}{
		"no entry allows nothing":     {nil, Describe, false},
		"a literal name":              {[]string{read}, Read, true},
		"another operation":           {[]string{read}, Write, false},
		"another resource type":       {[]string{"allow User:alice * read group literal orders"}, Read, false},
		"another principal":           {[]string{"allow User:alic * read topic literal orders"}, Read, false},
		"everyone":                    {[]string{"allow User:* * read topic literal orders"}, Read, true},
		"all names":                   {[]string{"allow User:alice * read topic literal *"}, Read, true},
		"a star is no prefix pattern": {[]string{"allow User:alice * read topic prefixed *"}, Read, false},
		"a prefix":                    {[]string{"allow User:alice * read topic prefixed ord"}, Read, true},
		"a longer prefix":             {[]string{"allow User:alice * read topic prefixed orders2"}, Read, false},
		"all operations":              {[]string{"allow User:alice * all topic literal orders"}, Delete, true},
		"read implies describe":       {[]string{read}, Describe, true},
		"create does not":             {[]string{"allow User:alice * create topic literal orders"}, Describe, false},
		"alter configs implies describe configs": {
			[]string{"allow User:alice * alter-configs topic literal orders"}, DescribeConfigs, true},
		"deny wins":                 {[]string{read, "deny User:* * all topic prefixed o"}, Read, false},
		"deny implies nothing":      {[]string{read, "deny User:alice * read topic literal orders"}, Describe, true},
		"the host":                  {[]string{"allow User:alice 10.0.0.1 read topic literal orders"}, Read, true},
		"another host":              {[]string{"allow User:alice 10.0.0.2 read topic literal orders"}, Read, false},
		"the host, spelled as IPv6": {[]string{read, "deny User:alice ::ffff:a00:1 read topic literal *"}, Read, false},
	} {
		if got := setOf(t, tc.entries...).Allows(alice, tc.op, Topic, "orders"); got != tc.want {
			t.Errorf("%s: Allows(%s) is %t, want %t", name, tc.op, got, tc.want)
		}
	}
}

func TestSet_AllowsSome(t *testing.T) {
	const prefix = "allow User:alice * write topic prefixed ord"
	for name, tc := range map[string]struct {
		entries []string
		want    bool
	}{
		"no entry":                  {nil, false},
		"another operation":         {[]string{"allow User:alice * read topic literal *"}, false},
		"a prefix":                  {[]string{prefix}, true},
		"only one name is denied":   {[]string{prefix, "deny User:alice * write topic literal ord"}, true},
		"a longer prefix is denied": {[]string{prefix, "deny User:alice * write topic prefixed order"}, true},
		"a shorter one is denied":   {[]string{prefix, "deny User:* * write topic prefixed o"}, false},
		"all names are denied":      {[]string{prefix, "deny User:alice * all topic literal *"}, false},
		"everyone may write one":    {[]string{"allow User:* * write topic literal x"}, true},
	} {
		if got := setOf(t, tc.entries...).AllowsSome(alice, Write, Topic); got != tc.want {
			t.Errorf("%s: got %t, want %t", name, got, tc.want)
		}
	}
}

// The search in the tree must find exactly the entries that a scan finds.
func TestSet_AllowsLikeAScan(t *testing.T) {
	names := rapid.StringMatching(`\*|[ab]{1,4}`)
	entries := rapid.Custom(func(t *rapid.T) Entry {
		return Entry{
			Type:       rapid.SampledFrom([]ResourceType{Topic, Group}).Draw(t, "type"),
			Pattern:    rapid.SampledFrom([]Pattern{Literal, Prefixed, Prefixed}).Draw(t, "pattern"),
			Name:       names.Draw(t, "name"),
			Principal:  rapid.SampledFrom([]string{alice.Principal, "User:bob", Everyone}).Draw(t, "principal"),
			Host:       rapid.SampledFrom([]string{Wildcard, "10.0.0.1", "10.0.0.2"}).Draw(t, "host"),
			Operation:  rapid.SampledFrom([]Operation{Read, Write, All}).Draw(t, "operation"),
			Permission: rapid.SampledFrom([]Permission{Allow, Allow, Allow, Deny}).Draw(t, "permission"),
		}
	})
	rapid.Check(t, func(t *rapid.T) {
		s, all := NewSet(), rapid.SliceOfN(entries, 0, 60).Draw(t, "entries")
		for _, e := range all {
			s.Add(e)
		}
		for _, name := range rapid.SliceOfN(names, 20, 20).Draw(t, "names") {
			has := func(p Permission) bool {
				return slices.ContainsFunc(all, func(e Entry) bool {
					return e.Permission == p && e.Type == Topic && e.Principal != "User:bob" && e.Host != "10.0.0.2" &&
						e.Operation != Write && e.coversName(name)
				})
			}
			if got, want := s.Allows(alice, Read, Topic, name), has(Allow) && !has(Deny); got != want {
				t.Fatalf("Allows(%q) is %t, want %t", name, got, want)
			}
		}
	})
}

func TestSet_CloneIsIndependent(t *testing.T) {
	e := entry(t, "allow User:alice * read topic literal orders")
	s := NewSet()
	s.Add(e)
	clone := s.Clone()
	clone.Remove(e)
	if !s.Has(e) || clone.Has(e) {
		t.Fatalf("the original has the entry: %t, the clone: %t; want only the original", s.Has(e), clone.Has(e))
	}
}

func TestFilter_Patterns(t *testing.T) {
	s := setOf(t, "allow User:a * read topic literal orders", "allow User:b * read topic prefixed orders",
		"allow User:c * read topic prefixed ord", "allow User:d * read topic literal *",
		"allow User:e * read topic literal other", "allow User:f * read group literal orders")
	for pattern, want := range map[Pattern]string{Literal: "a", Prefixed: "b", AnyPattern: "ab", Match: "abcd"} {
		got := ""
		for _, e := range s.Matching(Filter{Type: Topic, Pattern: pattern, Name: new("orders"), Operation: AnyOperation,
			Permission: AnyPermission}) {
			got += strings.TrimPrefix(e.Principal, UserPrefix)
		}
		if got != want {
			t.Errorf("%s selects the entries of %q, want %q", pattern, got, want)
		}
	}
}

func TestEntry_Check(t *testing.T) {
	for text, want := range map[string]string{
		"allow User:a ::1 read topic literal t":         "",
		"allow User:a * read any literal t":             "resource type Any",
		"allow User:a * read topic match t":             "pattern type Match",
		"allow User:a * any topic literal t":            "operation Any",
		"any User:a * read topic literal t":             "permission Any",
		"allow User:a * alter cluster literal mine":     "want kafka-cluster",
		"allow alice * read topic literal t":            "want User:NAME",
		"deny User:a example.com read topic literal t":  "want an IP address",
		"allow User:a * read topic literal \xff":        "UTF-8",
		"allow User:a * read topic literal " + longName: "1 to 1024 bytes",
	} {
		err := entry(t, text).Check()
		if errors.Is(err, ErrInvalid) != (want != "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%.60s: got %v, want %q", text, err, want)
		}
	}
}

var longName = strings.Repeat("x", MaxText+1)

func BenchmarkSet_Allows(b *testing.B) {
	s := NewSet()
	for i := range 100_000 {
		s.Add(Entry{Topic, Literal + Pattern(i%2), fmt.Sprint("topic-", i), fmt.Sprint("User:u", i%1000), Wildcard, Read,
			Allow})
	}
	c := Client{"User:u1", alice.Host}
	b.ReportAllocs()
	for b.Loop() {
		if !s.Allows(c, Read, Topic, "topic-5001-x") {
			b.Fatal("denied")
		}
	}
}
