package console

import (
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/vtop-log/vtop/internal/base/phrase"
)

// axisParts is the number of parts between the labels of a time axis. The template has a grid line for each label.
const axisParts = 6

// chart has lines over time. Positions are percentages from the top left corner, so it stretches to any width.
type chart struct {
	Title       string
	Top, Middle string // labels of the scale
	Ticks       []tick
	Lines       []line
	// Unknown has the times without data, and Incomplete those for which some nodes are missing.
	Unknown, Incomplete []band
	// Without names the nodes that are missing from the latest values.
	Without string
}

type tick struct{ Ago, Clock string }

type band struct{ X, Width float64 }

type line struct {
	Name, Now string
	// Complete and Incomplete have the points of each unbroken part.
	Complete, Incomplete []string
}

// series has a value for each point of an axis. A negative value is unknown, and leaves a gap.
type series struct {
	name   string
	values []float64
}

// point is the step that ends at a time.
type point struct {
	end   time.Time
	known bool
	// without names the nodes whose part is missing from the values.
	without []string
}

// axis is the window before now.
type axis struct {
	points       []point
	now          time.Time
	step, window time.Duration
	// hasClock adds the time of day to the labels.
	hasClock bool
}

func (a axis) x(t time.Time) float64 {
	return min(100, max(0, 100-100*float64(a.now.Sub(t))/float64(a.window)))
}

// runs returns the first and the last index of each unbroken run of points for which a condition holds.
func (a axis) runs(holds func(i int) bool) (out [][2]int) {
	for i := range a.points {
		switch n := len(out); {
		case !holds(i):
		case n > 0 && out[n-1][1] == i-1:
			out[n-1][1] = i
		default:
			out = append(out, [2]int{i, i})
		}
	}
	return out
}

func (a axis) isUnknown(i int) bool { return !a.points[i].known }

func (a axis) isIncomplete(i int) bool { return a.points[i].without != nil }

func (a axis) bands(holds func(i int) bool) (out []band) {
	for _, run := range a.runs(holds) {
		from := a.x(a.points[run[0]].end.Add(-a.step))
		out = append(out, band{from, a.x(a.points[run[1]].end) - from})
	}
	return out
}

func (a axis) ticks() (out []tick) {
	for i := range time.Duration(axisParts + 1) {
		back := a.window - i*a.window/axisParts
		t := tick{Ago: fmt.Sprintf("−%.0f s", back.Seconds())}
		if back == 0 {
			t.Ago = "now"
		} else if a.window/axisParts%time.Minute == 0 {
			t.Ago = fmt.Sprintf("−%.0f min", back.Minutes())
		}
		if a.hasClock {
			t.Clock = a.now.Add(-back).UTC().Format("15:04")
		}
		out = append(out, t)
	}
	return out
}

// chart draws the series on a scale that is a power of two times unit.
func (a axis) chart(title string, unit float64, format func(float64) string, all ...series) chart {
	top, last := unit, len(a.points)-1
	for _, s := range all {
		for _, v := range s.values {
			for v > top {
				top *= 2
			}
		}
	}
	c := chart{Title: title, Top: format(top), Middle: format(top / 2), Ticks: a.ticks(), Unknown: a.bands(a.isUnknown),
		Incomplete: a.bands(a.isIncomplete)}
	if last >= 0 && a.isIncomplete(last) {
		c.Without = phrase.SomeOf(a.points[last].without)
	}
	for _, s := range all {
		l := line{s.name, "–", a.parts(s, top, false), a.parts(s, top, true)}
		if last >= 0 && s.values[last] >= 0 {
			l.Now = format(s.values[last])
		}
		c.Lines = append(c.Lines, l)
	}
	return c
}

// parts returns the points of the complete or the incomplete parts of a line. They are never joined, because the step
// between them is no change of the load.
func (a axis) parts(s series, top float64, incomplete bool) (out []string) {
	for _, run := range a.runs(func(i int) bool { return s.values[i] >= 0 && a.isIncomplete(i) == incomplete }) {
		var points strings.Builder
		for n := run[0] - 1; n <= run[1]; n++ {
			i := max(n, run[0]) // the first comes twice, because a dot needs two points
			fmt.Fprintf(&points, "%.2f,%.1f ", a.x(a.points[i].end.Add(-a.step/2)), 100-100*s.values[i]/top)
		}
		out = append(out, points.String())
	}
	return out
}

func ago(d time.Duration) string {
	switch {
	case d < 2*time.Minute:
		return fmt.Sprintf("%.0f s ago", d.Seconds())
	case d < 2*time.Hour:
		return fmt.Sprintf("%.0f min ago", d.Minutes())
	case d < 48*time.Hour:
		return fmt.Sprintf("%.0f h ago", d.Hours())
	}
	return fmt.Sprintf("%.0f days ago", d.Hours()/24)
}

func millis(ms float64) string { return humanize.FtoaWithDigits(ms, 1) + " ms" }
