//go:build cluster

package chaos

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/vtop-log/vtop/test/internal/reporters"
)

// report collects the results of all runs, by kind of fault.
type report struct {
	silences   map[string]*silences
	healthy    map[string]time.Duration // the longest pause of a healthy range
	slowest    map[string]time.Duration // the slowest record of an application, by fault and client
	skipped    map[string]string
	deliveries map[reporters.Client]reporters.Counts
	rounds     int
	runs       int
}

// silences are the pauses in acknowledgements after faults of one kind. Overlapping faults are listed separately,
// because the other fault may have caused the pause.
type silences struct {
	alone, overlapped []time.Duration
}

func newReport() *report {
	return &report{silences: map[string]*silences{}, skipped: map[string]string{},
		healthy:    map[string]time.Duration{},
		slowest:    map[string]time.Duration{},
		deliveries: map[reporters.Client]reporters.Counts{}}
}

// saw records the pause after a fault.
func (r *report) saw(fault string, among int, silence time.Duration) {
	s := r.silences[fault]
	if s == nil {
		s = new(silences)
		r.silences[fault] = s
	}
	if among == 1 {
		s.alone = append(s.alone, silence)
	} else {
		s.overlapped = append(s.overlapped, silence)
	}
}

// String returns a table of the longest pause in any range, per kind of fault.
func (r *report) String() string {
	var out strings.Builder
	fmt.Fprintf(&out, "%d runs, %d rounds; longest time without an acknowledgement after the fault, in any "+
		"range of topic %s:\n", r.runs, r.rounds, exact)
	tab := tabwriter.NewWriter(&out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(tab, "\tby itself\t\t\twhile another fault lasted\t\t")
	fmt.Fprintln(tab, "fault\ttimes\tmedian\tworst\ttimes\tmedian\tworst")
	for _, name := range slices.Sorted(maps.Keys(r.silences)) {
		s := r.silences[name]
		fmt.Fprintf(tab, "%s\t%s\t%s\n", name, columns(s.alone), columns(s.overlapped))
	}
	_ = tab.Flush()
	for _, name := range slices.Sorted(maps.Keys(r.healthy)) {
		fmt.Fprintf(&out, "%s: healthy ranges took no writes for at most %s\n", name, short(r.healthy[name]))
	}
	for _, name := range slices.Sorted(maps.Keys(r.slowest)) {
		fmt.Fprintf(&out, "%s: the slowest record took %s\n", name, short(r.slowest[name]))
	}
	for _, client := range slices.Sorted(maps.Keys(r.deliveries)) {
		fmt.Fprintf(&out, "%s: %s\n", client, r.deliveries[client])
	}
	for _, name := range slices.Sorted(maps.Keys(r.skipped)) {
		fmt.Fprintf(&out, "did not run: %s: %s\n", name, r.skipped[name])
	}
	return out.String()
}

// columns formats the count, the median and the maximum.
func columns(all []time.Duration) string {
	if len(all) == 0 {
		return "0\t-\t-"
	}
	all = slices.Sorted(slices.Values(all))
	return fmt.Sprintf("%d\t%s\t%s", len(all), short((all[(len(all)-1)/2]+all[len(all)/2])/2), short(all[len(all)-1]))
}

func short(d time.Duration) string {
	return d.Round(cmp.Or(map[bool]time.Duration{true: time.Millisecond}[d < time.Second], 10*time.Millisecond)).String()
}
