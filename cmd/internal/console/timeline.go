package console

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// nodeColours is the number of node colours in console.css.
const nodeColours = 8

// epoch is one lease of a range, as far as the range's recent history has it.
type epoch struct {
	Number int32
	Holder string
	Reason string
	// Started is zero if the holder never served, and Ended while it still has the lease.
	Granted, Started, Ended time.Time
	// Pause lasts from the end of the previous lease to Started. It is empty if that is unknown.
	// It is only a lower limit unless the previous holder released its lease: the history has no time of a failure.
	Pause string
}

// epochsOf turns the changes of a lease, newest first, into epochs in the same order.
func epochsOf(changes []adminapi.LeaseChange) (out []epoch) {
	var stopped time.Time // when the range was last known to stop serving
	released := false     // by the last holder that served
	for _, c := range slices.Backward(changes) {
		event, reason, _ := strings.Cut(c.Why, ": ")
		if n := len(out); n == 0 || out[n-1].Number != c.Epoch {
			if n > 0 && out[n-1].Ended.IsZero() {
				out[n-1].Ended = c.At
			}
			out = append(out, epoch{Number: c.Epoch, Holder: c.Holder})
		}
		switch e := &out[len(out)-1]; event {
		case "granted":
			e.Granted, e.Reason, stopped = c.At, reason, cmp.Or(stopped, c.At)
		case "started":
			if e.Started = c.At; !stopped.IsZero() {
				e.Pause = max(0, c.At.Sub(stopped)).String()
			}
			first := c.Epoch == changes[len(changes)-1].Epoch && len(changes) < fsm.MaxLeaseChanges
			if e.Pause != "" && !released && !first {
				e.Pause = "at least " + e.Pause
			}
			stopped, released = time.Time{}, false
		default:
			e.Ended, stopped = c.At, cmp.Or(stopped, c.At)
			released = released || event == "released" && (!e.Started.IsZero() || e.Granted.IsZero())
		}
	}
	slices.Reverse(out)
	return out
}

// timeline shows the holders of some ranges over time.
type timeline struct {
	Rows  []timelineRow
	Nodes []string // the index of a node is its colour
	Since string
}

type timelineRow struct {
	*adminapi.LeaseDetail
	History []epoch
	Bars    []bar
}

// bar is the time in which one epoch served, in percent of the timeline.
type bar struct {
	epoch
	X, Width float64
	Colour   int
	// Failed says that the holder still has the lease, but the range takes no writes.
	Failed bool
}

// newTimeline ends now. It starts window ago, or if that is 0, at the oldest change.
func newTimeline(leases []*adminapi.LeaseDetail, window time.Duration, now time.Time) (t timeline) {
	oldest := 10 * time.Second
	for _, l := range leases {
		t.Rows = append(t.Rows, timelineRow{LeaseDetail: l, History: epochsOf(l.Changes)})
		for _, c := range l.Changes {
			if t.Nodes = append(t.Nodes, c.Holder); !c.At.IsZero() {
				oldest = max(oldest, now.Sub(c.At))
			}
		}
		for _, r := range l.Replicas {
			t.Nodes = append(t.Nodes, r.Node)
		}
	}
	window = cmp.Or(window, oldest)
	t.Nodes, t.Since = slices.Compact(slices.Sorted(slices.Values(t.Nodes))), ago(window)
	x := func(at time.Time) float64 { return min(100, max(0, 100-100*float64(now.Sub(at))/float64(window))) }
	for i := range t.Rows {
		row := &t.Rows[i]
		for _, e := range row.History {
			failed := e.Ended.IsZero() && display.LeaseState(row.Lease) != "serving"
			if from, to := x(e.Started), x(cmp.Or(e.Ended, now)); !e.Started.IsZero() && to > from {
				row.Bars = append(row.Bars, bar{e, from, to - from, slices.Index(t.Nodes, e.Holder) % nodeColours, failed})
			}
		}
	}
	return t
}
