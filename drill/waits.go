package drill

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/vtop-log/vtop/drill/internal/app"
	"github.com/vtop-log/vtop/internal/base/phrase"
)

// DefaultClient is the effect of the faults on a franz-go producer and consumer with default settings.
type DefaultClient struct {
	Sent      int `json:"sent"`
	Acked     int `json:"acknowledged"`
	Delivered int `json:"delivered"`
	// Errors counts the errors that the library returned, by their text.
	Errors map[string]int       `json:"errors"`
	Faults []DefaultClientFault `json:"faults"`
}

// DefaultClientFault covers the records that were sent from the start of one fault until the next.
type DefaultClientFault struct {
	N    int    `json:"n"`
	Node string `json:"node"`
	// OnNode covers the ranges that Node led before the fault. Others covers those of the nodes without a fault. If
	// Others has no ranges, no node could redirect the client.
	OnNode Waits `json:"on_node"`
	Others Waits `json:"others"`
}

// Waits has the longest waits of the records in some ranges.
type Waits struct {
	Ranges  int `json:"ranges"`
	Records int `json:"records"`
	// SlowestAckMS is the time until the acknowledgement or an error, and SlowestDeliveryMS until the consumer had the
	// record. Both count from passing it to the producer. They are -1 without records, or if a wait did not end.
	SlowestAckMS      int64 `json:"slowest_ack_ms"`
	SlowestDeliveryMS int64 `json:"slowest_delivery_ms"`
	// AckOutlasted and DeliveryOutlasted are set if a record was still stuck when the fault ended. The wait may then be
	// longer after a longer fault.
	AckOutlasted      bool `json:"ack_outlasted_fault"`
	DeliveryOutlasted bool `json:"delivery_outlasted_fault"`
}

// stuckAfter is the wait after which a record counts as stuck, and not merely in flight.
const stuckAfter = time.Second

// silence is a fault that made a node silent.
type silence struct {
	n    int
	node string
	at   time.Time
	// round is the number of the first of the simultaneous faults.
	round int
	// onNode and others are the ranges of DefaultClientFault.
	onNode, others []int32
}

// silencesOf describes simultaneous faults, which were injected into hit.
func silencesOf(started time.Time, hit []target, faults []Fault) (out []silence) {
	for i, f := range faults {
		s := silence{n: f.N, node: f.Node, at: started.Add(time.Duration(f.AtMS) * time.Millisecond), round: faults[0].N}
		for _, l := range hit[i].leases {
			if l.Holder == f.Node {
				s.onNode = append(s.onNode, l.Range)
			} else if !isChosen(hit, l.Holder) {
				s.others = append(s.others, l.Range)
			}
		}
		out = append(out, s)
	}
	return out
}

// defaultClientOf assigns records, which are in the order sent, to faults that each lasted for length.
func defaultClientOf(records []app.Record, silences []silence, length time.Duration) *DefaultClient {
	c := &DefaultClient{Sent: len(records), Faults: []DefaultClientFault{}}
	for _, rec := range records {
		if rec.Acked() {
			c.Acked++
		}
		if !rec.Delivered.IsZero() {
			c.Delivered++
		}
	}
	firstAt := func(at time.Time) int {
		i, _ := slices.BinarySearchFunc(records, at, func(r app.Record, at time.Time) int { return r.Sent.Compare(at) })
		return i
	}
	for _, s := range silences {
		end := len(records)
		if next := slices.IndexFunc(silences, func(o silence) bool { return o.round > s.round }); next >= 0 {
			end = firstAt(silences[next].at)
		}
		during := records[firstAt(s.at):end]
		c.Faults = append(c.Faults, DefaultClientFault{N: s.n, Node: s.node,
			OnNode: waitsOf(during, s.onNode, s.at, length), Others: waitsOf(during, s.others, s.at, length)})
	}
	return c
}

// waitsOf measures the records of some ranges, for a fault that was requested at the given time.
func waitsOf(records []app.Record, ranges []int32, at time.Time, length time.Duration) Waits {
	// The node starts the fault a little after the request, so it is never back before over.
	over := at.Add(length)
	stuckSince := over.Add(-min(stuckAfter, length/2))
	outlasted := func(sent, done time.Time) bool { return sent.Before(stuckSince) && (done.IsZero() || done.After(over)) }
	w := Waits{Ranges: len(ranges)}
	var acks, deliveries []int64
	for _, rec := range records {
		if !slices.Contains(ranges, rec.Range) {
			continue
		}
		w.Records++
		acks = append(acks, waited(rec.Sent, rec.Answered))
		w.AckOutlasted = w.AckOutlasted || outlasted(rec.Sent, rec.Answered)
		if !rec.Failed {
			deliveries = append(deliveries, waited(rec.Sent, rec.Delivered))
			w.DeliveryOutlasted = w.DeliveryOutlasted || outlasted(rec.Sent, rec.Delivered)
		}
	}
	w.SlowestAckMS, w.SlowestDeliveryMS = slowest(acks), slowest(deliveries)
	return w
}

// waited returns milliseconds, or -1 for a wait that did not end.
func waited(from, to time.Time) int64 {
	if to.IsZero() {
		return -1
	}
	return to.Sub(from).Milliseconds()
}

// slowest returns the longest wait, or -1 if waits is empty or has a wait that did not end.
func slowest(waits []int64) int64 {
	if len(waits) == 0 || slices.Contains(waits, -1) {
		return -1
	}
	return slices.Max(waits)
}

// waitsTable is a DefaultClient in words, for the text and for the page.
type waitsTable struct {
	Summary string
	// Each row has the fault, the ranges, the slowest acknowledgement and the slowest delivery.
	Rows            [][]string
	Remarks, Errors []string
}

func waitsTableOf(c *DefaultClient) waitsTable {
	var t waitsTable
	errors := 0
	for _, text := range slices.Sorted(maps.Keys(c.Errors)) {
		errors += c.Errors[text]
		t.Errors = append(t.Errors, fmt.Sprintf("%s (%s)", text, phrase.Counted(c.Errors[text], "time")))
	}
	t.Summary = fmt.Sprintf("%s sent, %d acknowledged, %d delivered, %s", phrase.Counted(c.Sent, "record"), c.Acked,
		c.Delivered, phrase.Counted(errors, "error"))
	var alone []string
	var outlasted, unknown bool
	for _, f := range c.Faults {
		add := func(w Waits, where string) {
			if w.Ranges == 0 {
				return
			}
			t.Rows = append(t.Rows, []string{strconv.Itoa(f.N), fmt.Sprintf("%d on %s", w.Ranges, where),
				waitText(w.SlowestAckMS, w.AckOutlasted), waitText(w.SlowestDeliveryMS, w.DeliveryOutlasted)})
			outlasted = outlasted || w.AckOutlasted || w.DeliveryOutlasted
			unknown = unknown || w.SlowestAckMS < 0 || w.SlowestDeliveryMS < 0
		}
		add(f.OnNode, f.Node)
		add(f.Others, "other nodes")
		if f.Others.Ranges == 0 {
			alone = append(alone, strconv.Itoa(f.N))
		}
	}
	if outlasted {
		t.Remarks = append(t.Remarks, "* got through only after the node was back: the client may wait longer for a node "+
			"that stays silent; try a longer --pause")
	}
	if unknown {
		t.Remarks = append(t.Remarks, "? not measured: a record never got through, or none was sent")
	}
	if len(alone) > 0 {
		t.Remarks = append(t.Remarks, fmt.Sprintf("fault %s: no surviving node led a range, so none could redirect the "+
			"client; try more --ranges or a longer --interval", strings.Join(alone, ", ")))
	}
	return t
}

func waitText(ms int64, outlasted bool) string {
	if outlasted && ms >= 0 {
		return span(ms) + " *"
	}
	return span(ms)
}

func (t waitsTable) draw(w io.Writer) {
	fmt.Fprintf(w, "default client (franz-go with default settings): %s\n", t.Summary)
	columns(w, []string{"FAULT", "RANGES", "SLOWEST-ACK", "SLOWEST-DELIVERY"}, t.Rows)
	for _, text := range slices.Concat(t.Remarks, t.Errors) {
		fmt.Fprintf(w, "  %s\n", text)
	}
	fmt.Fprintln(w)
}
