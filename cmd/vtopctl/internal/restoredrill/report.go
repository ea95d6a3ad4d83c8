package restoredrill

import (
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"text/tabwriter"
	"time"

	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// maxFailures limits the differences that a report lists.
const maxFailures = 100

// Report is the result of a drill.
type Report struct {
	Drill   string    `json:"drill"`
	Passed  bool      `json:"passed"`
	Started time.Time `json:"started"`
	Store   string    `json:"store"`
	// Point is nil if none could be chosen.
	Point *adminapi.Point `json:"point,omitempty"`
	Nodes int             `json:"nodes"`
	// RecoveryPointMS is the age of the point when the drill began: the writes that a disaster would have cost then.
	// RecoveryTimeMS lasts from the start of the scratch cluster until all ranges have a leader. Each may be -1.
	RecoveryPointMS int64 `json:"recovery_point_ms"`
	RecoveryTimeMS  int64 `json:"recovery_time_ms"`
	// Bytes is the size of all replicas. Segments and GroupOffsets count what was compared.
	Bytes        int64   `json:"bytes"`
	Segments     int     `json:"segments"`
	GroupOffsets int     `json:"group_offsets"`
	Differences  int     `json:"differences"`
	Topics       []Topic `json:"topics"`
	// Insufficient says that the point was not restored, because it has too little to prove anything.
	Insufficient bool `json:"insufficient,omitempty"`
	// LostUsers counts the users that no restore brings back, because the point lacks their passwords.
	LostUsers int `json:"lost_users,omitempty"`
	// Notes say what was not tested. Failures has the first differences, or the error of the restore.
	Notes    []string `json:"notes"`
	Failures []string `json:"failures"`
}

// Topic is the result for one topic.
type Topic struct {
	adminapi.RestoredTopic
	Segments     int  `json:"segments"`
	GroupOffsets int  `json:"group_offsets"`
	Equal        bool `json:"equal"`
}

// note adds a text, unless it is empty.
func (r *Report) note(text string) {
	if text != "" {
		r.Notes = append(r.Notes, text)
	}
}

func (r *Report) failf(format string, args ...any) {
	if len(r.Failures) < maxFailures {
		r.Failures = append(r.Failures, fmt.Sprintf(format, args...))
	}
}

func (r *Report) differf(format string, args ...any) {
	r.Differences++
	r.failf(format, args...)
}

// Verdict is the result in one line.
func (r *Report) Verdict() string {
	switch {
	case r.Passed && r.LostUsers > 0:
		return "The records restore and match their point, but the backup lacks " + phrase.Counted(r.LostUsers, "user")
	case r.Passed:
		return "The backup restores, and matches its point"
	case r.Insufficient:
		return "The backup lacks what the drill should prove"
	case r.Differences > 0:
		return "The restored cluster differs from the backup"
	}
	return "The backup did not restore"
}

// span rounds a measured duration.
func span(ms int64) string {
	if ms == adminapi.Unknown {
		return "?"
	}
	d := time.Duration(ms) * time.Millisecond
	if d < time.Minute {
		return d.Round(100 * time.Millisecond).String()
	}
	return d.Round(time.Second).String()
}

// Draw writes the report as text.
func (r *Report) Draw(out io.Writer) {
	w := tabwriter.NewWriter(out, 0, 4, 3, ' ', 0)
	if r.Point != nil {
		fmt.Fprintf(w, "point\t%s\n", r.Point.Name)
	}
	fmt.Fprintf(w, "recovery point\t%s\tthe age of the point\n", span(r.RecoveryPointMS))
	fmt.Fprintf(w, "recovery time\t%s\tfrom empty nodes until all ranges have a leader, with %s\n",
		span(r.RecoveryTimeMS), size(r.Bytes))
	_ = w.Flush() // as for any other line of the report
	if len(r.Topics) > 0 {
		fmt.Fprintln(w, "\nTOPIC\tRANGES\tSIZE\tROOTS\tGROUP-OFFSETS\tRESULT")
	}
	for _, t := range r.Topics {
		result := "equal"
		if !t.Equal {
			result = "DIFFERS"
		}
		fmt.Fprintf(w, "%s\t%d\t%s\t%d\t%d\t%s\n", t.Name, t.Ranges, size(t.Bytes), t.Segments, t.GroupOffsets, result)
	}
	_ = w.Flush()
	fmt.Fprintln(out)
	for _, note := range r.Notes {
		fmt.Fprintln(out, "note:", plain.Line(note))
	}
	for _, failure := range r.Failures {
		fmt.Fprintln(out, "failed:", plain.Line(failure))
	}
	fmt.Fprintln(out, r.Verdict())
}

//go:embed page.html
var pageText string

// HTML writes the report as a page that needs no other file.
func (r *Report) HTML(w io.Writer) error {
	page, err := template.New("page").Funcs(template.FuncMap{"span": span, "size": size}).Parse(pageText)
	if err != nil {
		return err
	}
	return page.Execute(w, r)
}
