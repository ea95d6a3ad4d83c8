package drill

import (
	"bytes"
	"encoding/json"
	"encoding/xml"
	"flag"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/drill/audit"
)

var update = flag.Bool("update", false, "write the golden files again")

// sample is the report of a drill of eight seconds with two faults.
func sample() *Report {
	start := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	at := func(ms int) time.Time { return start.Add(time.Duration(ms) * time.Millisecond) }
	r := &Report{
		Drill: "leader-kill", Topic: "vtop-drill", Cluster: "7f0c", OwnTopic: true, Started: start, TookMS: 8000, Ranges: 2,
		Replicas: 3,
		Load:     Load{PerSecond: 100, RecordSize: 256, Sent: 700, Acked: 700, Read: 700},
		Faults: []Fault{{N: 1, What: "kill -9 of n1, which leads vtop-drill/0", Node: "n1", AtMS: 2000, HealthyMS: 1500},
			{N: 2, What: "kill -9 of n2 <&>", Node: "n2", Range: 1, AtMS: 5000, HealthyMS: 900}},
		Leases: []audit.Span{
			{Range: 0, Node: "n1", Epoch: 1, FromMS: 0, ToMS: 2000},
			{Range: 0, Node: "n2", Epoch: 2, FromMS: 2400, ToMS: 8000},
			{Range: 1, Node: "n2", Epoch: 1, FromMS: 0, ToMS: 5000},
			{Range: 1, Node: "n3", Epoch: 2, FromMS: 5300, ToMS: 8000},
		},
		Notes:    []string{"skipped a fault: n3 is not safe to stop"},
		Failures: []string{},
	}
	var acks []audit.Ack
	for ms := 0; ms < 8000; ms += 10 {
		n := int32(ms / 10 % 2)
		lat := 5
		if n == 0 && ms >= 2000 && ms < 2400 || n == 1 && ms >= 5000 && ms < 5300 {
			continue
		}
		if ms%1000 == 0 {
			lat = 80
		}
		acks = append(acks, audit.Ack{ID: uint64(ms), Range: n, Offset: int64(ms / 20), Sent: at(ms - lat), At: at(ms)})
	}
	r.measure(acks, at(8000))
	all := map[string]coverage{}
	for _, p := range promises {
		all[p.name] = coverage{700, "records"}
	}
	r.Checks = checksOf(nil, all, nil)
	return r
}

func golden(t *testing.T, name string, got []byte) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if *update {
		if err := os.WriteFile(path, got, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, want) {
		t.Errorf("the output differs from %s; to accept it, run go test ./drill -update\n%s", path, got)
	}
}

func TestReport_Golden(t *testing.T) {
	r := sample()
	var text, page bytes.Buffer
	r.Draw(&text)
	golden(t, "report.txt", text.Bytes())
	if err := r.HTML(&page); err != nil {
		t.Fatal(err)
	}
	golden(t, "report.html", page.Bytes())
	for _, never := range []string{"<script", "http://", "https://", "url(", "@import", "ZgotmplZ", "<&>"} {
		if strings.Contains(page.String(), never) {
			t.Errorf("the page has %q", never)
		}
	}
	// Case: the SVG is well-formed XML.
	svg := page.String()
	svg = svg[strings.Index(svg, "<svg"):]
	svg = svg[:strings.Index(svg, "</svg>")+len("</svg>")]
	dec := xml.NewDecoder(strings.NewReader(svg))
	for {
		if _, err := dec.Token(); err == io.EOF {
			break
		} else if err != nil {
			t.Fatal(err)
		}
	}
	// Case: names that scripts rely on.
	data, err := json.Marshal(r)
	if err != nil {
		t.Fatal(err)
	}
	var back map[string]any
	if err := json.Unmarshal(data, &back); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"drill", "topic", "faults", "unavailability", "checks", "seconds", "leases", "notes",
		"failures", "load", "interrupted"} {
		if _, ok := back[name]; !ok {
			t.Errorf("no %q in JSON", name)
		}
	}
}

func TestReport_UnavailabilityIsTheLongestOutageOfAnyRange(t *testing.T) {
	r := sample()
	if b := r.Faults[0]; b.DownMS != 400 || b.DownFromMS != 2000 || b.DownRange != 0 {
		t.Errorf("the first fault: %+v, want 400 ms from 2000 on range 0", b)
	}
	if r.Down != (Down{Faults: 2, MedianMS: 310, WorstMS: 400}) {
		t.Errorf("median and worst: %+v", r.Down)
	}
	if d := downOf([]int64{300, -1, 20}); d.WorstMS != -1 || d.MedianMS != 300 {
		t.Errorf("got %+v", d)
	}
}

func TestReport_PassesOnlyWithFaultsAndWithoutFailures(t *testing.T) {
	for name, spoil := range map[string]func(*Report){
		"FAILED: K4 did not pass":                              func(r *Report) { r.Checks[3].Held = false },
		"FAILED: no fault was injected, so nothing was tested": func(r *Report) { r.Faults = nil },
		"FAILED: fault 1 was not healed": func(r *Report) {
			r.Failures = append(r.Failures,
				"fault 1 was not healed")
		},
		"FAILED: no checks": func(r *Report) { r.Checks = nil; r.Failures = []string{"no checks"} },
	} {
		r := sample()
		if spoil(r); r.Held() || r.Verdict() != name {
			t.Errorf("%s: held %v, verdict %q", name, r.Held(), r.Verdict())
		}
	}
	r := sample()
	if !r.Held() || r.Verdict() != "2 leaders killed, nothing lost" {
		t.Errorf("a good drill: %v, %q", r.Held(), r.Verdict())
	}
	if r.Interrupted = true; !r.Held() || !strings.HasPrefix(r.Verdict(), "interrupted after 2 faults") {
		t.Errorf("an interrupted one: %v, %q", r.Held(), r.Verdict())
	}
}

func TestReport_VerdictNamesTheFaults(t *testing.T) {
	want := map[string]string{
		"leader-transfer": "1 lease transferred", "leader-kill": "1 leader killed", "leader-pause": "1 leader paused",
		"node-restart": "1 node restarted", "repair": "1 replica rebuilt", "wipe-replica": "1 replica wiped",
		"slow-disk": "1 disk slowed down", "cut-off": "1 node cut off",
	}
	r := sample()
	r.Faults = r.Faults[:1]
	for _, r.Drill = range Kinds() {
		if got := r.Verdict(); got != want[r.Drill]+", nothing lost" {
			t.Errorf("%s: got %q", r.Drill, got)
		}
	}
	if r.Faults[0].Unconfirmed = true; r.Verdict() != "1 fault attempted, nothing lost" {
		t.Errorf("unconfirmed fault: got %q", r.Verdict())
	}
}

func TestReport_ThroughputCoversCompleteSeconds(t *testing.T) {
	var acks []audit.Ack
	for ms := int64(0); ms <= 2010; ms += 10 {
		acks = append(acks, audit.Ack{Sent: time.UnixMilli(ms), At: time.UnixMilli(ms)})
	}
	for name, c := range map[string]struct {
		endedMS int64
		want    []int
	}{
		"the partial last second is left out": {2020, []int{100, 100}},
		"an outage at the end is shown":       {4500, []int{100, 100, 2, 0}},
	} {
		r := &Report{Started: time.UnixMilli(0)}
		r.measure(acks, time.UnixMilli(c.endedMS))
		var got []int
		for _, s := range r.Seconds {
			got = append(got, s.Acked)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

// An empty report renders, so that a drill that failed early still has a page.
func TestReport_RendersWhenEmpty(t *testing.T) {
	r := &Report{Drill: "repair"}
	r.measure(nil, r.Started)
	r.Draw(io.Discard)
	if err := r.HTML(io.Discard); err != nil {
		t.Fatal(err)
	}
}
