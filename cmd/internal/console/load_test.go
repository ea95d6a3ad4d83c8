package console

import (
	"errors"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/vtop-log/vtop/internal/service/nodeapi"
	"github.com/vtop-log/vtop/transport/adminapi"
)

var noon = time.Date(2026, 2, 14, 12, 0, 0, 0, time.UTC)

// steady is a node that has written 100 B/s for some steps until noon, in a cluster of some members.
func steady(name string, steps, members int) nodeLoad {
	sample := &nodeapi.LoadSample{Members: members, ProducedBytes: 100}
	return nodeLoad{name: name, end: noon,
		load: &nodeapi.LocalLoad{StepMS: 10_000, Samples: slices.Repeat([]*nodeapi.LoadSample{sample}, steps)}}
}

func TestCharts_NameTheNodesThatTheyLack(t *testing.T) {
	paused, grown := steady("n2", 360, 2), steady("n1", 360, 1)
	paused.load.Samples[299] = nil
	copy(grown.load.Samples[300:], steady("n1", 60, 2).load.Samples)
	shrunk := steady("n1", 360, 2)
	copy(shrunk.load.Samples[300:], steady("n1", 60, 1).load.Samples)
	replaced, successor := steady("n1", 360, 2), steady("n3", 59, 2)
	copy(replaced.load.Samples[300:], steady("n1", 6, 3).load.Samples)
	copy(successor.load.Samples, steady("n3", 5, 3).load.Samples)
	for name, c := range map[string]struct {
		nodes               []nodeLoad
		now, without, note  string
		incomplete, unknown int
	}{
		"all nodes have the hour": {nodes: []nodeLoad{steady("n1", 360, 2), steady("n2", 360, 2)}, now: "200 B/s"},
		"a node has joined":       {nodes: []nodeLoad{grown, steady("n2", 60, 2)}, now: "200 B/s"},
		"a node is down": {nodes: []nodeLoad{steady("n1", 360, 2), {name: "n2", err: errors.New("refused")}},
			now: "100 B/s", without: "n2", incomplete: 1, note: "Without n2: it does not respond to the console."},
		"a node is old": {nodes: []nodeLoad{steady("n1", 360, 2),
			{name: "n2", err: adminapi.Errorf(adminapi.CodeNotFound, "")}},
			now: "100 B/s", without: "n2", incomplete: 1, note: "Without n2: it runs an older release, which keeps no history."},
		"a node has restarted": {nodes: []nodeLoad{steady("n1", 360, 2), steady("n2", 60, 2)}, now: "200 B/s", incomplete: 1,
			note: "Without n2 before 11:50:00: it was not running, or has restarted since."},
		"a node was paused": {nodes: []nodeLoad{steady("n1", 360, 2), paused}, now: "200 B/s", incomplete: 1,
			note: "Without n2 from 11:49:50 to 11:50:00: it was not running, or has restarted since."},
		"a node was removed": {nodes: []nodeLoad{shrunk}, now: "100 B/s", incomplete: 1,
			note: "Without a removed node before 11:50:00."},
		"a node was replaced": {nodes: []nodeLoad{replaced, successor}, now: "200 B/s", incomplete: 1,
			note: "Without n3 from 11:50:00 to 11:50:10: it was not running, or has restarted since." +
				"Without a removed node before 11:51:00."},
		"the cluster is new": {nodes: []nodeLoad{steady("n1", 6, 2), steady("n2", 6, 2)}, now: "200 B/s", unknown: 1,
			note: "No data before 11:59:00. A node has only the time in which its process has run."},
		"no node responds": {nodes: []nodeLoad{{name: "n1", err: errors.New("refused")}}, now: "–", unknown: 1,
			note: "Without n1: it does not respond to the console."},
	} {
		got, notes := chartsOf(c.nodes, true, noon.Add(3*time.Second)), ""
		for _, n := range got.Notes {
			notes += n.Text
		}
		if ch := got.Charts[0]; ch.Lines[0].Now != c.now || ch.Without != c.without || notes != c.note ||
			len(ch.Incomplete) != c.incomplete || len(ch.Lines[0].Incomplete) != c.incomplete || len(ch.Unknown) != c.unknown {
			t.Errorf("%s: got %s without %q, the bands %v and %v, and %q", name, ch.Lines[0].Now, ch.Without, ch.Incomplete,
				ch.Unknown, notes)
		}
	}
}

func TestCharts_AxisCoversAllData(t *testing.T) {
	for steps, want := range map[int]string{0: "−60 min", 72: "−12 min", 73: "−30 min", 181: "−60 min", 360: "−60 min"} {
		ticks := chartsOf([]nodeLoad{steady("n1", steps, 1)}, true, noon).Charts[0].Ticks
		if ticks[0].Ago != want || !slices.Contains(ticks, tick{"−10 min", "11:50"}) {
			t.Errorf("%d steps: got %v, want an axis from %s with a label at ten minutes", steps, ticks, want)
		}
	}
}

// The steps of nodes whose clocks differ end at different times.
func TestCharts_CountEachSampleOnceWhateverTheClocks(t *testing.T) {
	for shift := time.Duration(0); shift < loadStep; shift += loadStep / 20 {
		other := steady("n2", 360, 2)
		other.end, other.load.Samples[299] = noon.Add(shift), &nodeapi.LoadSample{Members: 2, ProducedBytes: 5000}
		var peaks []time.Duration
		for _, m := range momentsOf([]nodeLoad{steady("n1", 360, 2), other}, true, other.end)[1:] {
			if m.without != nil {
				t.Fatalf("shift %s: %s is without %s", shift, m.end, m.without)
			} else if m.in != 200 {
				peaks = append(peaks, other.end.Sub(m.end))
			}
		}
		if len(peaks) != 1 || (peaks[0]-10*time.Minute).Abs() > loadStep/2 {
			t.Errorf("shift %s: got peaks %v ago, want one ten minutes ago", shift, peaks)
		}
	}
}

func TestHistogram_InterpolatesAsPrometheus(t *testing.T) {
	h, bounds := histogram{}, []float64{0.001, 0.003}
	if got := h.quantile(0.5); got != -1 {
		t.Errorf("without values, got %v", got)
	}
	h.add(bounds, []uint32{25, 50})
	h.add(bounds, []uint32{0, 20, 5})
	if p50, p99 := h.quantile(0.5), h.quantile(0.99); math.Abs(p50-(1+2*25.0/70)) > 1e-9 || p99 != 3 {
		t.Errorf("got %v and %v, want 1.71 ms and the last bound", p50, p99)
	}
}
