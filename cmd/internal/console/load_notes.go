package console

import (
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// loadNote explains the bands of one kind: chart.Incomplete, or else chart.Unknown.
type loadNote struct {
	Text       string
	Incomplete bool
}

// loadNotes says which nodes the charts lack, when, and why.
func loadNotes(nodes []nodeLoad, a axis) (notes []loadNote) {
	anyKnown := slices.ContainsFunc(a.points, func(p point) bool { return p.known })
	say := func(incomplete bool, format string, args ...any) {
		notes = append(notes, loadNote{fmt.Sprintf(format, args...), incomplete})
	}
	lacks := func(name string) string {
		return periodsOf(a, func(i int) bool { return slices.Contains(a.points[i].without, name) })
	}
	for _, n := range nodes {
		switch when := lacks(n.name); {
		case fleet.HasCode(n.err, adminapi.CodeNotFound):
			say(anyKnown, "Without %s: it runs an older release, which keeps no history.", n.name)
		case fleet.HasCode(n.err, adminapi.CodeNotReady):
			say(anyKnown, "Without %s: it is starting.", n.name)
		case n.err != nil:
			say(anyKnown, "Without %s: it does not respond to the console.", n.name)
		case when != "":
			say(anyKnown, "Without %s %s: it was not running, or has restarted since.", n.name, when)
		}
	}
	if when := lacks(removedNode); when != "" {
		say(anyKnown, "Without %s %s.", removedNode, when)
	}
	if slices.ContainsFunc(nodes, func(n nodeLoad) bool { return n.err == nil }) {
		if when := periodsOf(a, a.isUnknown); when != "" {
			say(false, "No data %s. A node has only the time in which its process has run.", when)
		}
	}
	return notes
}

// periodsOf names the times at which a condition holds, or returns "".
func periodsOf(a axis, holds func(i int) bool) string {
	var periods []string
	for _, run := range a.runs(holds) {
		from := a.points[run[0]].end.Add(-a.step).UTC().Format(time.TimeOnly)
		to := a.points[run[1]].end.UTC().Format(time.TimeOnly)
		switch isFirst, isLast := run[0] == 0, run[1] == len(a.points)-1; {
		case isFirst && isLast:
			periods = append(periods, "so far")
		case isFirst:
			periods = append(periods, "before "+to)
		case isLast:
			periods = append(periods, "since "+from)
		default:
			periods = append(periods, "from "+from+" to "+to)
		}
	}
	if len(periods) == 0 {
		return ""
	}
	return phrase.SomeOf(periods)
}
