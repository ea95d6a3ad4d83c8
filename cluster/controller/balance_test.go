package controller

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// obey plays the leaders of ranges and the destinations of repairs: it makes the replicas match the targets, as far
// as the leases allow.
func (w *world) obey() {
	w.t.Helper()
	w.startAll()
	for _, j := range w.jobs() {
		w.step(j, fsm.RepairAdopting)
		r, _ := w.machine.State().Range(j.Range)
		w.must(floors(r, r.ConfigVersion, 10))
		learner := w.changeIn(r, fsm.AddLearner, j.Destination, 0)
		r, _ = w.machine.State().Range(j.Range)
		w.changeIn(r, fsm.PromoteLearner, "", learner)
		w.step(j, fsm.RepairDone)
		synctest.Wait()
	}
	for r := range w.machine.State().Ranges() {
		for _, rep := range r.Replicas {
			if r.Started && rep.Node != r.Lease.Holder && !slices.Contains(r.Target, rep.Node) {
				w.must(floors(r, r.ConfigVersion, 10))
				w.changeIn(r, fsm.RemoveVoter, "", rep.ID)
				synctest.Wait()
			}
		}
	}
}

// holds counts the replicas and the leases of each node.
func (w *world) holds() (replicas, leases map[vtop.NodeName]int) {
	replicas, leases = map[vtop.NodeName]int{}, map[vtop.NodeName]int{}
	for r := range w.machine.State().Ranges() {
		leases[r.Lease.Holder]++
		for _, rep := range r.Replicas {
			replicas[rep.Node]++
		}
	}
	return replicas, leases
}

// wideTopic creates and starts ranges on n1, n2 and n3, which take turns as the preferred leader.
func (w *world) wideTopic(ranges int) {
	cmd := &fsm.CreateTopic{ID: vtop.UUID{8}, Name: "wide", At: 1}
	for i := range ranges {
		nodes := []vtop.NodeName{"n1", "n2", "n3"}
		cmd.Ranges = append(cmd.Ranges, append(nodes[i%3:], nodes[:i%3]...))
	}
	w.must(cmd)
	w.pass(time.Second)
	w.startAll()
	w.set(func() {
		for r := range w.machine.State().Ranges() {
			for _, n := range []vtop.NodeName{"n1", "n2", "n3", "n4"} {
				w.ends[n] = append(w.ends[n], LogEnd{Range: r.ID, End: 10, LastEpoch: 1})
			}
		}
	})
}

// A node that joins gets its share of replicas and leases, a few ranges at a time, and then nothing moves any
// more. Balancing waits while it is paused, while a node is down, and while a range needs a repair.
func TestBalance_NodeThatJoinsGetsItsShare(t *testing.T) {
	runHealing(t, healAfter, func(w *world) {
		w.wideTopic(15)
		w.must(&fsm.SetBalance{Paused: true, Why: "at night"})
		w.spare("n4")
		w.pass(2 * time.Minute)
		w.noJob("paused")
		w.hush("n3")
		w.pass(5 * time.Second)
		w.must(&fsm.SetBalance{})
		w.pass(healAfter / 2)
		w.noJob("n3 is away")
		if why := w.control.Healing().Balancing.Blocked; !strings.HasPrefix(why, "n3 holds replicas") {
			t.Errorf("n3 is away, and the reason is %q", why)
		}
		w.set(func() { w.silent["n3"] = false })
		w.startAll()
		w.pass(20 * time.Second)
		if jobs := w.jobs(); len(jobs) != 2 || jobs[0].Origin != fsm.OriginBalance || jobs[0].Destination != "n4" ||
			jobs[1].Destination != "n4" {
			t.Fatalf("jobs %+v, want two to n4", jobs)
		}
		for range 40 {
			w.obey()
			w.pass(11 * time.Second)
		}
		replicas, leases := w.holds()
		for _, n := range []vtop.NodeName{"n1", "n2", "n3", "n4"} {
			if replicas[n] != 12 || leases[n] != 4 {
				t.Errorf("%d replicas and %d leases on %s, want 12 and 4", replicas[n], leases[n], n)
			}
		}
		w.noJob("all nodes hold their share")
		last := w.machine.State().Cluster()
		repairs := slices.Collect(w.machine.State().Repairs())
		w.pass(10 * time.Minute)
		if now := slices.Collect(w.machine.State().Repairs()); len(now) != len(repairs) ||
			last != w.machine.State().Cluster() {
			t.Errorf("%d repairs became %d: replicas move back and forth", len(repairs), len(now))
		}
	})
}

// A fourth node joins three that hold 24 ranges. The first move starts at the announced time, and the new node never
// leads much more than its share.
func TestBalance_AnnouncesItsStartAndDoesNotOvershoot(t *testing.T) {
	runHealing(t, healAfter, func(w *world) {
		w.wideTopic(23)
		w.pass(2 * time.Minute)
		w.spare("n4")
		w.pass(2 * time.Second)
		left, settling := w.control.Healing().Balancing.Settling["n4"]
		if !settling {
			t.Fatalf("n4 has just joined, but balancing reports %+v", w.control.Healing().Balancing)
		}
		w.pass(left - 2*time.Second)
		w.noJob("the announced time has not come")
		w.pass(4 * time.Second)
		if len(w.jobs()) == 0 {
			t.Fatalf("no move has started 2s after the announced %s", left)
		}
		for range 400 {
			w.obey()
			w.pass(time.Second)
			if _, leases := w.holds(); leases["n4"] > 7 || max(leases["n1"], leases["n2"], leases["n3"]) > 9 {
				t.Fatalf("the leases are %v; the shares were 8, and are now 6", leases)
			}
		}
		if replicas, leases := w.holds(); replicas["n4"] != 18 || leases["n4"] != 6 {
			t.Errorf("the replicas are %v and the leases %v, want 18 and 6 on n4", replicas, leases)
		}
	})
}
