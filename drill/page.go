package drill

import (
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/vtop-log/vtop/internal/base/phrase"
)

//go:embed page.html
var pageText string

var pageTemplate = template.Must(template.New("page").
	Funcs(template.FuncMap{"span": span, "rounded": rounded, "float": float, "plural": phrase.Counted[int],
		"thousands": humanize.Comma, "named": named, "waitsTable": waitsTableOf}).
	Parse(pageText))

const (
	// nodeColours is the number of node colours in page.html.
	nodeColours = 8
	// These limits keep labels from overlapping on a phone. The gaps are percentages of a chart.
	maxTicks       = 7
	faultNumberGap = 3.5 // per digit
	lineLabelGap   = 14
)

// page is the input of the template. All positions are percentages of a chart, measured from its top left corner. The
// charts therefore stretch to any width while their labels keep their size.
type page struct {
	*Report
	Rows  []pageRow
	Marks []pageMark
	Ticks []pageLabel
	Nodes []pageNode
	Plots []pagePlot

	lengthMS int64 // of the time axis
}

// pageRow shows the leaders of one range.
type pageRow []pageBar

type pageBar struct {
	X, W float64
	Node pageNode
	Tip  string
}

// pageMark shows a fault and the pause that it caused.
type pageMark struct {
	X, PauseX, PauseW float64
	// N is 0 if there is no room for the number of the fault.
	N   int
	Tip string
}

type pageLabel struct {
	At   float64
	Text string
}

type pageNode struct{ Name, Class string }

type pagePlot struct {
	Title, Caption string
	Lines          []pageLine
	Grid           []pageLabel
}

type pageLine struct {
	Name string
	// Parts are the points of each unbroken part of the line.
	Parts  []string
	LabelY float64
}

// HTML writes the report as one self-contained page, without scripts, fonts or other files.
func (r *Report) HTML(w io.Writer) error {
	return pageTemplate.Execute(w, r.page())
}

func (r *Report) page() *page {
	p := &page{Report: r, lengthMS: max(r.TookMS, 1000)}
	p.drawLeaders()
	p.drawFaults()
	p.Plots = []pagePlot{p.throughput(), p.latency()}
	for ms, step := int64(0), tickStep(p.lengthMS); ms <= p.lengthMS; ms += step {
		p.Ticks = append(p.Ticks, pageLabel{p.x(ms), tickText(ms)})
	}
	return p
}

func (p *page) x(ms int64) float64 { return round2(100 * float64(ms) / float64(p.lengthMS)) }

// tickStep returns the smallest round step that puts at most maxTicks labels on the time axis.
func tickStep(lengthMS int64) int64 {
	for _, seconds := range []int64{1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1800} {
		if lengthMS/(seconds*1000) < maxTicks {
			return seconds * 1000
		}
	}
	const hour = 3_600_000
	return (lengthMS/maxTicks/hour + 1) * hour
}

func tickText(ms int64) string {
	if ms > 0 && ms%60_000 == 0 {
		return fmt.Sprintf("%dm", ms/60_000)
	}
	return fmt.Sprintf("%ds", ms/1000)
}

func (p *page) drawLeaders() {
	var names []string
	for _, s := range p.Leases {
		names = append(names, s.Node)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	for i, name := range names {
		p.Nodes = append(p.Nodes, pageNode{name, fmt.Sprintf("n%d", i%nodeColours)})
	}
	p.Rows = make([]pageRow, p.Ranges)
	for _, s := range p.Leases {
		if int(s.Range) >= p.Ranges {
			continue // the range was added during the drill, so the drill did not write to it
		}
		p.Rows[s.Range] = append(p.Rows[s.Range], pageBar{
			X: p.x(s.FromMS), W: p.x(s.ToMS - s.FromMS), Node: p.Nodes[slices.Index(names, s.Node)],
			Tip: fmt.Sprintf("%s led %s/%d in epoch %d, from %s to %s", s.Node, p.Topic, s.Range, s.Epoch, span(s.FromMS),
				span(s.ToMS)),
		})
	}
}

func (p *page) drawFaults() {
	nextNumberX := 0.0
	for _, f := range p.Faults {
		m := pageMark{X: p.x(f.AtMS), PauseX: p.x(f.DownFromMS), PauseW: p.x(f.DownMS),
			Tip: fmt.Sprintf("fault %d at %s: %s; pause %s", f.N, span(f.AtMS), f.What, span(f.DownMS))}
		if f.DownMS < 0 { // the pause did not end
			m.PauseW = round2(100 - m.PauseX)
		}
		if m.X >= nextNumberX {
			m.N, nextNumberX = f.N, m.X+faultNumberGap*float64(len(strconv.Itoa(len(p.Faults))))
		}
		p.Marks = append(p.Marks, m)
	}
}

func (p *page) throughput() pagePlot {
	highest := 10.0
	for _, s := range p.Seconds {
		highest = max(highest, float64(s.Acked))
	}
	unit := math.Pow(10, math.Floor(math.Log10(highest))) / 5
	top := math.Ceil(highest/unit) * unit
	y := func(n float64) float64 { return round2(100 - 100*n/top) }
	plot := pagePlot{Title: "Throughput",
		Caption: "Records acknowledged per second. After a pause, the producer catches up."}
	for _, n := range []float64{0, top / 2, top} {
		plot.Grid = append(plot.Grid, pageLabel{y(n), humanize.Comma(int64(n))})
	}
	plot.Lines = []pageLine{p.line("acked", func(s Second) (float64, bool) { return y(float64(s.Acked)), true })}
	return plot
}

// latency plots p50 and p99 on a logarithmic scale that starts at 1 ms.
func (p *page) latency() pagePlot {
	highest := 10.0
	for _, s := range p.Seconds {
		highest = max(highest, s.P99MS)
	}
	decades := math.Ceil(math.Log10(highest))
	y := func(ms float64) float64 { return round2(100 - 100*math.Log10(max(ms, 1))/decades) }
	plot := pagePlot{Title: "Latency",
		Caption: "Median (p50) and 99th percentile (p99) per second, log scale. A gap is a second without acknowledgements."}
	for d := 0.0; d <= decades; d++ {
		ms := math.Pow(10, d)
		plot.Grid = append(plot.Grid, pageLabel{y(ms), span(int64(ms))})
	}
	p99 := p.line("p99", func(s Second) (float64, bool) { return y(s.P99MS), s.Acked > 0 })
	p50 := p.line("p50", func(s Second) (float64, bool) { return y(s.P50MS), s.Acked > 0 })
	p50.LabelY = max(p50.LabelY, lineLabelGap)
	p99.LabelY = round2(min(p99.LabelY, p50.LabelY-lineLabelGap))
	plot.Lines = []pageLine{p99, p50}
	return plot
}

// line returns a line with its label next to the last point. A second without a value leaves a gap.
func (p *page) line(name string, y func(Second) (float64, bool)) pageLine {
	line := pageLine{Name: name}
	var points []string
	endPart := func() {
		if len(points) == 1 {
			points = append(points, points[0]) // browsers draw a dot only if it has two points
		}
		if len(points) > 0 {
			line.Parts, points = append(line.Parts, strings.Join(points, " ")), nil
		}
	}
	for _, s := range p.Seconds {
		if v, ok := y(s); ok {
			points, line.LabelY = append(points, fmt.Sprintf("%g,%g", p.x(int64(s.At)*1000+500), v)), v
		} else {
			endPart()
		}
	}
	endPart()
	return line
}

func round2(v float64) float64 { return math.Round(v*100) / 100 }

// rounded formats a duration for the top of the page, as "310 ms" or "1.4 s".
func rounded(ms int64) string {
	switch {
	case ms < 0:
		return "?"
	case ms < 1000:
		return fmt.Sprintf("%d ms", ms)
	}
	return fmt.Sprintf("%.1f s", float64(ms)/1000)
}
