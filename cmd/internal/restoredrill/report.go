package restoredrill

import (
	"context"
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/drill"
	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/internal/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Report is the result of a drill. Its JSON field names are a stable interface.
type Report struct {
	Drill       string    `json:"drill"`
	Cluster     string    `json:"cluster"`
	Store       string    `json:"store"`
	Point       string    `json:"point"`
	Started     time.Time `json:"started"`
	TookMS      int64     `json:"took_ms"`
	Interrupted bool      `json:"interrupted"`
	// RecoveryPointMS is the age of the point when the drill began: a disaster then would have lost that time's records.
	RecoveryPointMS int64 `json:"recovery_point_ms"`
	// RecoveryTimeMS lasts from the start of the scratch cluster until all ranges serve. It is -1 if they never did.
	RecoveryTimeMS int64         `json:"recovery_time_ms"`
	Topics         int64         `json:"topics"`
	Bytes          int64         `json:"bytes"`
	Checks         []drill.Check `json:"checks"`
	// VerifiedInStore counts the segments whose objects were hashed, because the scratch cluster no longer had them.
	VerifiedInStore int64 `json:"verified_in_store"`
	// Notes say what the drill has not tested, or has tested in another way.
	Notes []string `json:"notes"`
	// Failures are the reasons why the drill failed, other than failed checks.
	Failures []string `json:"failures"`
}

func newReport(cfg Config, now time.Time) *Report {
	return &Report{Drill: "restore", Cluster: cfg.Point.Cluster.String(), Store: cfg.URL, Point: cfg.Point.Name(),
		Started: now, RecoveryPointMS: max(0, now.UnixMilli()-cfg.Point.At), RecoveryTimeMS: adminapi.Unknown,
		Notes: []string{}, Failures: []string{}}
}

func (r *Report) describe(p *archive.Point, hasKey bool) {
	if note := usersNote(p, hasKey); note != "" {
		r.Notes = append(r.Notes, note)
	}
	if r.Topics, r.Bytes = int64(len(p.Contents)), p.Bytes; r.Topics == 0 {
		r.Failures = append(r.Failures, "the point has no topics, so nothing was tested")
	}
}

// end completes the report with the error that ended the drill, if any.
func (r *Report) end(ctx context.Context, err error) *Report {
	r.TookMS, r.Checks = time.Since(r.Started).Milliseconds(), append([]drill.Check{}, r.Checks...)
	if err != nil {
		r.Interrupted, r.Failures = ctx.Err() != nil, append(r.Failures, plain.Line(err.Error()))
	}
	return r
}

// Held reports whether the point was restored, and all checks passed.
func (r *Report) Held() bool {
	return len(r.Failures) == 0 && len(r.Checks) > 0 &&
		!slices.ContainsFunc(r.Checks, func(c drill.Check) bool { return !c.Held })
}

// Verdict returns the result in one line.
func (r *Report) Verdict() string {
	switch {
	case r.Held():
		return display.Counted(r.Topics, "topic") + " restored, nothing differs from the backup"
	case r.Interrupted:
		return "interrupted, so the backup was not tested"
	case r.RecoveryTimeMS < 0:
		return "FAILED: the backup was not restored"
	case len(r.Failures) > 0:
		return "FAILED: the backup was not verified"
	}
	return "FAILED: the restored cluster differs from the backup"
}

// span formats milliseconds. A value that was not measured is a question mark (I12).
func span(ms int64) string {
	if ms < 0 {
		return "?"
	}
	d := time.Duration(ms) * time.Millisecond
	if d >= time.Minute {
		return d.Round(time.Second).String()
	}
	return d.Round(100 * time.Millisecond).String()
}

// Draw writes the report as text.
func (r *Report) Draw(w io.Writer) {
	fmt.Fprintf(w, "drill restore of cluster %s from %s\npoint %s: %s, %s\n", r.Cluster, plain.Line(r.Store), r.Point,
		display.Counted(r.Topics, "topic"), display.Size(r.Bytes))
	fmt.Fprintf(w, "recovery point %s (the age of the point), recovery time %s (until all ranges served)\n\n",
		span(r.RecoveryPointMS), span(r.RecoveryTimeMS))
	table := tabwriter.NewWriter(w, 0, 4, 3, ' ', 0)
	for i, c := range r.Checks {
		if i == 0 {
			fmt.Fprintln(table, "CHECK\tRESULT\tCHECKED\tGUARANTEE")
		}
		result := map[bool]string{true: "passed", false: "FAILED"}[c.Held]
		fmt.Fprintf(table, "%s\t%s\t%d %s\t%s\n", c.Name, result, c.Looked, c.Of, c.Promise)
	}
	_ = table.Flush() // like the other writes
	for _, c := range r.Checks {
		for _, text := range c.Breaches {
			fmt.Fprintf(w, "  %s: %s\n", c.Name, plain.Line(text))
		}
		if more := c.Count - len(c.Breaches); more > 0 {
			fmt.Fprintf(w, "  %s: and %d more\n", c.Name, more)
		}
	}
	for _, note := range r.Notes {
		fmt.Fprintln(w, "note:", note)
	}
	for _, text := range r.Failures {
		fmt.Fprintln(w, "failed:", text)
	}
	fmt.Fprintf(w, "\n%s\n", r.Verdict())
}

//go:embed page.html
var pageText string

// HTML writes the report as a page that needs no other file.
func (r *Report) HTML(w io.Writer) error {
	page, err := template.New("page").Funcs(template.FuncMap{"span": span, "size": display.Size}).Parse(pageText)
	if err != nil {
		return err
	}
	return page.Execute(w, r)
}
