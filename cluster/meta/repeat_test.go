package meta

import (
	"testing"

	"github.com/vtop-log/vtop/fsm"
)

// A command with an unknown outcome is proposed again only if the outcome of the second entry is the same as that
// of the first. A repeated grant would be refused as outdated although the first one succeeded. The same is true
// for changes of consumer groups; their coordinator repeats them itself with a new sequence number.
func TestRepeatable(t *testing.T) {
	for _, c := range []struct {
		cmd  fsm.Command
		want bool
	}{
		{&fsm.GrantLeases{}, false},
		{&fsm.GrantCoordinators{}, false},
		{&fsm.UpdateGroups{}, false},
		{&fsm.ChangeReplicas{}, false},
		{&fsm.CreateRanges{}, false},
		{&fsm.AlterTopicConfig{Expected: 3}, false},
		{&fsm.AlterTopicConfig{}, true},
		{&fsm.ReleaseCoordinators{}, true},
		{&fsm.ReleaseLeases{}, true},
		{&fsm.ReportFloors{}, true},
	} {
		if got := repeatable(c.cmd); got != c.want {
			t.Errorf("%s: repeatable %t, want %t", fsm.OpOf(c.cmd), got, c.want)
		}
	}
}
