package drill

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
)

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
		t.Errors = append(t.Errors, fmt.Sprintf("%s (%s)", text, plural(c.Errors[text], "time")))
	}
	t.Summary = fmt.Sprintf("%s sent, %d acknowledged, %d delivered, %s", plural(c.Sent, "record"), c.Acked, c.Delivered,
		plural(errors, "error"))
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
