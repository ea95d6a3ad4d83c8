package inspect

import (
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// emptyWorld has no replicas, and the given nodes are draining. n1, n2 and n3 are the Raft voters.
func emptyWorld(t *testing.T, draining ...vtop.NodeName) *world {
	w := newWorld(t)
	w.apply(&fsm.SetTargets{Items: []fsm.RangeTarget{{Range: lines, Nodes: []vtop.NodeName{"n1"},
		Transfer: fsm.Transfer{Origin: fsm.OriginDrain, Reason: "drain"}}}})
	for _, node := range []vtop.NodeName{"n2", "n3"} {
		w.apply(&fsm.ReportFloors{Items: []fsm.FloorReport{{Range: lines, Epoch: 1, Config: w.rng().ConfigVersion,
			Floor: 100, QuorumPosition: 100, LogEnd: 100}}})
		w.apply(&fsm.ChangeReplicas{Range: lines, Epoch: 1, Config: w.rng().ConfigVersion, Change: fsm.RemoveVoter,
			ReplicaID: w.replica(node), SettleMark: 100})
	}
	for _, name := range draining {
		w.apply(&fsm.UpdateNode{Name: name, State: fsm.NodeDraining})
	}
	return w
}

func TestDrain_IsDoneOnlyIfRaftCanSpareTheNode(t *testing.T) {
	for _, row := range []struct {
		name           string
		draining, down []vtop.NodeName
		oldLeader      bool
		vote, stuck    string
	}{
		{name: "n4 takes the vote", draining: []vtop.NodeName{"n2"}, vote: "moving"},
		{name: "the leader is too old to move it", draining: []vtop.NodeName{"n2"}, oldLeader: true, vote: "kept"},
		{name: "no node can take it", draining: []vtop.NodeName{"n2", "n4"}, vote: "kept"},
		{name: "another voter is down", draining: []vtop.NodeName{"n2"}, down: []vtop.NodeName{"n3", "n4"},
			vote: "kept", stuck: "start a node"},
		{name: "another voter is drained too", draining: []vtop.NodeName{"n2", "n3", "n4"}, vote: "kept",
			stuck: "vtopctl node remove n2"},
	} {
		w := emptyWorld(t, row.draining...)
		for _, name := range row.down {
			w.down[name] = true
		}
		p := w.survey()
		p.RaftLeader.MovesDrainedVotes = !row.oldLeader
		got, err := p.GetDrain(t.Context(), onNode("n2"))
		must(t, err)
		hint := ""
		for _, why := range got.Stuck {
			hint += why.Hint
		}
		if got.RaftVote != row.vote || got.Done != (row.vote == "kept" && row.stuck == "") ||
			(hint == "") != (row.stuck == "") || !strings.Contains(hint, row.stuck) {
			t.Errorf("%s: %+v", row.name, got)
		}
		var s adminapi.Status
		p.CheckOperations(&s)
		named := slices.ContainsFunc(s.Problems, func(p adminapi.Problem) bool { return p.Subject == "the drain of n2" })
		if counted := p.StuckOperations()[kind.DrainStuck] > 0; named != (row.stuck != "") || counted != named {
			t.Errorf("%s: counted %t, and the status has %+v", row.name, counted, s.Problems)
		}
	}
}

func TestRemove_NeverTakesTheRaftMajority(t *testing.T) {
	w := emptyWorld(t, "n2")
	w.down["n3"] = true
	_, err := w.survey().RemoveNode(t.Context(), onNode("n2"))
	wantRefusal(t, err, adminapi.CodeConflict)
	w.down["n3"] = false
	if got, err := w.survey().RemoveNode(t.Context(), onNode("n2")); err != nil || !got.Removed {
		t.Errorf("with all voters running: %+v, %v", got, err)
	}
}
