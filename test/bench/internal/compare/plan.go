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
	// QueueLimit begins when Java is warm.
	QueueLimit = 140 * time.Second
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
	var delay time.Duration
	if text := strings.TrimSpace(os.Getenv("VTOP_BENCH_SYNC_DELAY")); text != "" {
		if delay, err = time.ParseDuration(text); err != nil || delay < 0 {
			t.Fatalf("SYNC_DELAY is %q, want a time such as 1ms", text)
		}
	}
	if err := measure.CheckDisk(os.TempDir(), maxDiskBytes); err != nil {
		t.Fatalf("%v: set TMPDIR to a directory on the disk that you want to measure", err)
	}
	fmt.Printf("The data is in %s. docs/internals/benchmarks.md explains the systems and the figures.\n"+
		"With a ratio above 1, vtop is ahead in a rate, and behind in a time or a cost.\n", os.TempDir())
	return Plan{Rows: rows, Rounds: rounds, Exact: text != "", ProfileDir: os.Getenv("VTOP_PROFILE"), SyncDelay: delay}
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
