package opsim

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"
)

const (
	defaultRuns = 4
	stepsPerRun = 80
)

// TestRuns plays VTOP_OPSIM_RUNS seeds, starting at VTOP_OPSIM_SEED.
func TestRuns(t *testing.T) {
	first, runs := envInt("VTOP_OPSIM_SEED", 1), envInt("VTOP_OPSIM_RUNS", defaultRuns)
	var mu sync.Mutex
	counts := map[string]int{}
	t.Cleanup(func() {
		for _, outcome := range slices.Sorted(maps.Keys(counts)) {
			t.Logf("%5d times %s", counts[outcome], outcome)
		}
	})
	for seed := first; seed < first+runs; seed++ {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			t.Parallel()
			w, err := play(t, uint64(seed))
			if err != nil {
				t.Errorf("seed %d: %v\nrepeat it with: make sim-operator SEED=%[1]d RUNS=1\n%[3]s", seed, err,
					strings.Join(w.trace, "\n"))
			}
			mu.Lock()
			defer mu.Unlock()
			for outcome, n := range w.counts {
				counts[outcome] += n
			}
		})
	}
}

func envInt(name string, otherwise int) int {
	if v, err := strconv.Atoi(os.Getenv(name)); err == nil {
		return v
	}
	return otherwise
}

// play runs a seed in a bubble of virtual time.
func play(t *testing.T, seed uint64) (w *world, failure error) {
	t.Helper()
	dir, err := os.MkdirTemp(fastDir(), "opsim-")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	defer func() {
		if r := recover(); r != nil && !isRaftLeak(fmt.Sprint(r)) {
			panic(r)
		}
	}()
	log := hclog.New(&hclog.LoggerOptions{Output: t.Output(),
		Level: hclog.LevelFromString(cmp.Or(os.Getenv("VTOP_TEST_LOG"), "off"))})
	synctest.Test(t, func(*testing.T) {
		w = newWorld(dir, log)
		failure = w.run(seed, stepsPerRun)
	})
	return w, failure
}

// isRaftLeak reports whether a panic is about goroutines that remain in a bubble, and one waits for a Raft future. Raft
// never completes a future that is created during its shutdown.
func isRaftLeak(message string) bool {
	stacks := make([]byte, 8<<20)
	stacks = stacks[:runtime.Stack(stacks, true)]
	return strings.Contains(message, "blocked goroutines remain") &&
		strings.Contains(string(stacks), "raft.(*deferError).Error")
}

// fastDir returns a directory in memory if the machine has one, which makes syncs cheap.
func fastDir() string {
	if info, err := os.Stat("/dev/shm"); err == nil && info.IsDir() {
		return "/dev/shm"
	}
	return ""
}
