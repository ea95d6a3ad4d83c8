package inspect

import (
	"strings"
	"testing"

	"github.com/vtop-log/vtop/transport/adminapi"
)

// Status names the node whose metadata differs, and a remedy only where a majority shows which node is wrong.
func TestDifferences_NamesTheMinority(t *testing.T) {
	for _, c := range []struct {
		hashes        string // of n1, n2, …
		subject, hint string
	}{
		{"aaa", "", ""},
		{"aba", "n2", "raft/"},
		{"abcaa", "n2, n3", "raft/"},
		{"ab", "metadata", "keep"},
		{"abc", "metadata", "keep"},
	} {
		var answers []adminapi.StateHash
		for i, hash := range c.hashes {
			answers = append(answers, adminapi.StateHash{Node: "n" + string(rune('1'+i)), Index: 7, Hash: string(hash),
				Version: "v1"})
		}
		found := differences(findDifferences(answers))
		if c.subject == "" {
			if len(found) != 0 {
				t.Errorf("%s: %+v, want no problem", c.hashes, found)
			}
			continue
		}
		if len(found) != 1 || found[0].Subject != c.subject || !strings.Contains(found[0].Hint, c.hint) ||
			!strings.Contains(found[0].Message, "index 7") {
			t.Errorf("%s: %+v, want %s with a hint that says %q", c.hashes, found, c.subject, c.hint)
		}
	}
}
