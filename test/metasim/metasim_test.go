package metasim

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vtop-log/vtop/internal/base/sweeptest"
)

func envInt(name string, def int) int {
	if v, err := strconv.Atoi(os.Getenv(name)); err == nil {
		return v
	}
	return def
}

// result is the outcome of a run.
type result struct {
	failures []string
	trace    []string
	counts   counts
	took     time.Duration // virtual
}

// play runs a plan in a bubble of virtual time.
func play(t *testing.T, seed uint64, p *plan) (res result) {
	t.Helper()
	dir, err := os.MkdirTemp(fastDir(), "metasim-")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	synctest.Test(t, func(*testing.T) {
		w := newWorld(seed, p, dir)
		w.run(p.steps)
		res = result{w.oracle.failures, w.oracle.trace, w.oracle.counts, time.Since(w.began)}
	})
	return res
}

// fastDir returns a directory in memory if the machine has one, which makes the many syncs of raft.db cheap.
func fastDir() string {
	if info, err := os.Stat("/dev/shm"); err == nil && info.IsDir() {
		return "/dev/shm"
	}
	return os.TempDir()
}

// shrinkTime bounds the search for a shorter plan that fails, too.
const shrinkTime = time.Minute

// shrink leaves out steps as long as the run still fails.
func shrink(t *testing.T, seed uint64, p *plan, res result) (*plan, result) {
	t.Helper()
	began := time.Now()
	for size := len(p.steps) / 2; size > 0; size /= 2 {
		for at := 0; at+size <= len(p.steps) && time.Since(began) < shrinkTime; {
			less := *p
			less.steps = slices.Delete(slices.Clone(p.steps), at, at+size)
			if got := play(t, seed, &less); len(got.failures) > 0 {
				p, res = &less, got
			} else {
				at += size
			}
		}
	}
	return p, res
}

// maxUnsettled is the number of runs that may end without a leader, provided that a replay of the same plan ends with
// one. Elections are random, and in rare orders a plan leaves no majority of complete disks. A lost command or a
// second leader always fails the test.
const maxUnsettled = 2

func onlyWaited(res result) bool {
	return !slices.ContainsFunc(res.failures, func(f string) bool { return !strings.HasPrefix(f, "waited ") })
}

// TestRuns plays a few dozen runs; make metasim plays hundreds.
func TestRuns(t *testing.T) {
	first, runs, failed := envInt("VTOP_METASIM_SEED", 1), envInt("VTOP_METASIM_RUNS", sweeptest.Size(t, 5, 30)), 0
	if testing.Short() {
		runs = min(runs, 5)
	}
	began, virtual, unsettled := time.Now(), time.Duration(0), 0
	var total counts
	for seed := first; seed < first+runs && failed < envInt("VTOP_METASIM_FAILURES", 1); seed++ {
		p := newPlan(uint64(seed))
		res := play(t, uint64(seed), p)
		total.add(res.counts)
		virtual += res.took
		if len(res.failures) == 0 {
			continue
		}
		if onlyWaited(res) && unsettled < maxUnsettled {
			unsettled++
			t.Logf("seed %d did not settle, and is played once more: %s\nplan: %s", seed, res.failures[0], p)
			if res = play(t, uint64(seed), p); len(res.failures) == 0 {
				continue
			}
		}
		failed++
		t.Errorf("seed %d: %s\nrepeat it with: make metasim SEED=%d RUNS=1\nplan: %s", seed, strings.Join(res.failures, "\n"),
			seed, p)
		if os.Getenv("VTOP_METASIM_SHRINK") == "no" {
			continue
		}
		p, res = shrink(t, uint64(seed), p, res)
		t.Logf("seed %d, the shortest plan found that fails: %s\n%s\ntrace:\n%s", seed, strings.Join(res.failures, "\n"), p,
			strings.Join(res.trace, "\n"))
	}
	t.Logf("%d runs, %s of virtual time in %s: %+v", runs, virtual.Round(time.Second), time.Since(began).
		Round(time.Millisecond), total)
	if failed == 0 && runs >= 10 && (total.Topics < runs || total.Elections < runs) {
		t.Fatalf("only %d topics and %d elections in %d runs: too few to test anything", total.Topics, total.Elections, runs)
	}
}

// I10: a node whose disk was rolled back waits the full three seconds for the only node that can detect it, however
// long it has already waited for a majority.
func TestRolledBackDiskWaitsForALateWitness(t *testing.T) {
	for alone := 4 * time.Second; alone < 8*time.Second; alone += time.Second {
		p := &plan{nodes: 3, steps: []step{
			{after: time.Second, kind: saveDisk, node: 2},
			{after: time.Second, kind: killNode, node: 1},
			{after: 6 * time.Second, kind: createTopic, node: 0},
			{after: time.Second, kind: powerCut, node: 2, dur: alone},
		}}
		res := play(t, 1, p)
		detected := slices.ContainsFunc(res.trace, func(line string) bool { return strings.Contains(line, "is an old copy") })
		if !detected || len(res.failures) > 0 {
			t.Fatalf("rollback detected: %v, failures: %q\nplan: %s\n%s", detected, res.failures, p,
				strings.Join(res.trace, "\n"))
		}
	}
}
