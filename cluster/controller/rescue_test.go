package controller

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

const noRoom = -1

func (w *world) setRoom(bytes int64, nodes ...vtop.NodeName) {
	w.set(func() {
		for _, n := range nodes {
			w.room[n] = bytes
		}
	})
}

// obeyFor plays the nodes for a while.
func (w *world) obeyFor(d time.Duration) {
	for range d / time.Second {
		w.obey()
		w.pass(time.Second)
	}
}

// Equal shares would leave most ranges with two replicas on full disks.
func TestRescue_EveryRangeGetsAMajorityWithRoom(t *testing.T) {
	runHealing(t, healAfter, func(w *world) {
		w.wideTopic(11)
		w.setRoom(noRoom, "n1", "n2", "n3")
		w.spare("n4", "n5")
		w.obeyFor(3 * time.Minute)
		for r := range w.machine.State().Ranges() {
			if !slices.Contains(r.Target, "n4") || !slices.Contains(r.Target, "n5") || len(r.Replicas) != 3 {
				t.Errorf("range %s has the target %v and the replicas %v", r.ID, r.Target, r.Replicas)
			}
		}
		// The old disks get a little room, in which no open segment is certain to fit.
		w.setRoom(1<<20, "n1", "n2", "n3")
		before, _ := w.holds()
		w.obeyFor(5 * time.Minute)
		if now, _ := w.holds(); now["n4"] != before["n4"] || now["n5"] != before["n5"] {
			t.Errorf("the replicas %v became %v: some went back to disks that are almost full", before, now)
		}
		w.setRoom(1<<40, "n1", "n2", "n3")
		w.obeyFor(5 * time.Minute)
		if now, _ := w.holds(); now["n4"] > 8 || now["n5"] > 8 {
			t.Errorf("all disks have room, but the nodes hold %v", now)
		}
	})
}

func TestRescue_WaitsAndKeepsTheLeadersReplica(t *testing.T) {
	runHealing(t, healAfter, func(w *world) {
		w.pass(time.Second)
		w.startAll()
		w.spare("n4", "n5")
		w.pass(time.Minute)
		w.setRoom(noRoom, "n1", "n2", "n3")
		w.pass(20 * time.Second)
		w.noJob("the disks have only just become full")
		w.must(&fsm.SetBalance{Paused: true, Why: "at night"})
		w.pass(time.Minute)
		w.noJob("balancing is paused")
		w.must(&fsm.SetBalance{})
		w.pass(time.Minute)
		if jobs := w.jobs(); len(jobs) != 1 || jobs[0].Replace == w.rangeOf().Lease.Holder {
			t.Fatalf("jobs %+v, want one that replaces a follower of %s", jobs, w.rangeOf().Lease.Holder)
		}
		// The first move frees enough space.
		w.obey()
		w.setRoom(1<<20, "n1", "n2", "n3")
		w.pass(5 * time.Minute)
		w.noJob("the range takes writes")
	})
}

func TestRescue_LeavesADestinationThatBecomesFull(t *testing.T) {
	runHealing(t, healAfter, func(w *world) {
		w.pass(time.Second)
		w.startAll()
		w.spare("n4", "n5")
		w.setRoom(noRoom, "n1", "n2", "n3")
		w.pass(time.Minute)
		w.setRoom(noRoom, "n4")
		w.pass(time.Minute)
		if jobs := w.jobs(); len(jobs) != 1 || jobs[0].Destination != "n5" {
			t.Fatalf("jobs %+v, want one to n5", jobs)
		}
	})
}

// The other voter of two has no room for the holder's last records, so it could never start an epoch.
func TestRescue_DrainingNodeLeadsIfNoOtherCan(t *testing.T) {
	runHealing(t, healAfter, func(w *world) {
		id := vtop.Range{Topic: vtop.UUID{8}}
		expect := func(what string, want vtop.NodeName) {
			t.Helper()
			w.pass(2 * time.Second)
			w.startAll()
			if r, _ := w.machine.State().Range(id); !r.Lease.HeldBy(want, w.alive[want]) {
				t.Fatalf("%s: the lease is %+v, want it on %s", what, r.Lease, want)
			}
		}
		w.must(&fsm.CreateTopic{ID: id.Topic, Name: "two", Ranges: [][]vtop.NodeName{{"n2", "n3"}}, At: 1})
		expect("at first", "n2")
		w.set(func() {
			w.ends["n2"] = []LogEnd{{Range: id, End: 12, LastEpoch: 1}}
			w.ends["n3"] = []LogEnd{{Range: id, End: 10, LastEpoch: 1}}
		})
		w.setRoom(noRoom, "n1", "n2", "n3")
		w.pass(time.Second)
		w.must(&fsm.UpdateNode{Name: "n2", State: fsm.NodeDraining})
		expect("n2 is draining", "n2")
		w.register("n2", 2)
		expect("n2 has restarted", "n2")
		w.setRoom(1<<30, "n3")
		expect("n3 has room, and lacks records", "n2")
		w.set(func() { w.ends["n3"] = w.ends["n2"] })
		expect("n3 has room and all records", "n3")
	})
}

// A new holder starts its epoch with any majority. If that lacks the old holder, its records with acks=1 are gone.
func TestRescue_LeaseWaitsForTheRecordsOfARunningHolder(t *testing.T) {
	id := vtop.Range{Topic: vtop.UUID{8}}
	for name, move := range map[string]func(*world){
		"the holder is drained": func(w *world) { w.must(&fsm.UpdateNode{Name: "n2", State: fsm.NodeDraining}) },
		"a follower gets room":  func(w *world) { w.setRoom(1<<20, "n3") },
	} {
		t.Run(name, func(t *testing.T) {
			runHealing(t, healAfter, func(w *world) {
				expect := func(what string, want vtop.NodeName) {
					t.Helper()
					w.pass(2 * time.Second)
					w.startAll()
					if r, _ := w.machine.State().Range(id); r.Lease.Holder != want {
						t.Fatalf("%s: the lease is %+v, want it on %s", what, r.Lease, want)
					}
				}
				logEnd := func(node vtop.NodeName, end vtop.Offset) {
					w.set(func() { w.ends[node] = []LogEnd{{Range: id, End: end, LastEpoch: 1}} })
				}
				w.must(&fsm.CreateTopic{ID: id.Topic, Name: "three", Ranges: [][]vtop.NodeName{{"n2", "n3", "n1"}}, At: 1})
				expect("at first", "n2")
				logEnd("n1", 9)
				logEnd("n2", 12)
				logEnd("n3", 10)
				w.setRoom(noRoom, "n1", "n3")
				w.pass(time.Second)
				w.setRoom(noRoom, "n2")
				w.pass(time.Second)
				var refusal *TransferError
				if _, err := w.control.Transfer(context.Background(), id, "n3", 0); !errors.As(err, &refusal) {
					t.Errorf("a transfer to n3 returned %v, want a refusal", err)
				}
				move(w)
				expect("n3 lacks two records", "n2")
				logEnd("n3", 12)
				expect("n3 has all records", "n3")
			})
		})
	}
}

// One full disk stops a range if another voter is down, and healing would begin only after --heal-after.
func TestRescue_NodeThatIsDownHasNoRoom(t *testing.T) {
	runHealing(t, 10*time.Minute, func(w *world) {
		w.pass(time.Second)
		w.startAll()
		w.spare("n4")
		w.setRoom(noRoom, "n2")
		w.pass(time.Minute)
		w.hush("n3")
		w.pass(20 * time.Second)
		w.startAll()
		w.noJob("n3 may only be restarting")
		w.pass(20 * time.Second)
		if job := w.oneJob(); job.Replace != "n2" || job.Destination != "n4" {
			t.Fatalf("job %+v, want one from n2 to n4", job)
		}
	})
}

// vtopctl plans the moves without the room of the disks, and would announce the next one for an hour.
func TestBalance_SaysThatADiskHasTooLittleRoom(t *testing.T) {
	runHealing(t, healAfter, func(w *world) {
		w.wideTopic(7)
		for r := range w.machine.State().Ranges() {
			w.must(floors(r, r.ConfigVersion, 10))
		}
		w.setRoom(noRoom, "n4")
		w.spare("n4")
		w.pass(time.Minute)
		w.setRoom(1<<20, "n4")
		w.obeyFor(2 * time.Minute)
		if why := w.control.Healing().Balancing.Blocked; !strings.Contains(why, "too little room") {
			t.Errorf("the reason is %q", why)
		}
		w.setRoom(1<<40, "n4")
		w.obeyFor(3 * time.Minute)
		if held, _ := w.holds(); held["n4"] == 0 || w.control.Healing().Balancing.Blocked != "" {
			t.Errorf("the nodes hold %v; %+v", held, w.control.Healing())
		}
	})
}
