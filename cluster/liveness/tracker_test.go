package liveness

import (
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
)

type handClock struct{ now time.Duration }

func (c *handClock) read() time.Duration { return c.now }

// pass lets time pass while the tracker is used regularly, as in a running process.
func (c *handClock) pass(tr *Tracker, d time.Duration) {
	for ; d > time.Second; d -= time.Second {
		c.now += time.Second
		tr.Now()
	}
	c.now += d
}

func newTestTracker() (*Tracker, *handClock) {
	c := &handClock{now: time.Hour}
	return NewTracker(Limits{Silence: 3 * time.Second, DiskStall: 2 * time.Second}, c.read), c
}

func TestTracker_SilenceIsJudgedByElapsedTime(t *testing.T) {
	tr, clock := newTestTracker()
	tr.Beat("n1", 1, Health{Incarnation: 4})
	clock.pass(tr, 3*time.Second)
	if v := tr.Verdict("n1"); !v.Alive {
		t.Fatalf("at the limit: %+v", v)
	}
	clock.now += time.Millisecond
	if v := tr.Verdict("n1"); v.Alive || v.Reason == "" {
		t.Fatalf("past the limit: %+v", v)
	}
	tr.Beat("n1", 2, Health{Incarnation: 4})
	if v := tr.Verdict("n1"); !v.Alive {
		t.Fatalf("after a new beat: %+v", v)
	}
}

func TestTracker_UnknownNodeGetsTheFullTimeout(t *testing.T) {
	tr, clock := newTestTracker()
	if !tr.Verdict("n1").Alive {
		t.Fatal("considered dead at the first look")
	}
	clock.pass(tr, 4*time.Second)
	if tr.Verdict("n1").Alive {
		t.Fatal("still alive without a beat for 4 s")
	}
}

func TestTracker_RefusedConnectionCountsImmediately(t *testing.T) {
	tr, _ := newTestTracker()
	tr.Beat("n1", 1, Health{Incarnation: 4})
	tr.Lost("n1", 4, false)
	if !tr.Verdict("n1").Alive {
		t.Fatal("a lost connection alone made the node dead")
	}
	tr.Lost("n1", 4, true)
	if tr.Verdict("n1").Alive {
		t.Fatal("connection refused, and still alive")
	}
	tr.Beat("n1", 1, Health{Incarnation: 5})
	if !tr.Verdict("n1").Alive {
		t.Fatal("the next incarnation is considered dead too")
	}
}

// A7: evidence and beats of an earlier incarnation don't affect the present one.
func TestTracker_IgnoresEarlierIncarnations(t *testing.T) {
	tr, _ := newTestTracker()
	tr.Beat("n1", 1, Health{Incarnation: 5})
	tr.Lost("n1", 4, true)
	if !tr.Verdict("n1").Alive {
		t.Fatal("the end of incarnation 4 ended incarnation 5")
	}
	if tr.Beat("n1", 99, Health{Incarnation: 4, Leaving: true}) {
		t.Fatal("a delayed beat of incarnation 4 was accepted")
	}
	if seq, incarnation := tr.Seq("n1"); seq != 1 || incarnation != 5 {
		t.Fatalf("seq %d of incarnation %d", seq, incarnation)
	}
}

func TestTracker_StalledOrLeavingIsUnfitButFullIsNot(t *testing.T) {
	tr, _ := newTestTracker()
	for name, c := range map[string]struct {
		health      Health
		alive, room bool
	}{
		"well":               {Health{}, true, true},
		"disk slow":          {Health{DiskStalled: 2 * time.Second}, true, true},
		"disk hung":          {Health{DiskStalled: 2*time.Second + 1}, false, false},
		"leaving":            {Health{Leaving: true}, false, false},
		"disk under reserve": {Health{NoSpace: true}, true, false},
	} {
		tr.Beat("n1", 1, c.health)
		if v := tr.Verdict("n1"); v.Alive != c.alive || v.HasRoom != c.room {
			t.Errorf("%s: %+v", name, v)
		}
	}
}

func TestTracker_NewDiskRestartsTheIncarnationCount(t *testing.T) {
	tr, _ := newTestTracker()
	old, young := vtop.StorageID{1}, vtop.StorageID{2}
	tr.Beat("n1", 7, Health{Storage: old, Incarnation: 3})
	tr.Lost("n1", 3, true)
	if !tr.Beat("n1", 1, Health{Storage: young, Incarnation: 1}) || !tr.Verdict("n1").Alive {
		t.Fatalf("beats of the disk that took over the name are ignored: %+v", tr.Verdict("n1"))
	}
	if v := tr.Verdict("n1"); v.Incarnation != 1 {
		t.Fatalf("incarnation %d, want that of the new disk", v.Incarnation)
	}
}

// H4: after a pause of the observer no node is considered dead because of the silence during the pause, whichever
// goroutine looks first. Refused connections remain known.
func TestTracker_OwnPauseRestartsTheTimeout(t *testing.T) {
	tr, clock := newTestTracker()
	for _, n := range []vtop.NodeName{"n1", "n2", "n3"} {
		tr.Beat(n, 1, Health{Incarnation: 4})
	}
	clock.pass(tr, 2900*time.Millisecond)
	tr.Lost("n2", 4, true)
	tr.Beat("n3", 2, Health{Incarnation: 4, DiskStalled: time.Minute})
	before, _ := tr.Now()
	clock.now += time.Hour
	for name, alive := range map[vtop.NodeName]bool{"n1": true, "n2": false, "n3": false} {
		if v := tr.Verdict(name); v.Alive != alive {
			t.Errorf("after a pause of the observer: %s is %+v", name, v)
		}
	}
	if now, slept := tr.Now(); now != before || slept != time.Hour {
		t.Errorf("awake for %s, asleep for %s", now-before, slept)
	}
	clock.pass(tr, 3*time.Second)
	if v := tr.Verdict("n1"); !v.Alive {
		t.Errorf("silent for the limit since: %+v", v)
	}
	clock.pass(tr, time.Millisecond)
	if v := tr.Verdict("n1"); v.Alive {
		t.Errorf("silent for more than the whole limit since: %+v", v)
	}
}

// H4: a gap shorter than half the silence limit is not a pause. Otherwise slow use of the tracker would keep dead
// nodes alive.
func TestTracker_ShortGapsCount(t *testing.T) {
	tr, clock := newTestTracker()
	tr.Beat("n1", 1, Health{Incarnation: 4})
	for range 2 {
		clock.now += 1500 * time.Millisecond
		tr.Now()
	}
	clock.now += time.Millisecond
	if v := tr.Verdict("n1"); v.Alive {
		t.Errorf("silent for more than the limit: %+v", v)
	}
}

// E9, I7: a node that sends beats but does not apply metadata may not know that it lost its lease. It becomes
// unfit when it has lacked an entry for the whole limit, measured by the index in its beats and not by their age.
// It is fit again when it has the entry.
func TestTracker_NodeWithStaleMetadataIsUnfit(t *testing.T) {
	clock := &handClock{}
	tr := NewTracker(Limits{Silence: 3 * time.Second, DiskStall: 2 * time.Second, Behind: 10 * time.Second}, clock.read)
	beat := func(applied uint64) Verdict {
		tr.Beat("n1", 1, Health{Incarnation: 1, Applied: applied})
		return tr.Verdict("n1")
	}
	for i := range uint64(10) { // from 0 s to 9 s this node applies 100 to 109
		tr.Applied(100 + i)
		if v := beat(5); !v.Alive {
			t.Fatalf("after %d s: %+v", i, v)
		}
		clock.now += time.Second
	}
	if v := beat(99); v.Alive || v.HasRoom ||
		v.Reason != "metadata is out of date: applied index 99, but index 100 was known 10s earlier" {
		t.Errorf("at 10 s with 99: %+v", v)
	}
	if v := beat(100); !v.Alive {
		t.Errorf("at 10 s with 100: %+v", v)
	}
	clock.pass(tr, 2*time.Second)
	if v := tr.Verdict("n1"); !v.Alive {
		t.Errorf("the index in its last beat was sufficient: %+v", v)
	}
	if v := beat(101); v.Alive {
		t.Errorf("at 12 s with 101: %+v", v)
	}
	tr.Beat("n1", 1, Health{Incarnation: 1, NoSpace: true})
	if v := tr.Verdict("n1"); v.Alive || !strings.HasPrefix(v.Reason, "no space on the data disk; ") {
		t.Errorf("without room: %+v", v)
	}
	clock.now += time.Hour
	if v := beat(0); !v.Alive {
		t.Errorf("after a pause of the observer: %+v", v)
	}
	clock.pass(tr, time.Minute)
	tr.Applied(200)
	if v := beat(0); !v.Alive {
		t.Errorf("a node must not need an entry that has just become known: %+v", v)
	}
}
