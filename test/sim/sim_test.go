package sim

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"
)

// envInt reads a number from the environment. These variables configure the simulation:
//   - VTOP_SIM_SEED is the first seed (default 1).
//   - VTOP_SIM_RUNS is the number of runs (default 40, to keep `go test` quick; make sim runs more).
//   - VTOP_SIM_BUDGET is the number of seconds after which no new run starts.
//   - VTOP_SIM_FRESH gives each run its own process, so that earlier runs cannot affect it.
//   - VTOP_SIM_TRACE prints the trace of each run.
func envInt(name string, otherwise int) int {
	if n, err := strconv.Atoi(os.Getenv(name)); err == nil {
		return n
	}
	return otherwise
}

// stuckLimit is the timeout of a run in real minutes; a run normally takes less than a second. Virtual time stops
// while a goroutine waits for a sync.Mutex whose holder sleeps. That is a bug in the simulation or a deadlock, and
// both must be reported. The minutes are counted one by one, so that a suspended process does not time out when it
// resumes.
const stuckLimit = 5

// runSeed executes one run in its own bubble.
func runSeed(t *testing.T, seed uint64) (res Result) {
	t.Helper()
	t.Run(fmt.Sprint(seed), func(t *testing.T) {
		cryptotest.SetGlobalRandom(t, seed)
		var done atomic.Bool
		var stuck atomic.Pointer[time.Timer]
		var look func(left int) *time.Timer
		look = func(left int) *time.Timer {
			return time.AfterFunc(time.Minute, func() {
				switch {
				case done.Load():
				case left > 1:
					stuck.Store(look(left - 1))
				default:
					buf := make([]byte, 4<<20)
					panic(fmt.Sprintf("seed %d: virtual time is stuck\n%s", seed, buf[:runtime.Stack(buf, true)]))
				}
			})
		}
		stuck.Store(look(stuckLimit))
		synctest.Test(t, func(*testing.T) { res = Run(seed) })
		done.Store(true)
		stuck.Load().Stop()
		if len(res.Failures) > 0 {
			t.Errorf("seed %d after %d events, %s of virtual time:\n%s\nend of the trace:\n%s\nrepeat it with: make "+
				"sim SEED=%d RUNS=1",
				seed, res.Events, res.Took.Round(time.Millisecond), strings.Join(res.Failures, "\n"), lastLines(res.Tail, 60), seed)
		}
	})
	return res
}

func lastLines(s string, n int) string {
	lines := strings.Split(s, "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}

// countsMark starts the line in which a child process reports the counts of its run.
const countsMark = "counts of the run:"

// runInChild executes one run in a new process of this test binary.
func runInChild(t *testing.T, seed int) (c counts) {
	t.Helper()
	run := exec.Command(os.Args[0], "-test.run", "^TestRuns$", "-test.v")
	run.Env = append(os.Environ(), fmt.Sprintf("VTOP_SIM_SEED=%d", seed), "VTOP_SIM_RUNS=1", "GOMAXPROCS=1", "GOGC=off",
		"GOMEMLIMIT=3GiB")
	out, err := run.CombinedOutput()
	if err != nil {
		t.Errorf("seed %d: %v\n%s", seed, err, out)
		return c
	}
	if _, after, ok := strings.Cut(string(out), countsMark); ok {
		if _, err := fmt.Sscan(after, &c.acked, &c.read, &c.grants, &c.repairs, &c.seals, &c.cuts, &c.kills,
			&c.lost, &c.compactions, &c.commits); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	}
	return c
}

// TestRuns is the simulation: many short runs of a cluster, with consecutive seeds.
func TestRuns(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	first, runs := envInt("VTOP_SIM_SEED", 1), envInt("VTOP_SIM_RUNS", 40)
	if testing.Short() {
		runs = min(runs, 10)
	}
	budget := time.Duration(envInt("VTOP_SIM_BUDGET", 1<<20)) * time.Second
	began, ran := time.Now(), 0
	var total counts
	for seed := first; seed < first+runs && time.Since(began) < budget; seed++ {
		ran++
		if os.Getenv("VTOP_SIM_FRESH") != "" && runs > 1 {
			total.plus(runInChild(t, seed))
			if t.Failed() {
				break
			}
			continue
		}
		res := runSeed(t, uint64(seed))
		total.plus(res.counts)
		if os.Getenv("VTOP_SIM_TRACE") != "" {
			t.Logf("seed %d: hash %016x, %d events, %s\n%s", seed, res.Hash, res.Events, res.Took, res.Tail)
		}
		if t.Failed() {
			break // later seeds would probably repeat the failure
		}
	}
	t.Logf("%d runs in %s: %+v", ran, time.Since(began).Round(time.Millisecond), total)
	if runs == 1 {
		fmt.Printf("%s %d %d %d %d %d %d %d %d %d %d\n", countsMark, total.acked, total.read, total.grants, total.repairs,
			total.seals, total.cuts, total.kills, total.lost, total.compactions, total.commits)
	}
	if total.acked < 5*ran && !t.Failed() && runs > 1 {
		t.Fatalf("only %d records were acknowledged in %d runs: too few to test anything", total.acked, ran)
	}
	if total.commits < 5*ran && !t.Failed() && runs > 1 {
		t.Fatalf("only %d offsets were committed in %d runs: too few to test anything", total.commits, ran)
	}
}

// TestRuns_RepeatWithTheSameSeed measures how exactly a seed reproduces a run. It runs some seeds twice and compares
// the hashes of the traces. It does not require them to be equal; docs/internals/testing.md explains why they can
// differ.
func TestRuns_RepeatWithTheSameSeed(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	first, seeds := envInt("VTOP_SIM_SEED", 1), envInt("VTOP_SIM_TWICE", 5)
	same := 0
	for seed := first; seed < first+seeds && !t.Failed(); seed++ {
		a, b := runSeed(t, uint64(seed)), runSeed(t, uint64(seed))
		if a.Hash == b.Hash {
			same++
			continue
		}
		la, lb := strings.Split(a.Tail, "\n"), strings.Split(b.Tail, "\n")
		for i := range min(len(la), len(lb)) {
			if la[i] != lb[i] {
				t.Logf("seed %d: %d and %d events; they differ from event %d on:\n%.200s\n%.200s", seed, a.Events, b.Events, i,
					la[i], lb[i])
				break
			}
		}
	}
	t.Logf("%d of %d seeds produced the same trace twice", same, seeds)
}
