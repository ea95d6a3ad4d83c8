package console

import (
	"cmp"
	"fmt"
	"time"

	"github.com/dustin/go-humanize"
)

// chart has lines over time. Positions are percentages from the top left corner, so it stretches to any width.
type chart struct {
	Title       string
	Top, Middle string // labels of the scale
	Since       string
	Lines       []line
}

type line struct {
	Name, Now string
	// Parts has the points of each unbroken part.
	Parts []string
}

// series has one value for each time of a chart. A negative value is unknown, and leaves a gap.
type series struct {
	name   string
	values []float64
}

// newChart draws at least one minute. The scale is a power of two times unit.
func newChart(title string, times []time.Time, unit float64, format func(float64) string, all ...series) chart {
	window := time.Minute
	if len(times) > 0 {
		window = max(window, times[len(times)-1].Sub(times[0]))
	}
	top := unit
	for _, s := range all {
		for _, v := range s.values {
			for v > top {
				top *= 2
			}
		}
	}
	c := chart{Title: title, Top: format(top), Middle: format(top / 2), Since: ago(window)}
	for _, s := range all {
		l, points := line{Name: s.name, Now: "–"}, ""
		for i, v := range s.values {
			if l.Now = "–"; v >= 0 {
				x := 100 - 100*float64(times[len(times)-1].Sub(times[i]))/float64(window)
				point := fmt.Sprintf("%.2f,%.2f ", x, 100-100*v/top)
				l.Now, points = format(v), cmp.Or(points, point)+point // a dot needs two points
			}
			if points != "" && (v < 0 || i == len(s.values)-1) {
				l.Parts, points = append(l.Parts, points), ""
			}
		}
		c.Lines = append(c.Lines, l)
	}
	return c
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
