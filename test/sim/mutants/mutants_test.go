package mutants

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	root       = "../../.."
	simulation = "test/sim"
)

// TestMutants_StillApply keeps the list in step with the code.
func TestMutants_StillApply(t *testing.T) {
	for _, m := range slices.Concat(All, Transactions, backups, silent, Metadata, operator) {
		if _, err := Overlay(root, t.TempDir(), m.Edits); err != nil {
			t.Errorf("%s: %v", m.Name, err)
		}
		if m.Runs < 1 || len(m.Edits) == 0 {
			t.Errorf("%s: %d runs, %d edits", m.Name, m.Runs, len(m.Edits))
		}
	}
	for _, m := range slices.Concat(InOrders, Upgrades) {
		if _, err := Overlay(root, t.TempDir(), m.Edits); err != nil {
			t.Errorf("%s: %v", m.Name, err)
		}
		if len(m.Edits) == 0 {
			t.Errorf("%s: no edits", m.Name)
		}
	}
}

var seedOf = regexp.MustCompile(`make sim\S* SEED=(\d+)`)

// TestMutants_AreFound builds the simulation, or the named test, with each mutant, and expects it to fail within the
// listed number of runs. It takes minutes, so it runs only if VTOP_SIM_MUTANTS is "all" (make sim-mutants) or part of
// a mutant's name.
func TestMutants_AreFound(t *testing.T) {
	which := os.Getenv("VTOP_SIM_MUTANTS")
	if which == "" {
		t.Skip("set VTOP_SIM_MUTANTS=all, or run make sim-mutants")
	}
	selected := func(name string) bool { return which == "all" || strings.Contains(name, which) }
	for _, m := range All {
		if selected(m.Name) {
			t.Run(m.Name, func(t *testing.T) { findInSim(t, m, "TestRuns") })
		}
	}
	for _, m := range Transactions {
		if selected("transactions: " + m.Name) {
			t.Run(m.Name, func(t *testing.T) { findInSim(t, m, "TestTransactionRuns") })
		}
	}
	for _, m := range backups {
		if selected("backups: " + m.Name) {
			t.Run(m.Name, func(t *testing.T) { findInSim(t, m, "TestBackupRuns") })
		}
	}
	for _, m := range silent {
		if selected("silent: " + m.Name) {
			t.Run(m.Name, func(t *testing.T) { findInSim(t, m, "TestSilentRuns") })
		}
	}
	for _, m := range Metadata {
		if selected(m.Name) {
			t.Run(m.Name, func(t *testing.T) { findInMetasim(t, m) })
		}
	}
	for _, m := range operator {
		if selected("operator: " + m.Name) {
			t.Run(m.Name, func(t *testing.T) { findInOpsim(t, m) })
		}
	}
	for _, m := range slices.Concat(InOrders, Upgrades) {
		if selected(m.Name) {
			t.Run(m.Name, func(t *testing.T) { findElsewhere(t, m) })
		}
	}
}

// build compiles the tests of a package with the edits, and returns the command that runs one of them.
func build(t *testing.T, name, pkg, test string, edits []Edit) *exec.Cmd {
	t.Helper()
	dir := t.TempDir()
	replace := map[string]string{}
	if pkg == simulation {
		replace = deterministicRuntime(t)
	}
	list, err := extendOverlay(replace, root, dir, edits)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	bin := filepath.Join(dir, "mutant.test")
	compile := exec.Command("go", "test", "-c", "-overlay", list, "-o", bin, "./"+pkg)
	compile.Dir = root
	if out, err := compile.CombinedOutput(); err != nil {
		t.Fatalf("the mutant does not compile: %v\n%s", err, out)
	}
	run := exec.Command(bin, "-test.run", "^"+test+"$", "-test.timeout", "20m")
	run.Dir = filepath.Join(root, pkg)
	return run
}

// deterministicRuntime returns the files of Go's runtime that "make sim" replaces. Without them, it is a matter of
// chance which seeds find a mutant.
func deterministicRuntime(t *testing.T) map[string]string {
	t.Helper()
	write := exec.Command("go", "run", "./test/sim/overlay", "bin/sim")
	write.Dir, write.Stderr = root, t.Output()
	path, err := write.Output()
	if err != nil {
		t.Logf("using the normal runtime, so the result may not repeat: %v", err)
		return map[string]string{}
	}
	list, err := os.ReadFile(strings.TrimSpace(string(path)))
	if err != nil {
		t.Fatal(err)
	}
	var overlay struct{ Replace map[string]string }
	if err := json.Unmarshal(list, &overlay); err != nil {
		t.Fatal(err)
	}
	return overlay.Replace
}

func findInSim(t *testing.T, m Mutant, test string) {
	run := build(t, m.Name, simulation, test, m.Edits)
	run.Env = append(os.Environ(), "VTOP_SIM_SEED=1", fmt.Sprintf("VTOP_SIM_RUNS=%d", m.Runs), "VTOP_SIM_TRACE=",
		"VTOP_SIM_FRESH=1")
	began := time.Now()
	out, err := run.CombinedOutput()
	found := seedOf.FindSubmatch(out)
	if err == nil {
		t.Fatalf("not found in %d runs, %s", m.Runs, time.Since(began).Round(time.Second))
	}
	if found == nil { // a crash or deadlock also counts as found
		t.Logf("found: %v\n%.600s", err, out)
		return
	}
	t.Logf("found in run %s of %d, %s: %s", found[1], m.Runs, time.Since(began).Round(time.Second),
		firstFailure(string(out)))
}

// runOf finds the seed and the failure of a run of test/metasim or test/opsim.
var runOf = regexp.MustCompile(`seed (\d+): (.*)`)

func findInMetasim(t *testing.T, m Mutant) {
	began := time.Now()
	run := build(t, m.Name, "test/metasim", "TestRuns", m.Edits)
	run.Env = append(os.Environ(), "VTOP_METASIM_SEED=1", fmt.Sprintf("VTOP_METASIM_RUNS=%d", m.Runs),
		"VTOP_METASIM_SHRINK=no")
	out, err := run.CombinedOutput()
	found := runOf.FindSubmatch(out)
	if err == nil || found == nil {
		t.Fatalf("not found in %d runs, %s: %v\n%.600s", m.Runs, time.Since(began).Round(time.Second), err, out)
	}
	t.Logf("found in run %s of %d, %s: %.200s", found[1], m.Runs, time.Since(began).Round(time.Second), found[2])
}

// findInOpsim runs one seed at a time, so that it can stop at the first failure.
func findInOpsim(t *testing.T, m Mutant) {
	began := time.Now()
	built := build(t, m.Name, "test/opsim", "TestRuns", m.Edits)
	for seed := 1; seed <= m.Runs; seed++ {
		run := exec.Command(built.Path, built.Args[1:]...)
		run.Dir, run.Env = built.Dir, append(os.Environ(), fmt.Sprintf("VTOP_OPSIM_SEED=%d", seed), "VTOP_OPSIM_RUNS=1")
		out, err := run.CombinedOutput()
		if found := runOf.FindSubmatch(out); found != nil {
			t.Logf("found in run %d of %d, %s: %.200s", seed, m.Runs, time.Since(began).Round(time.Second), found[2])
			return
		} else if err != nil {
			t.Fatalf("run %d has ended without a finding: %v\n%.600s", seed, err, out)
		}
	}
	t.Fatalf("not found in %d runs, %s", m.Runs, time.Since(began).Round(time.Second))
}

// findElsewhere expects the named test to fail with an ordinary test failure.
func findElsewhere(t *testing.T, m Elsewhere) {
	began := time.Now()
	out, err := build(t, m.Name, m.Package, m.Test, m.Edits).CombinedOutput()
	if failed := "--- FAIL: " + m.Test; err == nil || !strings.Contains(string(out), failed) {
		t.Fatalf("not found by %s of %s, %s: %v\n%.600s", m.Test, m.Package, time.Since(began).Round(time.Second), err, out)
	}
	why := failure.FindString(string(out))
	t.Logf("found by %s of %s, %s: %.200s", m.Test, m.Package, time.Since(began).Round(time.Second), why)
}

// failure matches the first message of a test.
var failure = regexp.MustCompile(`\w+_test\.go:\d+: .*`)

// firstFailure is the line below the one that names the seed.
func firstFailure(out string) string {
	_, after, _ := strings.Cut(out, "of virtual time:\n")
	line, _, _ := strings.Cut(strings.TrimSpace(after), "\n")
	return fmt.Sprintf("%.160s", line)
}
