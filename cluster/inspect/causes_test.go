package inspect

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/inspect/internal/diagnosis"
	"github.com/vtop-log/vtop/cluster/inspect/internal/planner"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/admit"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// addTopic creates a topic whose ranges are on the given nodes and are led by the first of them.
func (w *world) addTopic(name string, ranges int, nodes ...vtop.NodeName) (ids []vtop.Range) {
	id := uuid(1000 + w.state.Index())
	w.apply(&fsm.CreateTopic{ID: id, Name: name, Ranges: slices.Repeat([][]vtop.NodeName{nodes}, ranges)})
	grants, starts := &fsm.GrantLeases{}, &fsm.StartEpochs{}
	for r := range w.state.RangesOfTopic(id) {
		ids = append(ids, r.ID)
		grants.Items = append(grants.Items, fsm.Grant{Range: r.ID, Holder: nodes[0], Incarnation: 1})
		starts.Items = append(starts.Items, fsm.EpochStart{Range: r.ID, Epoch: 1})
	}
	w.apply(grants)
	w.apply(starts)
	return ids
}

// without stops some nodes and returns the survey. Running holders lead the ranges that addTopic created.
func (w *world) without(down ...vtop.NodeName) *planner.Planner {
	for _, name := range down {
		w.down[name] = true
	}
	p := w.survey()
	for r := range w.state.Ranges() {
		if held := p.Ranges[r.Lease.Holder]; held != nil && r.ID != lines {
			held[r.ID] = &adminapi.LocalRange{Role: "leading", Epoch: 1, TimeLeftMS: 5000}
		}
	}
	return p
}

const slowHolder = "Availability of 1 range is unknown: it needs n3, which is alive but did not answer this query " +
	"in time. Check again, or check the load and the admin address of n3"

const isolatedLeader = "Availability is unknown: n1 is cut off from n2 and n3. Check the network, and ask another " +
	"node with --endpoint"

// withSlowHolder returns a survey in which n3 leads a range and sends heartbeats, but has not answered.
func (w *world) withSlowHolder() *planner.Planner {
	w.addTopic("orders", 1, "n3", "n1", "n2")
	p := w.without()
	delete(p.Locals, "n3")
	delete(p.Ranges, "n3")
	p.Unreachable["n3"] = true
	return p
}

func (w *world) withFullDisks(nodes ...vtop.NodeName) *planner.Planner {
	p := w.without()
	for _, name := range nodes {
		p.Locals[name].FullDisk = &adminapi.LocalFullDisk{Path: "/data", NeededBytes: 64 << 20}
		p.Locals[name].LargestTopics = []adminapi.LocalTopicSize{
			{Topic: "lines", Bytes: 3 << 30}, {Topic: "logs", Bytes: 1 << 10}}
	}
	return p
}

// loseAndRebuild marks the replicas of n3 in some ranges lost, and rebuilds the first of them.
func (w *world) loseAndRebuild(ids []vtop.Range, rebuilt int) {
	n, _ := w.state.Node("n3")
	lost := &fsm.MarkReplicasLost{Node: "n3", Storage: n.Storage, Incarnation: 1, Reason: "its directory is gone"}
	for _, id := range ids {
		r, _ := w.state.Range(id)
		rep, _ := r.On("n3")
		lost.Items = append(lost.Items, fsm.LostReplica{Range: id, ReplicaID: rep.ID})
	}
	w.apply(lost)
	for _, old := range lost.Items[:rebuilt] {
		r, _ := w.state.Range(old.Range)
		w.apply(&fsm.SetTargets{At: 1, Items: []fsm.RangeTarget{
			{Range: r.ID, Nodes: r.Target, Transfer: fsm.Transfer{Origin: fsm.OriginHeal, Reason: "lost"}}}})
		change := func(c fsm.ChangeReplicas) {
			c.Range, c.Epoch, c.Config = r.ID, 1, r.ConfigVersion
			w.apply(&c)
			r, _ = w.state.Range(r.ID)
			w.apply(&fsm.ReportFloors{Items: []fsm.FloorReport{{Range: r.ID, Epoch: 1, Config: r.ConfigVersion}}})
		}
		change(fsm.ChangeReplicas{Change: fsm.AddLearner, Node: "n3"})
		change(fsm.ChangeReplicas{Change: fsm.RemoveVoter, ReplicaID: old.ReplicaID})
		change(fsm.ChangeReplicas{Change: fsm.PromoteLearner, ReplicaID: r.Learners()[0].ID})
		job, _ := w.state.ActiveRepair(r.ID, "n3")
		done := job.RepairProgress
		done.Outcome, done.Voter, done.Floor, done.LogEnd, done.Gap = fsm.OutcomeHealthy, true, 0, 0, 0
		w.apply(&fsm.UpdateRepairs{Node: "n3", Incarnation: 1, At: 2, Items: []fsm.RepairUpdate{
			{ID: job.ID, StepVersion: job.StepVersion, Step: fsm.RepairDone, Progress: done}}})
	}
}

// situations are checked for the first line, the kinds of all root causes in order, and texts of the first cause.
var situations = map[string]struct {
	build          func(*world) *planner.Planner
	summary, kinds string
	texts          []string
}{
	"healthy": {
		func(w *world) *planner.Planner { return w.without() },
		"All ranges take writes. No problems", "", nil,
	},
	"one node is down": {
		func(w *world) *planner.Planner { return w.without("n3") },
		"All ranges take writes. Degraded: n3 is down. Start n3", "node_down", []string{"lines/0 has 2 of 3"},
	},
	"two of three replicas are away": {
		func(w *world) *planner.Planner {
			w.addTopic("orders", 50, "n2", "n4", "n1")
			return w.without("n2", "n4")
		},
		"50 ranges take no writes: they need n2 or n4. Start one of them", "node_down",
		[]string{"n2 and n4 are down", "orders/0, orders/1, orders/2 and 47 more take no writes"},
	},
	"ranges need different nodes": {
		func(w *world) *planner.Planner {
			w.addTopic("audit", 1, "n2", "n4")
			w.addTopic("orders", 5, "n4")
			return w.without("n2", "n4")
		},
		"6 ranges take no writes: 5 of them need n4. Start n4", "node_down",
		[]string{"audit/0 takes no writes: it needs n2 and n4"},
	},
	"Raft has no majority": {
		func(w *world) *planner.Planner {
			w.noRaft = true
			return w.without("n2", "n3")
		},
		"lines/0 takes no writes: Raft has no majority without n2 or n3. Start one of them", "no_raft_leader node_down",
		[]string{"vtopd recover"},
	},
	"one Raft voter has lost its data, and another is down": {
		func(w *world) *planner.Planner {
			w.noRaft = true
			p := w.without("n3")
			p.Locals["n2"].RaftServerID = "n2/new"
			return p
		},
		"Writes stop within 10s: Raft has no majority without n3. Start n3", "no_raft_leader node_down", nil,
	},
	"only this node has lost the Raft leader": {
		func(w *world) *planner.Planner {
			w.noRaft = true
			p := w.without()
			p.Locals["n3"].RaftLeaderContact = true
			p.Ranges["n1"][lines].TimeLeftMS = 0
			return p
		},
		"Availability is unknown: n1 is cut off from the Raft leader. Ask n3 with --endpoint", "no_raft_leader", nil,
	},
	"Raft holds an election": {
		func(w *world) *planner.Planner {
			w.noRaft = true
			return w.without()
		},
		"Writes stop within 10s: Raft is electing a leader. Check again in a few seconds", "no_raft_leader", nil,
	},
	"Raft holds an election, which does not need a full voter": {
		func(w *world) *planner.Planner {
			w.noRaft = true
			p := w.without()
			p.Locals["n3"].FullDisk = &adminapi.LocalFullDisk{Path: "/data", NeededBytes: 64 << 20}
			return p
		},
		"Writes stop within 10s: Raft is electing a leader. Check again in a few seconds", "disk_full no_raft_leader", nil,
	},
	"Raft needs a full voter, because another has lost its Raft data": {
		func(w *world) *planner.Planner {
			w.noRaft = true
			p := w.without()
			p.Locals["n2"].RaftServerID = "another server"
			p.Locals["n3"].FullDisk = &adminapi.LocalFullDisk{Path: "/data", NeededBytes: 64 << 20}
			return p
		},
		"Writes stop within 10s: Raft has no leader. Free disk space on n3", "disk_full no_raft_leader", nil,
	},
	"a node restarts": {
		func(w *world) *planner.Planner {
			p := w.without("n3")
			p.Locals["n3"], p.Uptimes["n3"] = w.answer("n3", 0), 3*time.Second
			return p
		},
		"All ranges take writes. No problems", "", nil,
	},
	"a node that is needed is already starting": {
		func(w *world) *planner.Planner {
			p := w.without("n2", "n3")
			p.Uptimes["n3"] = 3 * time.Second
			return p
		},
		"lines/0 takes no writes: it needs n2 or n3. Wait for n3 to catch up", "node_down", nil,
	},
	"a node lost its files": {
		func(w *world) *planner.Planner {
			w.loseAndRebuild(w.addTopic("orders", 153, "n1", "n2", "n3"), 40)
			return w.without()
		},
		"All ranges take writes. Degraded: 153 ranges on n3: files are gone or incomplete; rebuilding, 40 done. " +
			"No action is needed",
		"replica_lost", []string{"113 of 154 ranges"},
	},
	"a rebuild is paused": {
		func(w *world) *planner.Planner {
			w.lose("n3")
			w.apply(&fsm.SetHeal{Paused: true, Why: "maintenance", At: 1})
			return w.without()
		},
		"All ranges take writes. Degraded: 1 range on n3: files are gone or incomplete; healing is paused. " +
			"Run vtopctl heal resume",
		"replica_lost heal_paused", nil,
	},
	"two of three replicas are lost": {
		func(w *world) *planner.Planner {
			w.lose("n2")
			w.lose("n3")
			return w.without()
		},
		"lines/0 takes no writes: it needs recovery, because too many replicas are lost. See vtopctl range recover --help",
		"replica_lost replica_lost", []string{"cannot be rebuilt without a majority"},
	},
	"one of two replicas is lost, and the other is only stopped": {
		func(w *world) *planner.Planner {
			w.loseAndRebuild(w.addTopic("orders", 1, "n4", "n3"), 0)
			return w.without("n4")
		},
		"orders/0 takes no writes: it needs n4. Start n4", "node_down replica_lost", nil,
	},
	"one of two replicas is lost, and the other is running": {
		func(w *world) *planner.Planner {
			w.loseAndRebuild(w.addTopic("orders", 5, "n1", "n2", "n3"), 5)
			w.loseAndRebuild(w.addTopic("audit", 1, "n4", "n3"), 0)
			return w.without()
		},
		"audit/0 takes no writes: it needs the remaining replica to take over. If this persists, see vtopctl heal status",
		"replica_lost", []string{"1 range on n3", "5 more already rebuilt"},
	},
	"a leader has no followers although all nodes are alive": {
		func(w *world) *planner.Planner {
			w.flows["n2"], w.flows["n3"] = "connecting", "refused"
			return w.without()
		},
		"lines/0 takes no writes: it needs n2 or n3. Check the vtopd log on n2 and n3", "range_unavailable", nil,
	},
	"a new leader waits for the first answer of a follower": {
		func(w *world) *planner.Planner {
			w.flows["n2"], w.flows["n3"] = "asked to follow", "refused"
			return w.without()
		},
		"lines/0 takes no writes: it needs a new leader to take over. Check again in a few seconds", "range_unavailable", nil,
	},
	"the network between two nodes is cut": {
		func(w *world) *planner.Planner {
			p := w.without("n3")
			p.Locals["n2"].Verdicts = []adminapi.LocalVerdict{{Node: "n3", Alive: true, Incarnation: 1}}
			return p
		},
		"All ranges take writes. Degraded: n3 cannot reach n1. Repair the network between the nodes", "network_cut",
		[]string{"n3 reaches n2 but not n1", "n3:9640", "n1:9640"},
	},
	"a node responds only on its admin port": {
		func(w *world) *planner.Planner {
			p := w.without("n3")
			p.Locals["n3"], p.Locals["n2"].Verdicts = w.answer("n3", time.Hour), p.Locals["n1"].Verdicts
			return p
		},
		"All ranges take writes. Degraded: n3 cannot reach n1 or n2. Repair the network between the nodes", "network_cut",
		[]string{"n3 is running but cannot reach n1 or n2"},
	},
	"a node is too busy to answer or to apply": {
		func(w *world) *planner.Planner {
			p := w.without("n3")
			p.Unreachable["n3"] = true
			p.RaftLeader.Verdicts = slices.DeleteFunc(p.RaftLeader.Verdicts,
				func(v adminapi.LocalVerdict) bool { return v.Node == "n3" })
			p.RaftLeader.Verdicts = append(p.RaftLeader.Verdicts,
				adminapi.LocalVerdict{Node: "n3", Incarnation: 1, SilentMS: 150, Reason: "metadata is out of date"})
			return p
		},
		"All ranges take writes. Degraded: see the problem below", "node_unfit",
		[]string{"metadata is out of date", "check the load of its machine"},
	},
	"clients overload the metadata": {
		func(w *world) *planner.Planner {
			p := w.without()
			for _, l := range p.Locals {
				l.Problems = backlogProblems(&admit.Backlog{Requests: 512, CatchUp: 1940 * time.Millisecond, Refusing: true,
					Way: admit.Commits, User: "User:ann", Percent: 98, Subject: admit.Top{Name: "sync-7", All: 500},
					Host: admit.Top{Name: "10.0.0.7", All: 3, Most: true}, ClientID: admit.Top{Name: "sync\x1b", All: 1}})
			}
			return p
		},
		"All ranges take writes. Degraded: clients change the metadata faster than the cluster can store it. See below",
		"metadata_backlog", []string{"512 requests wait for the Raft group, which needs 1.9s to catch up, and more are " +
			`refused. 98% of the work is offset commits of "User:ann", with the client id "sync\x1b", at 3 hosts, mostly ` +
			`"10.0.0.7", in 500 groups such as "sync-7"`, "commit less often"},
	},
	"a holder answers too late": {
		func(w *world) *planner.Planner { return w.withSlowHolder() }, slowHolder, "range_unavailable",
		[]string{"the state of orders/0 is unknown"},
	},
	"a holder answers too late, and the verdicts of the Raft leader are missing": {
		func(w *world) *planner.Planner {
			p := w.withSlowHolder()
			p.RaftLeader, p.Locals["n2"].Verdicts = nil, []adminapi.LocalVerdict{{Node: "n3", Alive: true, Incarnation: 1}}
			return p
		},
		slowHolder, "range_unavailable", nil,
	},
	"a machine is silent": {
		func(w *world) *planner.Planner {
			p := w.without("n3")
			p.Unreachable["n3"] = true
			return p
		},
		"All ranges take writes. Degraded: n3 is unreachable. Check the network and that machine", "node_down",
		[]string{"n3 is unreachable from n1, which reaches n2 and n4"},
	},
	"the responding node is isolated": {
		func(w *world) *planner.Planner {
			w.noRaft = true
			p := w.without("n2", "n3")
			p.Unreachable["n2"], p.Unreachable["n3"] = true, true
			return p
		},
		"Availability is unknown: n1 reaches no Raft majority without n2 or n3. Check the network and those machines",
		"no_raft_leader node_down", nil,
	},
	"the responding node is cut off from the Raft leader": {
		func(w *world) *planner.Planner {
			w.noRaft = true
			p := w.without()
			p.RaftLeader = p.Locals["n2"]
			p.RaftLeader.Verdicts = []adminapi.LocalVerdict{{Node: "n1", SilentMS: 9000}}
			p.Locals["n3"].Verdicts = p.RaftLeader.Verdicts
			return p
		},
		"Availability is unknown: n1 is cut off from the Raft leader. Ask n2 with --endpoint",
		"no_raft_leader network_cut", nil,
	},
	"the responding node is isolated, and has not noticed that it no longer leads Raft": {
		func(w *world) *planner.Planner {
			p := w.without("n2", "n3")
			p.Unreachable["n2"], p.Unreachable["n3"] = true, true
			return p
		},
		isolatedLeader, "node_down", []string{"the state of lines/0 is unknown"},
	},
	"the Raft leader reaches all nodes, but none reaches it": {
		func(w *world) *planner.Planner {
			p := w.without("n2", "n3")
			p.Locals["n2"], p.Locals["n3"] = w.answer("n2", time.Hour), w.answer("n3", time.Hour)
			return p
		},
		isolatedLeader, "network_cut", []string{"the state of lines/0 is unknown"},
	},
	"no node reaches the Raft leader, which is another node": {
		func(w *world) *planner.Planner {
			p := w.without()
			p.RaftLeader = p.Locals["n2"]
			p.RaftLeader.Verdicts = []adminapi.LocalVerdict{
				{Node: "n1", SilentMS: 9000}, {Node: "n2", Alive: true}, {Node: "n3", SilentMS: 9000}, {Node: "n4", Alive: true}}
			return p
		},
		"Availability is unknown: the Raft leader n2 is cut off from n1 and n3. Repair the network between the nodes",
		"network_cut", nil,
	},
	"the disk of a leader is full": {
		func(w *world) *planner.Planner {
			p := w.without()
			p.Locals["n1"].FullDisk = &adminapi.LocalFullDisk{Path: "/data", FreeBytes: 24 << 20, NeededBytes: 64 << 20}
			return p
		},
		"lines/0 takes no writes: it needs disk space. Delete topics or add space on n1", "disk_full",
		[]string{"/data needs 40 MiB more", "reads continue", "resume without a restart"},
	},
	"all disks are full": {
		func(w *world) *planner.Planner { return w.withFullDisks("n1", "n2", "n3") },
		"lines/0 takes no writes: it needs disk space on 2 of n1, n2 and n3. Delete topics, or add space on 2 of n1, n2 " +
			"and n3", "disk_full disk_full disk_full",
		[]string{"Largest topics there: lines (3.0 GiB), logs (1.0 KiB)", "retention.bytes"},
	},
	"only the leader has space": {
		func(w *world) *planner.Planner { return w.withFullDisks("n2", "n3") },
		"lines/0 takes no writes: it needs disk space on n2 or n3. Delete topics, or add space on n2 or n3",
		"disk_full disk_full", nil,
	},
	"a full disk has old replicas": {
		func(w *world) *planner.Planner {
			p := w.withFullDisks("n2", "n3")
			p.Locals["n2"].SetAside = &adminapi.SetAsideSummary{Count: 1, Bytes: 1 << 30, DeletableBytes: 1 << 30}
			return p
		},
		"lines/0 takes no writes: it needs disk space on n2 or n3. Run vtopctl aside prune, delete topics, or add " +
			"space on n2 or n3", "disk_full disk_full", []string{"aside prune --node n2", "1.0 GiB of old replicas"},
	},
	"a node has just restarted on a full disk, and still counts as alive": {
		func(w *world) *planner.Planner {
			p := w.without()
			n, _ := w.state.Node("n3")
			delete(p.Locals, "n3")
			p.Add(n, 0, &adminapi.Local{UptimeMS: 500, Reason: "free 8.0 MiB", FullDisk: &adminapi.LocalFullDisk{}})
			if got := p.Nodes()[2]; got.Alive || got.Starting || got.DiskState != "full" || !p.Heal().Gone[0].DiskFull {
				w.t.Errorf("n3 is listed as %+v, and for healing as %+v", got, p.Heal().Gone)
			}
			return p
		},
		"All ranges take writes. Degraded: the disk of n3 is full. Free disk space there", "disk_full",
		[]string{"free 8.0 MiB", "starts by itself", "lines/0 has 2 of 3"},
	},
}

func TestStatus_Situations(t *testing.T) {
	for name, c := range situations {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			s := w.status(c.build(w))
			unavailable := strings.Contains(c.summary, "no writes") || strings.Contains(c.summary, "is unknown")
			if s.Summary != c.summary || (s.Health == "unavailable") != unavailable {
				t.Errorf("health %s, first line:\n got %s\nwant %s", s.Health, s.Summary, c.summary)
			}
			if all := fmt.Sprint(s.Causes, s.Problems); strings.Contains(c.summary, "is unknown") &&
				(strings.Contains(all, "no writes") || s.Counts.RangesUnknown != s.Counts.Ranges-s.Counts.RangesServing) {
				t.Errorf("the availability is unknown, but the status has %+v and %s", s.Counts, all)
			}
			var kinds []string
			for _, cause := range s.Causes {
				kinds = append(kinds, cause.Kind)
			}
			if strings.Join(kinds, " ") != c.kinds {
				t.Fatalf("causes are %+v, want %s", s.Causes, c.kinds)
			}
			for _, want := range c.texts {
				first := s.Causes[0]
				if !strings.Contains(first.Message+first.Hint+strings.Join(first.Symptoms, "\n"), want) {
					t.Errorf("%+v does not contain %q", first, want)
				}
			}
		})
	}
}

func TestStatus_NodeThatStartedAloneNamesTheOtherVoters(t *testing.T) {
	const want = "Availability is unknown: n1 is waiting for a Raft majority. Check that it can reach vtopd on n2 or n3"
	if got := diagnosis.NotReadySummary(newWorld(t), &adminapi.Status{ClusterID: "7f0c"}); got != want {
		t.Errorf("got %s", got)
	}
}
