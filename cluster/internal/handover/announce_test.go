package handover

import (
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

func TestAnnounced_CountsOnlyUntilTheGrantIsApplied(t *testing.T) {
	machine, r := fsm.New(fsm.Options{}), vtop.Range{Topic: vtop.UUID{9}}
	machine.ApplyCommands(1, &fsm.BootstrapCluster{ID: vtop.UUID{7}, Level: fsm.LevelMax},
		&fsm.RegisterNode{Name: "n1", Identity: fsm.Identity{Storage: vtop.UUID{2}, RaftID: "n1", Incarnation: 1,
			BootNonce: vtop.UUID{3}, MaxLevel: fsm.LevelMax}},
		&fsm.CreateTopic{ID: r.Topic, Name: "t", Ranges: [][]vtop.NodeName{{"n1"}}, At: 1})
	var deposed []vtop.Lease
	s := &Service{Self: "n1", State: machine.State, Depose: func(l vtop.Lease, _ vtop.NodeName) {
		deposed = append(deposed, l)
	}}
	announce := func(index uint64, holder string, epoch int32) {
		t.Helper()
		if _, err := s.HandleGrants(t.Context(), transport.Caller{}, &peerpb.AnnounceGrantsRequest{Index: index,
			Grants: []*peerpb.AnnouncedGrant{{Range: transport.RangeTo(r), Holder: holder, Epoch: epoch},
				{Slot: 5, Holder: holder, Epoch: epoch}}}); err != nil {
			t.Fatal(err)
		}
	}
	want := func(holder vtop.NodeName) {
		t.Helper()
		ofRange, rangeKnown := s.Announced.Range(machine.State(), r)
		ofSlot, slotKnown := s.Announced.Slot(machine.State(), 5)
		if known := holder != ""; rangeKnown != known || slotKnown != known || ofRange.Holder != holder ||
			ofSlot.Holder != holder {
			t.Errorf("announced are %+v and %+v, want the holder %q", ofRange, ofSlot, holder)
		}
	}
	announce(8, "n1", 1) // must never let this node serve
	want("")
	announce(10, "n3", 3)
	announce(9, "n2", 2) // overtaken
	want("n3")
	if len(deposed) != 2 {
		t.Errorf("deposed by %v, want the two grants to other nodes", deposed)
	}
	machine.ApplyCommands(10, &fsm.GrantCoordinators{})
	want("")
}
