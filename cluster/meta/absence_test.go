package meta

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftnode"
	"github.com/vtop-log/vtop/fsm"
)

// Whether a repair is replacing a node since it became unreachable depends only on what this leader has seen, and
// not on the clocks of the nodes that write times into jobs.
func TestView_ReplacedWhateverTheClocksSay(t *testing.T) {
	t.Parallel()
	for name, skew := range map[string]time.Duration{"behind": -24 * time.Hour, "ahead": 24 * time.Hour} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1, "a")
			w.startAll("a")
			w.joined("a")
			m := w.box("a").meta
			must := func(cmd fsm.Command) fsm.Outcome {
				t.Helper()
				out, err := m.Propose(t.Context(), cmd)
				if err == nil {
					err = out.Err()
				}
				for _, item := range out.Items {
					if err == nil {
						err = item.Err()
					}
				}
				if err != nil {
					t.Fatal(err)
				}
				return out
			}
			for i, n := range []vtop.NodeName{"b", "c"} {
				must(&fsm.RegisterNode{Name: n, Identity: fsm.Identity{
					Storage: vtop.UUID{byte(i + 1)}, RaftID: string(n) + "/1", Incarnation: 1, BootNonce: vtop.UUID{9},
					Addresses: fsm.Addresses{Peer: "127.0.0.1:1"}, MaxLevel: fsm.LevelMax,
				}})
			}
			topic := randomUUID()
			must(&fsm.CreateTopic{ID: topic, Name: "t", Ranges: [][]vtop.NodeName{{"b"}}})
			at := time.Now().Add(skew).UnixMilli()
			submit := func() fsm.RepairID {
				r := vtop.Range{Topic: topic}
				must(&fsm.SetTargets{At: at, Items: []fsm.RangeTarget{{
					Range: r, Nodes: []vtop.NodeName{"c"}, Transfer: fsm.Transfer{Origin: fsm.OriginHeal, Reason: "test"},
				}}})
				job, _ := m.machine.State().ActiveRepair(r, "c")
				return job.ID
			}
			report := func(id fsm.RepairID, step fsm.RepairStep) {
				at++
				must(&fsm.UpdateRepairs{Node: "c", Incarnation: 1, At: at,
					Items: []fsm.RepairUpdate{{ID: id, StepVersion: 1, Step: step, Progress: fsm.NewRepairProgress()}}})
			}
			var seen leaderChecks
			want := func(what string, want bool) {
				t.Helper()
				seen.health = map[raft.ServerID]raftnode.ServerStatus{}
				if b, _ := m.view(&seen, nil).byName("b"); b.answers || b.replaced != want {
					t.Fatalf("%s: %+v, want replaced %t", what, b, want)
				}
			}
			away := func() { seen = leaderChecks{steady: map[raft.ServerID]int{}, since: map[vtop.NodeName]absence{}} }
			cancel := func(id fsm.RepairID) { must(&fsm.CancelRepairs{IDs: []fsm.RepairID{id}, Reason: "test", At: at}) }

			cancel(submit())
			away()
			want("a job had ended when it went away", false)
			id := submit()
			want("a job came since", true)
			away()
			want("it was there already", false)
			want("and has not moved", false)
			report(id, fsm.RepairQueued)
			want("it moves", true)
			away()
			want("it was there already", false)
			cancel(id)
			want("it ended since", true)
		})
	}
}
