package opsim

import (
	"cmp"
	"maps"
	"os"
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
	log := hclog.New(&hclog.LoggerOptions{Output: t.Output(),
		Level: hclog.LevelFromString(cmp.Or(os.Getenv("VTOP_TEST_LOG"), "off"))})
	synctest.Test(t, func(*testing.T) {
		w = newWorld(dir, log)
		failure = w.run(seed, stepsPerRun)
	})
	return w, failure
}

// fastDir returns a directory in memory if the machine has one, which makes syncs cheap.
func fastDir() string {
	if info, err := os.Stat("/dev/shm"); err == nil && info.IsDir() {
		return "/dev/shm"
	}
	return ""
}
