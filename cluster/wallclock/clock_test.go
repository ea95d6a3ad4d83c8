package wallclock

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
)

const day = 24 * time.Hour

// world has some Raft voters whose clocks the test can set.
type world struct {
	t       *testing.T
	elapsed time.Duration
	names   []vtop.NodeName
	wrong   map[vtop.NodeName]time.Duration // by how much each clock is ahead of the true time
	clocks  map[vtop.NodeName]*Clock
}

var start = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func newWorld(t *testing.T, voters int) *world {
	w := &world{t: t, wrong: map[vtop.NodeName]time.Duration{}, clocks: map[vtop.NodeName]*Clock{}}
	for i := range voters {
		w.names = append(w.names, vtop.NodeName(fmt.Sprintf("n%d", i+1)))
	}
	for _, name := range w.names {
		w.restart(name)
	}
	w.compare()
	return w
}

func (w *world) now() time.Time { return start.Add(w.elapsed) }

func (w *world) restart(name vtop.NodeName) {
	booted := w.elapsed // monotonic clocks have nothing in common
	w.clocks[name] = New(Config{
		Self: name, Voters: func() []vtop.NodeName { return w.names },
		Wall:      func() time.Time { return w.now().Add(w.wrong[name]) },
		Monotonic: func() time.Duration { return time.Hour + w.elapsed - booted },
	})
}

// compare makes every node ask every other voter for its time.
func (w *world) compare() {
	for name, c := range w.clocks {
		_, _ = c.Expiry() // as the duties do, every second
		for _, other := range w.names {
			if other != name && w.clocks[other] != nil {
				c.Heard(other, c.cfg.Monotonic(), w.clocks[other].Report())
			}
		}
	}
}

// pass lets time pass, and the nodes compare their clocks meanwhile.
func (w *world) pass(d time.Duration) {
	for end := w.elapsed + d; w.elapsed < end; {
		w.elapsed = min(end, w.elapsed+10*time.Minute)
		w.compare()
	}
}

// expire checks on which nodes data may expire, and that they use the right time.
func (w *world) expire(when string, want ...vtop.NodeName) {
	w.t.Helper()
	may := map[vtop.NodeName]bool{}
	for _, name := range want {
		may[name] = true
	}
	for _, name := range w.names {
		if w.clocks[name] == nil {
			continue
		}
		r, err := w.clocks[name].Expiry()
		if may[name] != (err == nil) {
			w.t.Errorf("%s: data may expire on %s: %t (%v), want %t", when, name, err == nil, err, may[name])
		}
		if err == nil && !r.Now.Equal(w.now().Add(w.wrong[name])) {
			w.t.Errorf("%s: %s expires by %s, its clock shows %s", when, name, r.Now, w.now().Add(w.wrong[name]))
		}
	}
}

// stores checks the times that the nodes would store.
func (w *world) stores(when string, off time.Duration, names ...vtop.NodeName) {
	w.t.Helper()
	for _, name := range names {
		if got := w.clocks[name].Now().Sub(w.now()); (got - off).Abs() > Tolerance {
			w.t.Errorf("%s: %s stores a time that is %s off, want %s", when, name, got, off)
		}
	}
}

// The clock is wrong for a few seconds between two comparisons. The next check must notice this.
func TestClock_JumpIsSeenWithoutAnotherComparison(t *testing.T) {
	for _, by := range []time.Duration{8 * day, -8 * day, 2 * time.Minute} {
		w := newWorld(t, 3)
		w.expire("at first", "n1", "n2", "n3")
		w.wrong["n1"] = by
		w.expire("n1 set", "n2", "n3")
		w.stores("n1 set", 0, "n1", "n2", "n3")
		w.compare()
		w.expire("n1 set and compared", "n2", "n3")
		w.stores("n1 set and compared", 0, "n1", "n2", "n3")
		w.wrong["n1"] = 0
		w.expire("n1 right again", "n1", "n2", "n3")
	}
}

func TestClock_WrongFromTheStart(t *testing.T) {
	w := newWorld(t, 3)
	w.wrong["n1"] = -8 * day
	w.restart("n1")
	if _, err := w.clocks["n1"].Expiry(); !errors.Is(err, ErrNotCompared) {
		t.Errorf("before any comparison: %v, want %v", err, ErrNotCompared)
	}
	w.compare()
	w.expire("n1 started with a wrong clock", "n2", "n3")
	w.stores("n1 started with a wrong clock", 0, "n1", "n2", "n3")
	w.pass(3 * SettleTime)
	w.expire("n1 wrong for days", "n2", "n3")
	w.wrong["n1"] = 0
	w.expire("n1 corrected: the others confirm it immediately", "n1", "n2", "n3")
}

func TestClock_DifferenceIsReported(t *testing.T) {
	w := newWorld(t, 3)
	w.wrong["n1"] = 8*day + time.Hour
	_, err := w.clocks["n1"].Expiry()
	var differs *DiffersError
	if !errors.As(err, &differs) || len(differs.Others) != 2 || differs.Others[0] != (Difference{"n2", w.wrong["n1"]}) ||
		differs.Set != w.wrong["n1"] {
		t.Fatalf("%+v", err)
	}
	for _, want := range []string{"set forward by 8d1h", "8d1h ahead of n2's", "8d1h ahead of n3's"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%q does not say %q", err, want)
		}
	}
}

// If one bad source sets all clocks, or there is only one node, nobody can know which time is right. So nothing
// expires for a day.
func TestClock_AllClocksSetTogether(t *testing.T) {
	for _, voters := range []int{1, 2, 3} {
		w := newWorld(t, voters)
		for _, name := range w.names {
			w.wrong[name] = 8 * day
		}
		w.expire("all set")
		w.pass(SettleTime - time.Hour)
		w.expire("all set for less than a day")
		for _, name := range w.names {
			w.wrong[name] = 0
		}
		w.compare()
		w.expire("all right again", w.names...)

		for _, name := range w.names {
			w.wrong[name] = 8 * day
		}
		w.pass(SettleTime + time.Hour)
		w.expire("all set for more than a day", w.names...)
	}
}

// A process that starts while all clocks are wrong has not seen them jump. The other voters don't confirm its
// time.
func TestClock_RestartDoesNotMakeAWrongTimeRight(t *testing.T) {
	w := newWorld(t, 3)
	for _, name := range w.names {
		w.wrong[name] = 8 * day
	}
	w.compare()
	w.elapsed += time.Minute
	w.restart("n1")
	w.pass(time.Hour)
	w.expire("all set, n1 started again")
	// Case: the new time is right, and an operator confirms it by restarting a majority.
	w.restart("n2")
	w.compare()
	w.expire("all set, n1 and n2 started again", "n1", "n2", "n3")
}

func TestClock_TwoNodesThatDiffer(t *testing.T) {
	w := newWorld(t, 2)
	w.wrong["n1"] = 8 * day
	w.restart("n1")
	w.compare()
	w.expire("they differ")
	w.stores("they differ: the later time keeps more", 8*day, "n1", "n2")
	w.pass(time.Minute)
	w.wrong["n1"] = 0
	w.compare()
	w.compare()
	w.expire("they agree again", "n1", "n2")
}

// The last report of a node that is down still counts.
func TestClock_DownNode(t *testing.T) {
	w := newWorld(t, 3)
	delete(w.clocks, "n3")
	w.wrong["n2"] = 8 * day
	w.compare()
	w.expire("n3 down, n2 wrong", "n1")
}

func TestClock_LateAnswerIsIgnored(t *testing.T) {
	w := newWorld(t, 3)
	w.restart("n1")
	c := w.clocks["n1"]
	for _, other := range []vtop.NodeName{"n2", "n3"} {
		sent := c.cfg.Monotonic()
		reported := w.clocks[other].Report()
		w.elapsed += 5 * time.Minute // the process was stopped before it read the answer
		c.Heard(other, sent, reported)
	}
	if _, err := c.Expiry(); !errors.Is(err, ErrNotCompared) {
		t.Errorf("%v, want %v", err, ErrNotCompared)
	}
}

func TestClock_ProvenAfterADayWithoutABreak(t *testing.T) {
	w := newWorld(t, 3)
	proven := func() bool { r, err := w.clocks["n1"].Expiry(); return err == nil && r.Proven }
	w.pass(SettleTime - time.Hour)
	if proven() {
		t.Error("proven before a day has passed")
	}
	w.wrong["n1"] = time.Hour
	w.compare()
	w.wrong["n1"] = 0
	w.pass(2 * time.Hour)
	if proven() {
		t.Error("proven although the clock was set meanwhile")
	}
	w.pass(SettleTime)
	if !proven() {
		t.Error("not proven after a day without a break")
	}
}

// A busy machine can suspend the thread between two looks at its clocks.
func TestNow_IgnoresAPauseInsideACheck(t *testing.T) {
	zero := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for pausedAt := 1; pausedAt <= 3; pausedAt++ {
		var elapsed time.Duration
		looks := 0
		look := func() time.Duration {
			if looks++; looks == pausedAt {
				elapsed += 50 * time.Millisecond
			}
			return elapsed
		}
		c := New(Config{Self: "n1", Monotonic: look, Wall: func() time.Time { return zero.Add(look()) }})
		if off := c.Now().Sub(zero.Add(elapsed)); off != 0 {
			t.Errorf("after a pause before look %d, the time is off by %s", pausedAt, off)
		}
	}
}
