package inspect

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/inspect/internal/planner"
	"github.com/vtop-log/vtop/cluster/inspect/internal/survey"
	"github.com/vtop-log/vtop/cluster/meta"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// status is what vtopctl status gets from a survey of w.
func (w *world) status(p *planner.Planner, copies ...meta.Copy) *adminapi.Status {
	leader, known := w.RaftLeader()
	if !known {
		leader = ""
	}
	s := &adminapi.Status{RaftLeader: string(leader), Health: "ok"}
	if w.state.Coordinator(0).Holder == "" {
		grants := &fsm.GrantCoordinators{}
		holder, _ := w.state.Node("n1")
		for slot := range fsm.Slot(fsm.GroupSlots) {
			grants.Items = append(grants.Items, fsm.CoordinatorGrant{Slot: slot, Holder: "n1",
				Incarnation: holder.Incarnation, Reason: "test"})
		}
		w.apply(grants)
		p.State = w.state
	}
	if w.summarize(p); p.DamagedTopics() == "" {
		for name, l := range p.Locals {
			p.Ranges[name] = survey.ReportedRanges(p.State, l)
		}
	}
	p.FillStatus(s, copies)
	return s
}

// summarize adds the summaries that the nodes would send for their replicas.
func (w *world) summarize(p *planner.Planner) {
	for name, l := range p.Locals {
		leases := map[vtop.Range]adminapi.LocalLease{}
		for r := range p.State.LeasesOf(name) {
			if own := p.Ranges[name][r.ID]; own != nil {
				leases[r.ID] = summarize(r, own)
			}
		}
		l.Leases = adminapi.GroupRanges(leases)
	}
}

func TestStatus_StaysSmallInALargeOutage(t *testing.T) {
	w := newWorld(t)
	w.addTopic("orders", 2*survey.MaxListed, "n1", "n2", "n4")
	p := w.without("n2", "n4")
	s := w.status(p)
	if s.Counts.RangesUnavailable != 2*survey.MaxListed || len(s.Problems) > survey.MaxListed+10 ||
		len(p.Locals["n1"].Leases) != 1 {
		t.Errorf("%+v with %d problems from %d groups", s.Counts, len(s.Problems), len(p.Locals["n1"].Leases))
	}
}

// about returns the kinds and texts of the problems whose subject is a node.
func about(s *adminapi.Status, node string) (kinds []string, text string) {
	for _, p := range s.Problems {
		if p.Subject == node {
			kinds = append(kinds, p.Kind)
			text += p.Message + "\n" + p.Hint + "\n"
		}
	}
	return kinds, text
}

// answer returns the response of a node with its registered disk and the given uptime.
func (w *world) answer(name vtop.NodeName, up time.Duration) *adminapi.Local {
	n, _ := w.state.Node(name)
	return &adminapi.Local{Node: string(name), StorageID: n.Storage.String(), Generation: w.state.Cluster().Generation,
		UptimeMS: up.Milliseconds()}
}

// I12: only a process with the registered disk and the current generation counts as the node.
func TestSurvey_OnlyTheRegisteredDiskCountsAsTheNode(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*adminapi.Local)
		other  string
	}{
		"the node":                            {func(*adminapi.Local) {}, ""},
		"it does not know its generation yet": {func(l *adminapi.Local) { l.Generation = 0 }, ""},
		"another node has taken the address":  {func(l *adminapi.Local) { l.Node = "n9" }, "is in use by node n9"},
		"its disk was emptied": {func(l *adminapi.Local) { l.StorageID = uuid(9).String() },
			"unregistered data directory"},
		"it missed a recovery of the metadata": {func(l *adminapi.Local) { l.Generation = 2<<32 | 5 },
			"generation 2-00000005"},
		"it has not opened its disk yet": {func(l *adminapi.Local) { l.Node = "" },
			"started 1m0s ago and is not serving yet"},
	} {
		w := newWorld(t)
		s := survey.New(w)
		l := w.answer("n2", time.Minute)
		c.change(l)
		n, _ := w.state.Node("n2")
		s.Add(n, vtop.Generation(w.state.Cluster().Generation), l)
		if (s.Locals["n2"] != nil) != (c.other == "") || !strings.Contains(s.OtherProcesses["n2"], c.other) {
			t.Errorf("%s: counted %t, other process %q, want %q", name, s.Locals["n2"] != nil, s.OtherProcesses["n2"], c.other)
		}
		if c.other == "" {
			continue
		}
		w.down["n2"] = true
		p := w.survey()
		p.OtherProcesses = s.OtherProcesses
		if kinds, text := about(w.status(p), "n2"); !slices.Equal(kinds, []string{"node_unfit"}) ||
			!strings.Contains(text, c.other) {
			t.Errorf("%s: status reports %v: %s", name, kinds, text)
		}
	}
}

// A node whose disk was emptied is one problem, with one thing to do: its registered disk is missing, and the new one
// waits.
func TestStatus_EmptiedDiskIsOneProblem(t *testing.T) {
	for _, judged := range []bool{true, false} {
		w := newWorld(t)
		old, _ := w.state.Node("n2")
		id := old.Identity
		id.Storage, id.RaftID, id.BootNonce, id.Addresses.Peer = uuid(900), "raft-other", uuid(901), "n2:9999"
		_, _ = w.propose(&fsm.RegisterNode{Name: "n2", Identity: id}) // refused, and noted
		look := func() *planner.Planner {
			p := w.survey()
			if !judged { // no Raft leader
				p.RaftLeader = nil
			}
			return p
		}
		if kinds, text := about(w.status(look()), "n2"); !slices.Equal(kinds, []string{"node_pending"}) ||
			!strings.Contains(text, "stop the other vtopd") {
			t.Errorf("the registered disk runs, judged %t: %v: %s", judged, kinds, text)
		}
		w.down["n2"] = true
		p := look()
		p.OtherProcesses["n2"] = "vtopd is running there with an unregistered data directory"
		s := w.status(p)
		if kinds, text := about(s, "n2"); !slices.Equal(kinds, []string{"node_pending"}) ||
			!strings.Contains(text, "its registered disk is offline") || !strings.Contains(text, "n2:9999") ||
			!strings.Contains(text, "vtopctl node replace n2 n2") {
			t.Errorf("the registered disk is gone, judged %t: %v: %s", judged, kinds, text)
		}
		if s.Nodes[1].Name != "n2" || s.Nodes[1].Alive || s.Counts.NodesAlive != 3 || s.Health != "degraded" {
			t.Errorf("judged %t: n2 counts as alive: %+v, %+v", judged, s.Nodes[1], s.Counts)
		}
	}
}

// A node that restarts is shown as starting, and is no problem before it has taken much longer than usual.
func TestStatus_StartingNodeIsNoProblem(t *testing.T) {
	w := newWorld(t)
	w.down["n3"] = true
	for _, up := range []time.Duration{3 * time.Second, time.Minute} {
		p := w.survey()
		p.Uptimes["n3"] = up
		p.OtherProcesses["n3"] = "started some time ago and is not serving yet"
		s := w.status(p)
		young := up < survey.StartTime
		if n := s.Nodes[2]; n.Starting != young || n.UptimeMS != up.Milliseconds() || (s.Health == "ok") != young {
			t.Errorf("started %s ago: %+v, health %s: %+v", up, n, s.Health, s.Problems)
		}
	}
}

// If a copy of a disk outlives the original, the status must not claim that the original is running.
func TestStatus_CopiedDiskOutlivesTheOriginal(t *testing.T) {
	w := newWorld(t)
	c := meta.Copy{Name: "n2", Original: "n2:9640", Copy: "n2:7777"}
	for _, down := range []bool{false, true} {
		w.down["n2"] = down
		s := w.status(w.survey(), c)
		_, text := about(s, "n2")
		want := "the node itself runs at n2:9640"
		if down {
			want = "the node itself ran at n2:9640 and no longer responds"
		}
		if !strings.Contains(text, want) || !strings.Contains(text, "n2:7777") {
			t.Errorf("the original is down: %t: %s", down, text)
		}
	}
}

// A range with only one replica left, as after a recovery of the metadata, is not healthy.
func TestStatus_MissingReplicasAreReported(t *testing.T) {
	w := newWorld(t)
	if s := w.status(w.survey()); s.Health != "ok" {
		t.Fatalf("a healthy cluster is %s: %+v", s.Health, s.Problems)
	}
	r := w.rng()
	w.apply(&fsm.RecoverRange{Range: lines, Keep: w.replica("n1"), Config: r.ConfigVersion, Epoch: r.LastEpoch, From: 100,
		To: 100, Reason: "two disks are gone"})
	w.apply(&fsm.GrantLeases{Items: []fsm.Grant{{Range: lines, Holder: "n1", Incarnation: 1, Expected: r.LastEpoch}}})
	w.apply(&fsm.StartEpochs{Items: []fsm.EpochStart{{Range: lines, Epoch: w.rng().LastEpoch, Start: 100}}})
	s := w.status(w.survey())
	if kinds, text := about(s, "replicas"); s.Health != "degraded" || s.Counts.RangesServing != 1 ||
		!slices.Equal(kinds, []string{"under_replicated"}) || !strings.Contains(text, "lines/0 has 1 of 3") {
		t.Errorf("health %s, %+v: %+v", s.Health, s.Counts, s.Problems)
	}
}

// A range takes writes only while most of its voters are alive and have lost nothing, whatever its holder believes.
func TestStatus_RangeWithoutAMajority(t *testing.T) {
	for name, c := range map[string]struct {
		down []vtop.NodeName
		lost []vtop.NodeName
		want string
	}{
		"all voters are usable": {},
		"one is down":           {down: []vtop.NodeName{"n3"}},
		"two are down":          {down: []vtop.NodeName{"n2", "n3"}, want: "1 of its 3 voters"},
		"one is down and one lost its files": {down: []vtop.NodeName{"n2"}, lost: []vtop.NodeName{"n3"},
			want: "1 of its 3 voters"},
		"a node without a replica is down": {down: []vtop.NodeName{"n4"}, lost: []vtop.NodeName{"n3"}},
	} {
		w := newWorld(t)
		for _, n := range c.lost {
			w.lose(n)
		}
		for _, n := range c.down {
			w.down[n] = true
		}
		s := w.status(w.survey())
		kinds, text := about(s, "lines/0")
		found := slices.Contains(kinds, "range_no_majority")
		if found != (c.want != "") || !strings.Contains(text, c.want) || found != (s.Counts.RangesUnavailable == 1) ||
			found != (s.Health == "unavailable") {
			t.Errorf("%s: health %s, %+v, %v: %s", name, s.Health, s.Counts, kinds, text)
		}
	}
}

// A disk may wait for a long time before it is admitted. Only then does its node send heartbeats, and get them once it
// has a vote. An ordinary restart excuses nothing.
func TestStatus_AdmittedNodeIsNoNetworkCut(t *testing.T) {
	for name, verdict := range map[string]adminapi.LocalVerdict{
		"its first heartbeat is due":       {Node: "n5", Incarnation: 7, SilentMS: 300_000},
		"a new voter has had no heartbeat": {Node: "n3", SilentMS: 300_000},
	} {
		for _, c := range []struct {
			start   vtop.Incarnation
			ago, up time.Duration
			cut     bool
		}{
			{1, time.Second, 4 * time.Minute, false}, {2, time.Second, 4 * time.Minute, false},
			{1, time.Minute, 4 * time.Minute, true}, {2, 29 * time.Second, 31 * time.Second, true},
		} {
			w := newWorld(t)
			w.apply(&fsm.RegisterNode{Name: "n5", At: time.Now().Add(-c.ago).UnixMilli(), Identity: fsm.Identity{
				Storage: uuid(900), RaftID: "raft-n5", Incarnation: c.start, BootNonce: uuid(901), MaxLevel: fsm.LevelFirst}})
			p := w.without()
			p.Locals["n5"], p.Uptimes["n5"] = w.answer("n5", c.up), c.up
			p.Locals["n2"].Verdicts = []adminapi.LocalVerdict{verdict}
			if got := p.CutBetween("n2", vtop.NodeName(verdict.Node)); got != c.cut {
				t.Errorf("%s, %s after start %d of n5: the network counts as cut: %t", name, c.ago, c.start, got)
			}
		}
	}
}
