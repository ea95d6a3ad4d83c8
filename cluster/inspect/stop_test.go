package inspect

import (
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/inspect/internal/diagnosis"
	"github.com/vtop-log/vtop/cluster/meta"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func reasonAbout(t *testing.T, d diagnosis.Diagnosis, subject string) adminapi.Reason {
	t.Helper()
	got, err := d.GetSafeToStop(t.Context(), onNode("n1"))
	must(t, err)
	i := slices.IndexFunc(got.Reasons, func(r adminapi.Reason) bool { return strings.HasPrefix(r.Subject, subject) })
	if got.Safe || i < 0 {
		t.Fatalf("got %+v, want a reason about %s", got, subject)
	}
	return got.Reasons[i]
}

func (w *world) markDraining(nodes ...vtop.NodeName) {
	for _, name := range nodes {
		w.apply(&fsm.UpdateNode{Name: name, State: fsm.NodeDraining})
	}
}

func TestSafeToStop_SaysWhetherWaitingHelps(t *testing.T) {
	small := vtop.Range{Topic: uuid(2)}
	retarget := func(factor int32, nodes ...vtop.NodeName) func(*world) {
		return func(w *world) {
			w.apply(&fsm.SetTargets{Items: []fsm.RangeTarget{{Range: small, Nodes: nodes, Factor: factor,
				Transfer: fsm.Transfer{Origin: fsm.OriginOperator}}}})
		}
	}
	pair := []vtop.NodeName{"n1", "n2"}
	for _, row := range []struct {
		name         string
		nodes        []vtop.NodeName
		set          func(*world)
		permanent    bool
		pauses, hint string
	}{
		{"two replicas", pair, func(*world) {}, true, "small", "topic alter small --replicas 3', or accept the pause"},
		{"one replica", pair[:1], func(*world) {}, true, "small", "topic small has 1 replica,"},
		{"the other one is down too", pair, func(w *world) { w.down["n2"] = true }, true, "small", "--pause-topics small"},
		{"too few nodes for more", pair, func(w *world) { w.markDraining("n3", "n4") }, true, "small", "Add nodes"},
		{"a third replica is being copied", pair, retarget(3, "n1", "n2", "n3"), false, "", "its new replicas"},
		{"healing will add a third", pair, retarget(3, "n1", "n2"), false, "", "its new replicas"},
		{"healing has no node for a third", pair, func(w *world) { retarget(3, "n1", "n2")(w); w.markDraining("n3", "n4") },
			true, "small", "Add nodes until three are active,"},
		{"the replica is moving away", pair, retarget(0, "n3", "n2"), false, "", "has left n1"},
		{"the topic waits for its last backup", pair, func(w *world) {
			w.apply(&fsm.DeleteTopic{ID: small.Topic, Keep: true})
		}, false, "small", "goes after its last backup"},
	} {
		t.Run(row.name, func(t *testing.T) {
			w := newestWorld(t)
			w.apply(&fsm.CreateTopic{ID: small.Topic, Name: "small", Ranges: [][]vtop.NodeName{row.nodes}})
			row.set(w)
			got := reasonAbout(t, w.survey().Diagnosis, "small")
			if got.Permanent != row.permanent || got.PausesTopic != row.pauses || !strings.Contains(got.Hint, row.hint) {
				t.Errorf("got %+v", got)
			}
		})
	}
}

// twoVoters is a world in which only n1 and n2 are Raft voters.
type twoVoters struct{ *world }

func (twoVoters) RaftServers() []meta.RaftServer {
	return []meta.RaftServer{{Name: "n1", Voter: true}, {Name: "n2", Voter: true}}
}

func TestSafeToStop_TwoRaftVoters(t *testing.T) {
	for _, row := range []struct {
		name      string
		draining  []vtop.NodeName
		permanent bool
	}{
		{"a third node can get a vote", nil, false},
		{"no other node can", []vtop.NodeName{"n3", "n4"}, true},
		{"the node is giving up its vote", []vtop.NodeName{"n1", "n3", "n4"}, false},
	} {
		w := newWorld(t)
		w.markDraining(row.draining...)
		d := w.survey().Diagnosis
		d.Node = twoVoters{w}
		if got := reasonAbout(t, d, "metadata"); got.Permanent != row.permanent ||
			strings.Contains(got.Hint, "Add nodes") != row.permanent {
			t.Errorf("%s: got %+v", row.name, got)
		}
	}
}

// A full voter never catches up, and a lost one never comes back while healing is paused.
func TestSafeToStop_NamesWhatAnotherVoterNeeds(t *testing.T) {
	lose := func(w *world) { w.loseAndRebuild([]vtop.Range{lines}, 0) }
	for _, row := range []struct {
		name string
		set  func(*world)
		full []vtop.NodeName
		hint string
	}{
		{"it is behind", func(w *world) { w.flows["n3"] = "idle" }, nil, "wait until they have caught up"},
		{"its disk is full", func(w *world) { w.flows["n3"] = "idle" }, []vtop.NodeName{"n3"}, "free disk space on n3"},
		{"only this node's disk is full", func(w *world) { w.flows["n3"] = "idle" }, []vtop.NodeName{"n1"}, "caught up"},
		{"it is lost", lose, nil, "wait until healing has rebuilt"},
		{"it is lost, and healing is paused", func(w *world) {
			lose(w)
			w.apply(&fsm.SetHeal{Paused: true, Why: "maintenance", At: 1})
		}, nil, "vtopctl repair --node n3 --all"},
	} {
		w := newWorld(t)
		row.set(w)
		got := reasonAbout(t, w.withFullDisks(row.full...).Diagnosis, "lines")
		if !strings.Contains(got.Hint, row.hint) {
			t.Errorf("%s: got %+v, want the hint %q", row.name, got, row.hint)
		}
	}
}
