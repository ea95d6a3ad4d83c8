package inspect

import (
	"strings"
	"testing"

	"github.com/vtop-log/vtop/cluster/inspect/internal/diagnosis"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// I12: a node without heartbeats is down only if its admin port does not respond either. Advice to start a
// running node wastes the operator's time.
func TestStatus_NodeThatAnswersIsNotDown(t *testing.T) {
	for _, answers := range []bool{false, true} {
		w := newWorld(t)
		w.down["n3"] = true
		p := w.survey()
		if answers {
			p.Locals["n3"] = &adminapi.Local{Node: "n3"}
		}
		s := &adminapi.Status{Nodes: []adminapi.Node{{Name: "n3", State: "active", PeerAddr: "n3:9640"}}}
		p.CheckNodes(s)
		want, words := "node_down", "start vtopd"
		if answers {
			want, words = "node_unfit", "n3:9640"
		}
		if len(s.Problems) != 1 || s.Problems[0].Kind != want || !strings.Contains(s.Problems[0].Hint, words) ||
			s.Problems[0].Message != "silent for 1h" {
			t.Errorf("answers %t: %+v, want %s that says %q", answers, s.Problems, want, words)
		}
	}
}

// Old replicas are the first thing to delete from a full disk, because no record is lost with them.
func TestStatus_AFullDiskNamesWhatAPruneFrees(t *testing.T) {
	for deletable, want := range map[int64]string{
		20 << 20: "run 'vtopctl aside prune --node n3', which deletes 20 MiB of old replicas and loses no records. " +
			"If that is too little, delete topics",
		0: "delete topics",
	} {
		p := newWorld(t).survey()
		p.Locals["n3"] = &adminapi.Local{Node: "n3", FullDisk: &adminapi.LocalFullDisk{NeededBytes: 64 << 20},
			SetAside: &adminapi.SetAsideSummary{Count: 2, Bytes: 30 << 20, DeletableBytes: deletable}}
		s := &adminapi.Status{Nodes: []adminapi.Node{{Name: "n3", State: "active", Alive: true}}}
		if p.CheckNodes(s); len(s.Problems) != 1 || !strings.HasPrefix(s.Problems[0].Hint, want) {
			t.Errorf("got %+v, want a hint that begins with %q", s.Problems, want)
		}
	}
}

// A full disk is listed with its path and before its symptoms, even without a Raft leader.
func TestStatus_FullDisksComeFirst(t *testing.T) {
	w := newWorld(t)
	p := w.survey()
	p.RaftLeader = nil
	p.Locals["n3"] = &adminapi.Local{Node: "n3",
		FullDisk: &adminapi.LocalFullDisk{Path: "/data/n3", NeededBytes: 64 << 20, RaftBytes: 16 << 20}}
	s := &adminapi.Status{
		Nodes:    []adminapi.Node{{Name: "n3", State: "active", Alive: true}},
		Problems: []adminapi.Problem{{Kind: "no_raft_leader"}},
	}
	p.CheckNodes(s)
	diagnosis.SortProblems(s.Problems)
	if len(s.Problems) != 2 || s.Problems[0].Kind != "disk_full" ||
		s.Problems[0].Message != "/data/n3 needs 64 MiB more (0 B free, 64 MiB reserve). Until then the node accepts "+
			"no records; reads continue, and 16 MiB are set aside for deleting topics and moving leases" {
		t.Errorf("%+v", s.Problems)
	}
}
