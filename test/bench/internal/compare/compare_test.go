package compare

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/internal/base/doctest"
)

func TestSelectRows(t *testing.T) {
	for list, want := range map[string]string{
		"sync":                   "sync",
		" Produce-1K, sync,sync": "sync produce-1k",
		"all":                    "sync produce-100 produce-1k produce-16k",
		"":                       `ROW is empty: set it to "all", or to some of these, with commas`,
		"sync consume":           `ROW has "consume", but this comparison has only "all" and these rows`,
	} {
		rows, err := selectRows(ProducerRows(), list)
		var got []string
		for _, r := range rows {
			got = append(got, r.Name)
		}
		if err != nil {
			got = strings.Split(err.Error(), "\n")[:1]
		}
		if strings.Join(got, " ") != want {
			t.Errorf("ROW=%q: got %q, want %q", list, got, want)
		}
	}
}

// The ratio of the medians would be 1.
func TestTable_HasRatiosOfSingleRounds(t *testing.T) {
	ours, theirs := column{system: "vtop", steal: []float64{1}, resting: []float64{2}}, column{system: "other"}
	for _, round := range [][2]float64{{100, 50}, {200, 400}, {400, 200}} {
		ours.add("MB/s", round[0])
		theirs.add("MB/s", round[1])
		ours.add("flushes", 3)
		theirs.add("flushes", 0)
	}
	got := table{columns: []column{ours, theirs}, rounds: 3, planned: 5, took: time.Minute, peakDisk: gib, restless: 1}
	const want = `  FIGURE   SYSTEM  MEDIAN (MIN TO MAX)  VTOP / SYSTEM
  MB/s     vtop    200 (100 to 400)     -
           other   200 (50.0 to 400)    2.00 (0.50 to 2.00)
  flushes  vtop    3.00 (3.00 to 3.00)  -
           other   0.00 (0.00 to 0.00)  -
  % of all CPUs: steal of the host 1.00 (1.00 to 1.00), resting systems 2.00 (2.00 to 2.00)
  3 rounds in 1m0s, with at most 1.0 GiB of disk
  note: the time limit did not allow 5 rounds; set ROUNDS to lift it
  note: 1 wait for a quiet machine ended after 5s, so other work may have disturbed turns
`
	if got.String() != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestCombinedRate_OneSlowWorkerDoesNotHideTheOthers(t *testing.T) {
	fast, slow := slices.Repeat([]time.Duration{10 * time.Millisecond}, 200), []time.Duration{8 * time.Second}
	if got := combinedRate([][]time.Duration{fast, slow}); got != 100.125 {
		t.Errorf("got %v a second, want 100.125", got)
	}
}

func TestRunRow_CountsTheRoundsThatFitAfterAWarmUp(t *testing.T) {
	for allowed, want := range map[time.Duration][]float64{time.Hour: {2, 3, 4}, 0: {2}} {
		ended := 0
		row := Row{prepare: func(e *entrant) func() {
			turns := 0.0
			e.atEnd(func() { ended++ })
			return func() { turns++; e.note(cost{}, "turn", turns) }
		}}
		for _, c := range (Plan{Rounds: 3}).runRow(t, row, allowed, []*System{{Name: "a"}, {Name: "b"}}).columns {
			if !slices.Equal(c.values["turn"], want) {
				t.Errorf("within %s, the turns %v of %s count, want %v", allowed, c.values["turn"], c.system, want)
			}
		}
		if ended != 2 {
			t.Errorf("%d systems have cleaned up, want 2", ended)
		}
	}
}

func TestRunRow_ExactRoundsIgnoreTheTimeLimit(t *testing.T) {
	row := Row{prepare: func(*entrant) func() { return func() {} }}
	if got := (Plan{Rounds: 3, Exact: true}).runRow(t, row, 0, []*System{{Name: "a"}}).rounds; got != 3 {
		t.Errorf("%d rounds ran, want 3", got)
	}
}

func TestDocs_TablesHaveTheRowsOfTheirCommands(t *testing.T) {
	for _, c := range []struct {
		page, heading string
		rows          []Row
	}{
		{"docs/internals/benchmarks.md", "Rows with Kafka", KafkaRows()},
		{"docs/internals/benchmarks.md", "Rows with the relay", Rows},
		{"docs/internals/benchmarks.md", "Rows with JetStream", ProducerRows()},
		{"docs/internals/benchmarks.md", "Rows", Rows},
	} {
		_, section, _ := strings.Cut(doctest.Read(t, c.page), "## "+c.heading+"\n")
		section, _, _ = strings.Cut(section, "\n#")
		got, want := map[string]bool{}, map[string]bool{}
		for _, name := range regexp.MustCompile("`([a-z0-9-]+)`(,| \\|)").FindAllStringSubmatch(section, -1) {
			got[name[1]] = true
		}
		for _, r := range c.rows {
			want[r.Name] = true
		}
		if !maps.Equal(got, want) {
			t.Errorf("%q in %s has the rows %v, want %v", c.heading, c.page, got, want)
		}
	}
}
