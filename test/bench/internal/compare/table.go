package compare

import (
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	"github.com/vtop-log/vtop/test/bench/internal/measure"
)

// column is what one system has measured in a row.
type column struct {
	system string
	// figures has the names in their order, and values a value of each for every round.
	figures []string
	values  map[string][]float64
	// For every phase, the percentage of all CPUs that the host, the other systems and Java's compilers took.
	steal, resting, compiling []float64
}

func (c *column) add(figure string, value float64) {
	if c.values == nil {
		c.values = map[string][]float64{}
	}
	if c.values[figure] == nil {
		c.figures = append(c.figures, figure)
	}
	c.values[figure] = append(c.values[figure], value)
}

// table is the result of a row.
type table struct {
	columns         []column
	rounds, planned int
	took            time.Duration
	peakDisk        uint64
	restless        int
}

func (t table) String() string {
	var out strings.Builder
	w := tabwriter.NewWriter(&out, 0, 0, 2, ' ', 0)
	first := t.columns[0]
	fmt.Fprintf(w, "  FIGURE\tSYSTEM\tMEDIAN (MIN TO MAX)\t%s / SYSTEM\n", strings.ToUpper(first.system))
	for _, figure := range first.figures {
		fmt.Fprintf(w, "  %s\t%s\t%s\t-\n", figure, first.system, summary(first.values[figure]))
		for _, c := range t.columns[1:] {
			fmt.Fprintf(w, "  \t%s\t%s\t%s\n", c.system, summary(c.values[figure]),
				ratios(first.values[figure], c.values[figure]))
		}
	}
	_ = w.Flush() // a Builder does not fail
	var steal, resting []float64
	for _, c := range t.columns {
		steal, resting = append(steal, c.steal...), append(resting, c.resting...)
	}
	fmt.Fprintf(&out, "  %% of all CPUs: steal of the host %s, resting systems %s\n", summary(steal), summary(resting))
	for _, c := range t.columns {
		if slices.ContainsFunc(c.compiling, func(used float64) bool { return used > 0 }) {
			fmt.Fprintf(&out, "  %% of all CPUs: Java's compilers in the turns of %s %s\n", c.system, summary(c.compiling))
		}
	}
	fmt.Fprintf(&out, "  %s in %s, with at most %s of disk\n", english.Plural(t.rounds, "round", ""),
		t.took.Round(time.Second), humanize.IBytes(t.peakDisk))
	if t.rounds < t.planned {
		fmt.Fprintf(&out, "  note: the time limit did not allow %d rounds; set ROUNDS to lift it\n", t.planned)
	}
	if t.restless > 0 {
		fmt.Fprintf(&out, "  note: %s for a quiet machine ended after %s, so other work may have disturbed turns\n",
			english.Plural(t.restless, "wait", ""), quietLimit)
	}
	return out.String()
}

// ratios divides the values round by round, so that a slow minute of the machine affects both sides of a ratio.
func ratios(ours, theirs []float64) string {
	var each []float64
	for i := range ours {
		if theirs[i] < smallest {
			return "-"
		}
		each = append(each, ours[i]/theirs[i])
	}
	return summary(each)
}

func summary(values []float64) string {
	return fmt.Sprintf("%s (%s to %s)", rounded(measure.Median(values)), rounded(slices.Min(values)),
		rounded(slices.Max(values)))
}

// smallest is the lowest value that is not printed as zero.
const smallest = 0.005

func rounded(value float64) string {
	switch {
	case value >= 100:
		return fmt.Sprintf("%.0f", value)
	case value >= 10:
		return fmt.Sprintf("%.1f", value)
	}
	return fmt.Sprintf("%.2f", value)
}
