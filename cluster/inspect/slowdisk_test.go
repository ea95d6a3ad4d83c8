package inspect

import (
	"fmt"
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func TestStatus_SlowDisks(t *testing.T) {
	long := adminapi.LocalDisk{SyncUS: 503_000, OthersUS: 800, Long: true}
	slow, demoted, follows := long, long, long
	slow.Slow, demoted.Slow, follows.Slow = true, true, true
	demoted.Demoted, demoted.ReturnsMS, follows.FollowsLoad = true, 90_000, true
	for name, tc := range map[string]struct {
		disks         map[string]adminapi.LocalDisk
		problem, note string
	}{
		"demoted": {disks: map[string]adminapi.LocalDisk{"n2": demoted},
			problem: "503ms, and 800µs on the other nodes. Its leases"},
		"two": {disks: map[string]adminapi.LocalDisk{"n2": demoted, "n3": slow},
			problem: "1 range has no majority without it"},
		"load":      {disks: map[string]adminapi.LocalDisk{"n2": follows}, problem: "add nodes or faster disks"},
		"recovered": {disks: map[string]adminapi.LocalDisk{"n2": {Demoted: true, ReturnsMS: 61_000}}, note: "return in 1m1s"},
		"all":       {disks: map[string]adminapi.LocalDisk{"n1": long, "n2": long}, note: "up to 503ms on n1 and n2"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			p := w.without()
			for i, v := range p.RaftLeader.Verdicts {
				p.RaftLeader.Verdicts[i].Disk = tc.disks[v.Node]
			}
			s := w.status(p)
			if named := strings.Contains(s.Summary, "the disk of n2 is slow"); named != (tc.problem != "") ||
				!strings.Contains(fmt.Sprint(s.Problems), tc.problem) || !named && len(s.Problems) > 0 {
				t.Errorf("%s\nproblems %+v, want %q", s.Summary, s.Problems, tc.problem)
			}
			if !strings.Contains(fmt.Sprint(s.Notes), tc.note) {
				t.Errorf("notes %q, want %q", s.Notes, tc.note)
			}
		})
	}
}

// Before an upgrade is finalized, heartbeats have no sync times. Only the node itself knows that its disk is slow.
func TestStatus_SlowDiskBelowItsFeatureLevel(t *testing.T) {
	status := func(slow ...vtop.NodeName) *adminapi.Status {
		w := newWorld(t)
		p := w.without()
		for _, name := range slow {
			p.Locals[name].Verdicts = append(p.Locals[name].Verdicts,
				adminapi.LocalVerdict{Node: string(name), Alive: true, Disk: adminapi.LocalDisk{SyncUS: 503_000, Long: true}})
		}
		return w.status(p)
	}
	s := status("n2")
	if kinds, text := about(s, "n2"); fmt.Sprint(kinds) != "[slow_disk]" || !strings.Contains(text, "503ms") ||
		len(s.Notes) > 0 {
		t.Errorf("one disk: %v: %s, notes %q", kinds, text, s.Notes)
	}
	if s := status("n2", "n3", "n4"); len(s.Problems) > 0 || !strings.Contains(fmt.Sprint(s.Notes), "n2, n3 and n4") {
		t.Errorf("most disks: %+v, notes %q", s.Problems, s.Notes)
	}
}

// Syncs of over a second look like a short stall, and the node can fall behind with the metadata.
func TestStatus_VerySlowDisks(t *testing.T) {
	long := adminapi.LocalDisk{SyncUS: 1_500_000, OthersUS: 800, Long: true}
	slow := long
	slow.Slow, slow.Demoted = true, true
	for name, tc := range map[string]struct {
		verdict adminapi.LocalVerdict
		want    string
	}{
		"behind":          {adminapi.LocalVerdict{Disk: slow, Reason: "out of date"}, "slow_disk"},
		"behind, in sync": {adminapi.LocalVerdict{Disk: slow, Reason: "out of date", DiskStalledMS: 1400}, "slow_disk"},
		"hung":            {adminapi.LocalVerdict{Disk: slow, Reason: "stalled", DiskStalledMS: 7000}, "disk_stalled"},
		"like the others": {adminapi.LocalVerdict{Disk: long, Alive: true, DiskStalledMS: 1400}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			p := w.without()
			for i, v := range p.RaftLeader.Verdicts {
				if v.Node == "n2" {
					tc.verdict.Node, tc.verdict.Incarnation = v.Node, v.Incarnation
					p.RaftLeader.Verdicts[i] = tc.verdict
				}
			}
			var got adminapi.Problem
			for _, problem := range w.status(p).Problems {
				if problem.Subject == "n2" {
					got = problem
				}
			}
			if got.Kind != tc.want || !strings.Contains(got.Message, tc.verdict.Reason) {
				t.Errorf("got %+v, want %q with the reason %q", got, tc.want, tc.verdict.Reason)
			}
		})
	}
}
