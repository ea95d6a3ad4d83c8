package inspect

import (
	"testing"

	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/fsm"
)

func TestGroupNamed_FindsALatin1IDAsJSONShowsIt(t *testing.T) {
	w := newWorld(t)
	w.status(w.survey()) // grants the coordinator slots
	for i, id := range []string{"gr\xfcppe", "caf\xe9", "caf\xe8"} {
		w.apply(&fsm.UpdateGroups{Node: "n1", Incarnation: 1, Sequence: uint64(i + 1), Items: []fsm.GroupItem{{Group: id,
			Epoch: w.state.CoordinatorOf(id).Epoch, Header: &fsm.GroupHeader{Kind: fsm.GroupClassic}}}})
	}
	for name, want := range map[string]string{"gr\uFFFDppe": "gr\xfcppe", "caf\xe9": "caf\xe9", "caf\uFFFD": ""} {
		if g, err := lookup.GroupNamed(w.state, name); (err != nil) != (want == "") || err == nil && g.ID != want {
			t.Errorf("%q: got %+v and the error %v, want %q", name, g, err, want)
		}
	}
}
