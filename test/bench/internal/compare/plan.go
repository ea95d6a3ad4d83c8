package compare

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/bench/internal/measure"
)

// The time after which a run starts no more rounds. They leave a reserve below the documented 3 and 20 minutes.
const (
	QuickLimit = 160 * time.Second
	PeerLimit  = 19 * time.Minute
	// ProductionLimit and QueueLimit begin when Java is warm.
	ProductionLimit = 10 * time.Minute
	QueueLimit      = 140 * time.Second
)

// Plan is what the user has asked for.
type Plan struct {
	Rows []Row
	// Rounds is the most rounds that count. One more comes first, to warm up.
	Rounds int
	// Exact means that all rounds run, however long they take.
	Exact bool
	// ProfileDir, if set, gets profiles and traces of the first system.
	ProfileDir string
	// SyncDelay is added to every sync of vtop's nodes.
	SyncDelay time.Duration
	// Warm is how long Java is warmed for the production rows, and for those of queues.
	Warm time.Duration
}

// ReadPlan reads the variables that tools/compare.sh sets, checks the disk, and prints a legend.
func ReadPlan(t testing.TB, available []Row, rounds int) Plan {
	t.Helper()
	rows, err := selectRows(available, os.Getenv("VTOP_BENCH_ROW"))
	if err != nil {
		t.Fatal(err)
	}
	text := os.Getenv("VTOP_BENCH_ROUNDS")
	if text != "" {
		if rounds, err = strconv.Atoi(strings.TrimSpace(text)); err != nil || rounds < 1 {
			t.Fatalf("ROUNDS is %q, want an integer from 1", text)
		}
	}
	delay, warm := readTime(t, "SYNC_DELAY", 0, "1ms"), readTime(t, "WARM", 9*time.Minute, "5m")
	for i, r := range rows {
		if length := readTime(t, "LENGTH", 0, "30s"); length > 0 && r.setup() != plainSetup {
			rows[i].length = length
		}
	}
	if err := measure.CheckDisk(os.TempDir(), maxDiskBytes); err != nil {
		t.Fatalf("%v: set TMPDIR to a directory on the disk that you want to measure", err)
	}
	fmt.Printf("The data is in %s. docs/internals/benchmarks.md explains the systems and the figures.\n"+
		"With a ratio above 1, vtop is ahead in a rate, and behind in a time or a cost.\n", os.TempDir())
	return Plan{Rows: rows, Rounds: rounds, Exact: text != "", ProfileDir: os.Getenv("VTOP_PROFILE"), SyncDelay: delay,
		Warm: warm}
}

// readTime returns the time in a variable of make, or otherwise if the variable is empty.
func readTime(t testing.TB, variable string, otherwise time.Duration, example string) time.Duration {
	text := strings.TrimSpace(os.Getenv("VTOP_BENCH_" + variable))
	if text == "" {
		return otherwise
	}
	value, err := time.ParseDuration(text)
	if err != nil || value < 0 {
		t.Fatalf("%s is %q, want a time such as %s", variable, text, example)
	}
	return value
}

// only returns the plan for the rows with one setup.
func (p Plan) only(how setup) Plan {
	p.Rows = slices.DeleteFunc(slices.Clone(p.Rows), func(r Row) bool { return r.setup() != how })
	return p
}

// selectRows returns the rows in a list of names, or all of them.
func selectRows(available []Row, list string) ([]Row, error) {
	names := strings.Fields(strings.ReplaceAll(strings.ToLower(list), ",", " "))
	wrong := func(problem string) error {
		for _, r := range available {
			problem += fmt.Sprintf("\n  %-17s %s", r.Name, r.Title)
		}
		return errors.New(problem)
	}
	if len(names) == 0 {
		return nil, wrong(`ROW is empty: set it to "all", or to some of these, with commas`)
	}
	for _, name := range names {
		if name != "all" && !slices.ContainsFunc(available, func(r Row) bool { return r.Name == name }) {
			return nil, wrong(fmt.Sprintf(`ROW has %q, but this comparison has only "all" and these rows`, name))
		}
	}
	return slices.DeleteFunc(slices.Clone(available), func(r Row) bool {
		return !slices.Contains(names, "all") && !slices.Contains(names, r.Name)
	}), nil
}
