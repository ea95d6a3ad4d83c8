package console

import (
	"cmp"
	"slices"
	"strings"
	"time"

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
	// Handover lasts from the end of the previous lease to Started. It is empty if the history does not have both.
	Handover string
	// Pause is the time without writes before Started, which may have begun long before the handover. It is empty for
	// the first lease of a range.
	Pause string
}

// epochsOf turns the changes of a lease, newest first, into epochs in the same order.
func epochsOf(changes []adminapi.LeaseChange, seen *rangeWrites) (out []epoch) {
	var stopped time.Time // when the range was last known to stop serving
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
				e.Handover = max(0, c.At.Sub(stopped)).String()
			}
			first := c.Epoch == changes[len(changes)-1].Epoch && len(changes) < fsm.MaxLeaseChanges
			if !first {
				e.Pause = seen.pauseBefore(c.Epoch).String()
			}
			stopped = time.Time{}
		default:
			e.Ended, stopped = c.At, cmp.Or(stopped, c.At)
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
	// Stretches are the times in which the console knows whether the range took writes. LongestOutage is that of the
	// stretches without writes.
	Stretches     []stretch
	LongestOutage time.Duration
}

// bar is the time in which one epoch had the lease, in percent of the timeline. It does not mean that it took writes.
type bar struct {
	epoch
	X, Width float64
	Colour   int
}

// stretch is a period, in percent of the timeline.
type stretch struct {
	X, Width float64
	Wrote    bool
	Lasted   time.Duration
}

// newTimeline ends now. It starts window ago, or if that is 0, at the oldest change.
func newTimeline(leases []*adminapi.LeaseDetail, seen *writes, window time.Duration, now time.Time) (t timeline) {
	oldest := 10 * time.Second
	for _, l := range leases {
		t.Rows = append(t.Rows, timelineRow{LeaseDetail: l})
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
	x := func(at time.Time) float64 {
		return min(100, max(0, 100-100*float64(now.Sub(cmp.Or(at, now)))/float64(window)))
	}
	for i := range t.Rows {
		t.Rows[i].draw(seen.of(t.Rows[i].LeaseDetail), t.Nodes, x)
	}
	return t
}

// draw fills in the row. x gives the position of a time, or of now for the zero time.
func (row *timelineRow) draw(seen rangeWrites, nodes []string, x func(time.Time) float64) {
	row.History = epochsOf(row.Changes, &seen)
	for _, e := range row.History {
		if from, to := x(e.Started), x(e.Ended); to > from {
			row.Bars = append(row.Bars, bar{e, from, to - from, slices.Index(nodes, e.Holder) % nodeColours})
		}
	}
	for _, p := range seen.periods {
		if from, to := x(p.from), x(p.to); to > from {
			lasted := p.to.Sub(p.from).Truncate(time.Second)
			if row.Stretches = append(row.Stretches, stretch{from, to - from, p.wrote, lasted}); !p.wrote {
				row.LongestOutage = max(row.LongestOutage, lasted)
			}
		}
	}
}
