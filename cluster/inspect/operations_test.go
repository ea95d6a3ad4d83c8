package inspect

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/inspect/internal/planner"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func (w *world) drain(nodes ...vtop.NodeName) *world {
	for _, name := range nodes {
		w.apply(&fsm.UpdateNode{Name: name, State: fsm.NodeDraining})
	}
	return w
}

// assign sets the target of lines/0, which starts a repair for each new node.
func (w *world) assign(factor int32, nodes ...vtop.NodeName) *world {
	w.apply(&fsm.SetTargets{At: 1, Items: []fsm.RangeTarget{
		{Range: lines, Nodes: nodes, Factor: factor, Transfer: fsm.Transfer{Origin: fsm.OriginDrain, Reason: "test"}}}})
	return w
}

// reportRepair lets n4 report on its repair of lines/0.
func (w *world) reportRepair(step fsm.RepairStep, reason string) *world {
	job, _ := w.state.ActiveRepair(lines, "n4")
	p := job.RepairProgress
	if p.Waiting = reason; step == fsm.RepairFailed {
		p.Outcome, p.Cause = fsm.OutcomeFailed, reason
	}
	w.apply(&fsm.UpdateRepairs{Node: "n4", Incarnation: 1, At: 2, Items: []fsm.RepairUpdate{
		{ID: job.ID, StepVersion: job.StepVersion, Step: step, Progress: p}}})
	return w
}

func (w *world) moveToN4() *world { return w.assign(0, "n1", "n2", "n4") }

func (w *world) pauseHealing() *world {
	w.apply(&fsm.SetHeal{Paused: true, Why: "maintenance"})
	return w
}

// goneFor makes the nodes that are down silent for that long.
func (w *world) goneFor(d time.Duration) *world {
	w.silent = d
	return w
}

// operations has the kinds of the stuck operations in each situation, and texts of the first.
var operations = map[string]struct {
	build func(*world) *planner.Planner
	kinds string
	texts []string
}{
	"a drain that is about to start": {func(w *world) *planner.Planner { return w.drain("n3").without() }, "", nil},
	"a drain that copies": {
		func(w *world) *planner.Planner { return w.drain("n3").moveToN4().without() }, "", nil},
	"a drain whose repair is queued": {func(w *world) *planner.Planner {
		return w.drain("n3").moveToN4().reportRepair(fsm.RepairQueued, "waits for its turn: node n4").without()
	}, "", nil},
	"a drain while healing is paused": {
		func(w *world) *planner.Planner { return w.drain("n3").pauseHealing().without() }, "", nil},
	"a drain of a node without replicas": {func(w *world) *planner.Planner { return w.drain("n4").without() }, "", nil},
	"a drain of a replica too many": {
		func(w *world) *planner.Planner { return w.assign(2, "n1", "n2", "n3").drain("n3", "n4").without() }, "", nil},
	"a node that is down for a moment": {func(w *world) *planner.Planner { return w.without("n3", "n4") }, "", nil},
	"a drain without another node": {func(w *world) *planner.Planner {
		w.drain("n3", "n4").apply(&fsm.RemoveNode{Name: "n4"})
		return w.without()
	}, "drain_stuck", []string{"the drain of n3", "lines/0 (n1 and n2 already have one)", "add a node",
		"topic alter lines --replicas 2", "node drain n3 --cancel"}},
	"a drain while the other node is down": {func(w *world) *planner.Planner { return w.drain("n3").without("n4") },
		"drain_stuck", []string{"n4 is not alive", "bring back n4"}},
	"a drain while the other node is full": {func(w *world) *planner.Planner { return w.drain("n3").withFullDisks("n4") },
		"drain_stuck", []string{"n4 has a full disk", "free disk space on n4"}},
	"a drain while the other node drains": {func(w *world) *planner.Planner { return w.drain("n3", "n4").without() },
		"drain_stuck", []string{"n4 is draining", "cancel the drain of n4"}},
	"a drain of many ranges": {func(w *world) *planner.Planner {
		w.addTopic("orders", 500, "n1", "n2", "n3", "n4")
		return w.drain("n3").without()
	}, "drain_stuck", []string{"orders/0 and 499 more ranges"}},
	"a drain of a range without a majority": {func(w *world) *planner.Planner { return w.drain("n3").without("n2", "n3") },
		"drain_stuck", []string{"lines/0 has no majority"}},
	"a drain of a range that no node can lead": {func(w *world) *planner.Planner {
		w.apply(&fsm.CreateTopic{ID: uuid(7), Name: "solo", Ranges: [][]vtop.NodeName{{"n4"}}})
		p := w.drain("n4").survey()
		p.Stuck = map[vtop.Range]string{{Topic: uuid(7)}: "no voter is alive and healthy"}
		return p
	}, "drain_stuck", []string{"solo/0 has no leader"}},
	"a drain whose destination is down": {
		func(w *world) *planner.Planner { return w.drain("n3").moveToN4().without("n4") },
		"drain_stuck repair_stuck", []string{"its destination n4 is not alive", "repair cancel 1"}},
	"a drain whose repair has failed": {func(w *world) *planner.Planner {
		return w.drain("n3").moveToN4().reportRepair(fsm.RepairFailed, "bad data").without()
	}, "drain_stuck", []string{"repair 1 on n4 has failed", "bad data"}},
	"a drain whose repair was cancelled": {func(w *world) *planner.Planner {
		w.drain("n3").moveToN4().apply(&fsm.CancelRepairs{IDs: []fsm.RepairID{1}, Reason: "by an operator", At: 2})
		return w.without()
	}, "drain_stuck", []string{"repair 1 on n4 was cancelled", "drain n3 --cancel"}},
	"a drain behind stuck repairs": {func(w *world) *planner.Planner {
		w.addTopic("orders", 1, "n1", "n2")
		p := w.moveToN4().reportRepair(fsm.RepairQueued, "source offline: n1").drain("n2").without()
		p.RaftLeader.Healing = &adminapi.LocalHealing{Limit: 1}
		return p
	}, "drain_stuck drain_stuck repair_stuck", []string{"the drain of n2"}},
	"a move to a full node": {func(w *world) *planner.Planner { return w.moveToN4().withFullDisks("n4") },
		"repair_stuck", []string{"the disk of its destination n4 is full"}},
	"a move that has failed, and so has ended": {func(w *world) *planner.Planner {
		return w.moveToN4().reportRepair(fsm.RepairFailed, "bad data").without()
	}, "", nil},
	"a lost replica on a node that is down": {func(w *world) *planner.Planner {
		w.lose("n3")
		return w.without("n3")
	}, "heal_stuck", []string{"assigned to n3, which is down"}},
	"a removal while a remaining node is down": {
		func(w *world) *planner.Planner { return w.assign(2, "n1", "n2").without("n2") },
		"move_stuck", []string{"assigned to n2, which is down", "start n2"}},
	"a higher factor that is about to start": {
		func(w *world) *planner.Planner { return w.assign(4, "n1", "n2", "n3").without() }, "", nil},
	"a topic that was created with too few nodes": {func(w *world) *planner.Planner {
		w.apply(&fsm.CreateTopic{ID: uuid(7), Name: "wide", Factor: 5, Ranges: [][]vtop.NodeName{{"n1", "n2", "n3", "n4"}}})
		return w.without()
	}, "", nil},
	"a higher factor while the other node is full": {
		func(w *world) *planner.Planner { return w.assign(4, "n1", "n2", "n3").withFullDisks("n4") },
		"replication_factor_stuck", []string{"n4 has a full disk"}},
	"a higher factor while healing is paused": {
		func(w *world) *planner.Planner { return w.assign(4, "n1", "n2", "n3").pauseHealing().without() },
		"replication_factor_stuck", []string{"heal resume"}},
	"healing that is about to start": {
		func(w *world) *planner.Planner { return w.goneFor(time.Hour).without("n3") }, "", nil},
	"healing without another node": {
		func(w *world) *planner.Planner { return w.goneFor(time.Hour).without("n3", "n4") },
		"heal_stuck", []string{"the replicas of n3", "n4 is not alive"}},
	"healing that is paused": {
		func(w *world) *planner.Planner { return w.goneFor(time.Hour).pauseHealing().without("n3") },
		"heal_stuck", []string{"heal resume"}},
}

func TestStatus_NamesStuckOperations(t *testing.T) {
	for name, c := range operations {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t).goneFor(time.Minute)
			p := c.build(w)
			stuck := slices.DeleteFunc(w.status(p).Problems, func(p adminapi.Problem) bool {
				return operationLabels[p.Kind] == ""
			})
			var kinds []string
			for _, problem := range stuck {
				kinds = append(kinds, problem.Kind)
			}
			if strings.Join(kinds, " ") != c.kinds {
				t.Fatalf("got %+v, want %s", stuck, c.kinds)
			}
			for _, want := range c.texts {
				if !strings.Contains(fmt.Sprint(stuck[0]), want) {
					t.Errorf("%+v does not contain %q", stuck[0], want)
				}
			}
			counts := p.StuckOperations()
			for problem := range operationLabels {
				if counts[problem] > 0 != slices.Contains(kinds, problem) {
					t.Errorf("the metric has %v, but the status %v", counts, kinds)
				}
			}
		})
	}
}

func TestStatus_FirstLineNamesAStuckDrain(t *testing.T) {
	w := newWorld(t)
	s := w.status(w.drain("n3", "n4").without())
	const want = "All ranges take writes. Degraded: the drain of n3 cannot go on. See below"
	if s.Summary != want || s.Health != "degraded" || s.Causes[0].Kind != kind.DrainStuck || s.Causes[0].Hint == "" {
		t.Errorf("got %s: %s, %+v", s.Health, s.Summary, s.Causes)
	}
}

func TestDrain_ReportsThatTheOtherNodeIsFull(t *testing.T) {
	got, err := newWorld(t).drain("n3").withFullDisks("n4").GetDrain(t.Context(), onNode("n3"))
	if must(t, err); len(got.Stuck) != 1 || !strings.Contains(got.Stuck[0].Message, "full disk: n4") {
		t.Errorf("got %+v", got.Stuck)
	}
}

func TestStatus_NamesEnoughNodesToStart(t *testing.T) {
	for want, build := range map[string]func(*world) *planner.Planner{
		"Raft has no majority without n2 or n3. Start n2 and n3": func(w *world) *planner.Planner {
			w.addTopic("pair", 1, "n2", "n3")
			w.noRaft = true
			return w.without("n2", "n3")
		},
		"Raft has no majority without n2 or n3. Start n3": func(w *world) *planner.Planner {
			w.addTopic("solo", 1, "n3")
			w.noRaft = true
			return w.without("n2", "n3")
		},
		"5 of them need n2 or n4. Start n2 and n4": func(w *world) *planner.Planner {
			w.addTopic("orders", 5, "n1", "n2", "n4")
			w.addTopic("pair", 1, "n2", "n4")
			return w.without("n2", "n4")
		},
		"it needs n2 and n4. Start n2, and bring back n4": func(w *world) *planner.Planner {
			w.addTopic("pair", 1, "n2", "n4")
			p := w.without("n2", "n4")
			p.Unreachable["n4"] = true
			return p
		},
	} {
		w := newWorld(t)
		if got := w.status(build(w)).Summary; !strings.HasSuffix(got, want) {
			t.Errorf("got %q, want it to end with %q", got, want)
		}
	}
}

func TestStatus_SaysThatAMoveWaitsForRoom(t *testing.T) {
	w := newWorld(t).moveToN4()
	for _, step := range []fsm.RepairStep{fsm.RepairSealing, fsm.RepairTransferring, fsm.RepairAdopting} {
		w.reportRepair(step, "")
	}
	w.apply(&fsm.ChangeReplicas{Range: lines, Epoch: 1, Config: w.rng().ConfigVersion, Change: fsm.AddLearner, Node: "n4"})
	w.reportRepair(fsm.RepairCatchingUp, "").reportRepair(fsm.RepairPromoting, "not a voter yet")
	if s := fmt.Sprint(w.status(w.withFullDisks("n2"))); strings.Contains(s, "last records") {
		t.Errorf("a majority has room, but the status is %s", s)
	}
	s := w.status(w.withFullDisks("n2", "n3"))
	const action = "free disk space on n2 or n3, or upgrade all nodes and run vtopctl upgrade finalize"
	i := slices.IndexFunc(s.Problems, func(p adminapi.Problem) bool { return p.Kind == kind.RepairStuck })
	if i < 0 || !strings.Contains(s.Problems[i].Message, "full disks") || !strings.Contains(s.Problems[i].Hint, action) ||
		!strings.Contains(fmt.Sprint(s.Notes), action) {
		t.Errorf("got %+v and the notes %q", s.Problems, s.Notes)
	}
}
