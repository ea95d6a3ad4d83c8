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

	"github.com/vtop-log/vtop/internal/base/sweeptest"
)

// envInt reads a number from the environment. These variables configure the simulation:
//   - VTOP_SIM_SEED is the first seed (default 1).
//   - VTOP_SIM_RUNS is the number of runs (default 40, and 15 with transactions, to keep `go test` quick).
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

// scenario is one kind of run, with the make target that repeats it.
type scenario struct {
	run    func(seed uint64) Result
	target string
}

var plain, transactional = scenario{Run, "sim"}, scenario{RunTransactions, "sim-transactions"}

// runSeed executes one run in its own bubble.
func (s scenario) runSeed(t *testing.T, seed uint64) (res Result) {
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
		synctest.Test(t, func(*testing.T) { res = s.run(seed) })
		done.Store(true)
		stuck.Load().Stop()
		if len(res.Failures) > 0 {
			t.Errorf("seed %d after %d events, %s of virtual time:\n%s\nend of the trace:\n%s\nrepeat it with: make "+
				"%s SEED=%d RUNS=1", seed, res.Events, res.Took.Round(time.Millisecond), strings.Join(res.Failures, "\n"),
				lastLines(res.Tail, 60), s.target, seed)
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
	run := exec.Command(os.Args[0], "-test.run", "^"+t.Name()+"$", "-test.v")
	run.Env = append(os.Environ(), fmt.Sprintf("VTOP_SIM_SEED=%d", seed), "VTOP_SIM_RUNS=1", "GOMAXPROCS=1", "GOGC=off",
		"GOMEMLIMIT=3GiB")
	out, err := run.CombinedOutput()
	if err != nil {
		t.Errorf("seed %d: %v\n%s", seed, err, out)
		return c
	}
	if _, after, ok := strings.Cut(string(out), countsMark); ok {
		if _, err := fmt.Sscan(after, &c.acked, &c.read, &c.grants, &c.repairs, &c.seals, &c.cuts, &c.kills,
			&c.lost, &c.compactions, &c.commits, &c.transactions, &c.aborts, &c.readCommitted, &c.tiered,
			&c.longestGap); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	}
	return c
}

// TestRuns is the simulation: many short runs of a cluster, with consecutive seeds.
func TestRuns(t *testing.T) { plain.runSeeds(t, sweeptest.Size(t, 8, 40)) }

// TestTransactionRuns is the simulation with transactions.
func TestTransactionRuns(t *testing.T) {
	total, ran := transactional.runSeeds(t, sweeptest.Size(t, 4, 15))
	if min(total.transactions, total.aborts, total.readCommitted) < 5*ran && !t.Failed() && ran > 1 {
		t.Fatalf("%d runs have too few transactions to test anything: %+v", ran, total)
	}
}

// TestBackupRuns is the simulation with transactions and an object store.
func TestBackupRuns(t *testing.T) {
	if total, ran := (scenario{runBackups, "sim-backups"}).runSeeds(t, 6); total.tiered == 0 && !t.Failed() && ran >= 6 {
		t.Fatalf("%d runs have tiered no segment", ran)
	}
}

// TestSilentRuns is the simulation with one long fault: a slow disk or a one-way cut.
func TestSilentRuns(t *testing.T) {
	scenario{runSilent, "sim-silent"}.runSeeds(t, sweeptest.Size(t, 2, 8))
}

func (s scenario) runSeeds(t *testing.T, defaultRuns int) (total counts, ran int) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	first, runs := envInt("VTOP_SIM_SEED", 1), envInt("VTOP_SIM_RUNS", defaultRuns)
	if testing.Short() {
		runs = min(runs, 10)
	}
	budget := time.Duration(envInt("VTOP_SIM_BUDGET", 1<<20)) * time.Second
	began := time.Now()
	for seed := first; seed < first+runs && time.Since(began) < budget; seed++ {
		ran++
		if os.Getenv("VTOP_SIM_FRESH") != "" && runs > 1 {
			total.plus(runInChild(t, seed))
			if t.Failed() {
				break
			}
			continue
		}
		res := s.runSeed(t, uint64(seed))
		total.plus(res.counts)
		if os.Getenv("VTOP_SIM_TRACE") != "" {
			t.Logf("seed %d: hash %016x, %d events, %s\n%s", seed, res.Hash, res.Events, res.Took, res.Tail)
		}
		if t.Failed() {
			break // later seeds would probably repeat the failure
		}
	}
	t.Logf("%d runs in %s: %+v", ran, time.Since(began).Round(time.Millisecond), total)
	if total.longestGap > 0 {
		t.Logf("healthy ranges took no writes for at most %s", total.longestGap.Round(time.Millisecond))
	}
	if runs == 1 {
		fmt.Println(countsMark, total.acked, total.read, total.grants, total.repairs, total.seals, total.cuts, total.kills,
			total.lost, total.compactions, total.commits, total.transactions, total.aborts, total.readCommitted,
			total.tiered, int64(total.longestGap))
	}
	if total.acked < 5*ran && !t.Failed() && runs > 1 {
		t.Fatalf("only %d records were acknowledged in %d runs: too few to test anything", total.acked, ran)
	}
	if total.commits < 5*ran && !t.Failed() && runs > 1 {
		t.Fatalf("only %d offsets were committed in %d runs: too few to test anything", total.commits, ran)
	}
	return total, ran
}

// TestRuns_RepeatWithTheSameSeed measures how exactly a seed reproduces a run. It runs some seeds twice and compares
// the hashes of the traces. It does not require them to be equal; docs/internals/testing.md explains why they can
// differ.
func TestRuns_RepeatWithTheSameSeed(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	first, seeds := envInt("VTOP_SIM_SEED", 1), envInt("VTOP_SIM_TWICE", 5)
	same := 0
	for seed := first; seed < first+seeds && !t.Failed(); seed++ {
		a, b := plain.runSeed(t, uint64(seed)), plain.runSeed(t, uint64(seed))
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
