package fsm

import "testing"

// A command with an unknown outcome is proposed again only if the outcome of the second entry is the same as that
// of the first. A repeated grant would be refused as outdated although the first one succeeded. The same is true
// for changes of consumer groups; their coordinator repeats them itself with a new sequence number.
func TestRepeatable(t *testing.T) {
	for _, c := range []struct {
		cmd  Command
		want bool
	}{
		{&GrantLeases{}, false},
		{&GrantCoordinators{}, false},
		{&UpdateGroups{}, false},
		{&ChangeReplicas{}, false},
		{&CreateRanges{}, false},
		{&AlterTopicConfig{Expected: 3}, false},
		{&AlterTopicConfig{}, true},
		{&ReleaseCoordinators{}, true},
		{&ReleaseLeases{}, true},
		{&ReportFloors{}, true},
	} {
		if got := Repeatable(c.cmd); got != c.want {
			t.Errorf("%s: repeatable %t, want %t", OpOf(c.cmd), got, c.want)
		}
	}
}
