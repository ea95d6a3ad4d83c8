package drill

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/vtop-log/vtop/drill/audit"
	"github.com/vtop-log/vtop/internal/base/phrase"
)

// Report is the result of a drill. Its JSON field names are a stable interface. Times in milliseconds count from
// Started, and are -1 if they could not be measured.
type Report struct {
	Drill   string `json:"drill"`
	Topic   string `json:"topic"`
	Cluster string `json:"cluster"`
	// OwnTopic is set if the drill created the topic. Kept is set if that topic still exists.
	OwnTopic bool      `json:"own_topic"`
	Kept     bool      `json:"kept"`
	Started  time.Time `json:"started"`
	TookMS   int64     `json:"took_ms"`
	// Interrupted is set if the drill was stopped early. It still waited for recovery and ran the checks.
	Interrupted bool         `json:"interrupted"`
	Ranges      int          `json:"ranges"`
	Replicas    int          `json:"replicas"`
	Load        Load         `json:"load"`
	Faults      []Fault      `json:"faults"`
	Down        Down         `json:"unavailability"`
	Checks      []Check      `json:"checks"`
	Seconds     []Second     `json:"seconds"`
	Leases      []audit.Span `json:"leases"`
	// DefaultClient is set by the drills with a silent node: leader-pause and cut-off.
	DefaultClient *DefaultClient `json:"default_client,omitempty"`
	// Notes are remarks for the reader, such as skipped faults and excluded nodes.
	Notes []string `json:"notes"`
	// Failures are the reasons why the drill failed, other than failed checks.
	Failures []string `json:"failures"`
}

// Load summarizes the records written and read.
type Load struct {
	PerSecond  int   `json:"per_second"`
	RecordSize int   `json:"record_size"`
	Sent       int64 `json:"sent"`
	Acked      int64 `json:"acknowledged"`
	// GivenUp counts failed records, which may or may not be in the log. HeldBack counts records that were never sent
	// because the client's buffer was full.
	GivenUp  int   `json:"given_up"`
	HeldBack int   `json:"held_back"`
	Read     int64 `json:"read"`
	// P50MS, P99MS and MaxMS measure the time from passing a record to the client until its acknowledgement.
	P50MS float64 `json:"p50_ms"`
	P99MS float64 `json:"p99_ms"`
	MaxMS float64 `json:"max_ms"`
}

// Fault describes one fault and its effect.
type Fault struct {
	N int `json:"n"`
	// What is a description for people. Node is the affected node. Range is the targeted range, or -1.
	What  string `json:"what"`
	Node  string `json:"node"`
	Range int32  `json:"range"`
	AtMS  int64  `json:"at_ms"`
	// DownMS is the pause: the longest time in which a range acknowledged no record, between the fault and recovery. It
	// is -1 if the range acknowledged nothing after the fault. DownFromMS is the start of the pause.
	DownMS     int64 `json:"down_ms"`
	DownFromMS int64 `json:"down_from_ms"`
	DownRange  int32 `json:"down_range"`
	// HealthyMS is the time until every replica voted and followed again, or -1 if the drill did not see that.
	HealthyMS int64 `json:"healthy_ms"`
	// NamedMS is the time until the status named the node as a slow disk, or -1 if it did not during the fault. Other
	// faults leave it out.
	NamedMS int64 `json:"named_ms,omitempty"`
	// Failed is the error if the fault or the recovery from it failed.
	Failed string `json:"failed,omitempty"`
	// Unconfirmed is set if the request to inject the fault returned an error. The fault may not have happened.
	Unconfirmed bool `json:"unconfirmed,omitempty"`
}

// Down summarizes the pauses of all faults.
type Down struct {
	Faults   int   `json:"faults"`
	MedianMS int64 `json:"median_ms"`
	WorstMS  int64 `json:"worst_ms"`
}

// Second is one second of the load.
type Second struct {
	At    int     `json:"at"`
	Acked int     `json:"acknowledged"`
	P50MS float64 `json:"p50_ms"`
	P99MS float64 `json:"p99_ms"`
}

// Held reports whether the drill passed: it injected faults, all checks passed, and nothing else failed.
func (r *Report) Held() bool {
	if len(r.Failures) > 0 || len(r.Faults) == 0 || len(r.Checks) == 0 {
		return false
	}
	return !slices.ContainsFunc(r.Checks, func(c Check) bool { return !c.Held })
}

// Verdict returns the result in one line.
func (r *Report) Verdict() string {
	var bad []string
	for _, c := range r.Checks {
		if !c.Held {
			bad = append(bad, c.Name)
		}
	}
	switch {
	case len(bad) > 0:
		return "FAILED: " + strings.Join(bad, ", ") + " did not pass"
	case len(r.Failures) > 0:
		return "FAILED: " + r.Failures[0]
	case len(r.Faults) == 0:
		return "FAILED: no fault was injected, so nothing was tested"
	case r.Interrupted:
		return "interrupted after " + phrase.Counted(len(r.Faults), "fault") + ", nothing lost"
	case slices.ContainsFunc(r.Faults, func(f Fault) bool { return f.Unconfirmed }):
		return phrase.Counted(len(r.Faults), "fault") + " attempted, nothing lost"
	}
	k := kindOf(r.Drill)
	return phrase.Counted(len(r.Faults), k.noun) + " " + k.verb + ", nothing lost"
}

// measure computes the overall latency, the figures per second, and the pause after each fault.
func (r *Report) measure(acks []audit.Ack, ended time.Time) {
	r.Seconds = secondsOf(acks, r.Started, ended)
	all := latencies(acks)
	r.Load.P50MS, r.Load.P99MS, r.Load.MaxMS = quantile(all, 0.5), quantile(all, 0.99), quantile(all, 1)
	downs := make([]int64, 0, len(r.Faults))
	for i := range r.Faults {
		f := &r.Faults[i]
		at, until := r.Started.Add(time.Duration(f.AtMS)*time.Millisecond), ended
		if f.HealthyMS >= 0 {
			until = at.Add(time.Duration(f.HealthyMS) * time.Millisecond)
		}
		out := audit.LongestOutage(acks, at, until)
		f.DownMS, f.DownFromMS, f.DownRange = out.Lasted.Milliseconds(), out.From.Sub(r.Started).Milliseconds(), out.Range
		if out.Lasted < 0 {
			f.DownMS = -1
		}
		downs = append(downs, f.DownMS)
	}
	r.Down = downOf(downs)
}

// downOf returns the median and the longest pause. A pause that never ended (-1) counts as the longest.
func downOf(downs []int64) Down {
	if len(downs) == 0 {
		return Down{MedianMS: -1, WorstMS: -1}
	}
	// As an unsigned number, -1 is the greatest.
	sorted := slices.SortedFunc(slices.Values(downs), func(a, b int64) int { return cmp.Compare(uint64(a), uint64(b)) })
	return Down{Faults: len(sorted), MedianMS: sorted[(len(sorted)-1)/2], WorstMS: sorted[len(sorted)-1]}
}

// secondsOf returns every complete second of the load, including seconds without acknowledgements. It leaves out the
// partial second at the end, which would look like a drop in throughput.
func secondsOf(acks []audit.Ack, started, ended time.Time) []Second {
	by := map[int][]audit.Ack{}
	for _, a := range acks {
		at := int(a.At.Sub(started) / time.Second)
		by[at] = append(by[at], a)
	}
	complete := int(ended.Sub(started) / time.Second)
	out := make([]Second, 0, complete)
	for at := range complete {
		l := latencies(by[at])
		out = append(out, Second{At: at, Acked: len(l), P50MS: quantile(l, 0.5), P99MS: quantile(l, 0.99)})
	}
	return out
}

// latencies returns how long each record waited for its acknowledgement, in milliseconds and sorted.
func latencies(acks []audit.Ack) []float64 {
	out := make([]float64, len(acks))
	for i, a := range acks {
		out[i] = round2(float64(a.At.Sub(a.Sent)) / float64(time.Millisecond))
	}
	slices.Sort(out)
	return out
}

// quantile returns quantile q of sorted values, or -1 if sorted is empty.
func quantile(sorted []float64, q float64) float64 {
	if len(sorted) == 0 {
		return -1
	}
	return sorted[min(int(q*float64(len(sorted))), len(sorted)-1)]
}

// Draw writes the report as text.
func (r *Report) Draw(w io.Writer) {
	topic := r.Topic
	switch {
	case r.OwnTopic && r.Kept:
		topic += " (created by the drill, kept)"
	case r.OwnTopic:
		topic += " (created by the drill, deleted)"
	}
	fmt.Fprintf(w, "drill %s on cluster %s, topic %s: %s, %s\n", r.Drill, r.Cluster, topic,
		phrase.Counted(r.Ranges, "range"), phrase.Counted(r.Replicas, "replica"))
	fmt.Fprintf(w, "%s in %s: %s of %d bytes sent, %d acknowledged, %d failed, %d skipped, %d read\n",
		phrase.Counted(len(r.Faults), "fault"), span(r.TookMS), phrase.Counted(r.Load.Sent, "record"), r.Load.RecordSize,
		r.Load.Acked, r.Load.GivenUp, r.Load.HeldBack, r.Load.Read)
	fmt.Fprintf(w, "latency p50 %s, p99 %s, max %s\n", float(r.Load.P50MS), float(r.Load.P99MS), float(r.Load.MaxMS))
	fmt.Fprintf(w, "pause in writes after a fault: %s typical (median), %s longest\n\n", span(r.Down.MedianMS),
		span(r.Down.WorstMS))
	rows := make([][]string, 0, len(r.Faults))
	for _, b := range r.Faults {
		rows = append(rows, []string{strconv.Itoa(b.N), span(b.AtMS), b.What, span(b.DownMS), span(b.HealthyMS),
			dash(b.Failed)})
	}
	columns(w, []string{"FAULT", "AT", "WHAT", "PAUSE", "HEALTHY-AFTER", "ERROR"}, rows)
	for _, f := range r.Faults {
		if text := named(f); text != "" {
			fmt.Fprintf(w, "  fault %d: %s was %s\n", f.N, f.Node, text)
		}
	}
	fmt.Fprintln(w)
	if r.DefaultClient != nil {
		waitsTableOf(r.DefaultClient).draw(w)
	}
	rows = rows[:0]
	for _, c := range r.Checks {
		state := "passed"
		if !c.Held {
			state = "FAILED"
		}
		rows = append(rows, []string{c.Name, state, fmt.Sprintf("%d %s", c.Looked, c.Of), c.Promise})
	}
	columns(w, []string{"CHECK", "RESULT", "CHECKED", "GUARANTEE"}, rows)
	for _, c := range r.Checks {
		for _, text := range c.Breaches {
			fmt.Fprintf(w, "  %s: %s\n", c.Name, text)
		}
		if more := c.Count - len(c.Breaches); more > 0 {
			fmt.Fprintf(w, "  %s: and %d more\n", c.Name, more)
		}
		if c.Unknown != "" {
			fmt.Fprintf(w, "  %s: could not check: %s\n", c.Name, c.Unknown)
		}
	}
	for _, n := range r.Notes {
		fmt.Fprintln(w, "note:", n)
	}
	for _, f := range r.Failures {
		fmt.Fprintln(w, "failed:", f)
	}
	fmt.Fprintf(w, "\n%s\n", r.Verdict())
}

func columns(out io.Writer, header []string, rows [][]string) {
	w := tabwriter.NewWriter(out, 0, 4, 3, ' ', 0)
	fmt.Fprintln(w, strings.Join(header, "\t"))
	for _, row := range rows {
		fmt.Fprintln(w, strings.Join(row, "\t"))
	}
	_ = w.Flush()
}

func dash(s string) string { return cmp.Or(s, "-") }

// span formats milliseconds as a duration. A value that was not measured appears as a question mark (I12).
func span(ms int64) string {
	if ms < 0 {
		return "?"
	}
	d := time.Duration(ms) * time.Millisecond
	if d >= 10*time.Second {
		d = d.Round(100 * time.Millisecond)
	}
	return d.String()
}

func float(ms float64) string {
	if ms < 0 {
		return "?"
	}
	return strconv.FormatFloat(ms, 'f', -1, 64) + "ms"
}
