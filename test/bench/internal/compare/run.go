package compare

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/bench/internal/measure"
)

// clientMemory is the heap at which the client collects garbage. It then rarely does so while latencies are measured.
const clientMemory = 512 << 20

// Run measures the rows and prints a table for each, with ratios of the first system to the others. Each row gets its
// share of the time that is left. Unless the plan is exact, it has only the rounds that fit, but at least one.
func (p Plan) Run(b *testing.B, deadline time.Time, systems ...*System) {
	b.ReportMetric(0, "ns/op") // hides a figure that means nothing here
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(clientMemory))
	weights := 0
	for _, r := range p.Rows {
		weights += r.weight
	}
	for _, r := range p.Rows {
		for _, s := range systems {
			if s.warm != nil && r.warms() {
				s.warm(r)
			}
		}
		fmt.Printf("\n%s: %s\n", r.Name, r.Title)
		allowed := time.Until(deadline) * time.Duration(r.weight) / time.Duration(weights)
		fmt.Print(p.runRow(b, r, allowed, systems))
		weights -= r.weight
	}
}

func (p Plan) runRow(t testing.TB, r Row, allowed time.Duration, systems []*System) table {
	began, m := time.Now(), &machine{t: t, systems: systems}
	var entrants []*entrant
	fmt.Fprint(os.Stderr, "  warming up")
	for _, s := range systems {
		if !s.meets(r.needs) {
			continue
		}
		e := &entrant{TB: t, machine: m, system: s, length: r.length}
		defer e.leave()
		e.guarded(func() { e.turn = r.prepare(e) })
		if r.warms() {
			e.guarded(e.turn)
		}
		if p.ProfileDir != "" && s == systems[0] && r.needs != needsVtop && r.warms() {
			fmt.Fprint(os.Stderr, ", profiling")
			e.recordTurns(filepath.Join(p.ProfileDir, r.Name))
		}
		e.column = column{system: s.Name} // the turns so far don't count
		entrants = append(entrants, e)
	}
	result := table{planned: p.Rounds}
	fmt.Fprint(os.Stderr, ", round")
	var longest time.Duration
	for result.rounds == 0 || result.rounds < p.Rounds && (p.Exact || time.Since(began)+longest < allowed) {
		result.rounds++
		fmt.Fprint(os.Stderr, " ", result.rounds)
		start := time.Now()
		for _, i := range rand.Perm(len(entrants)) {
			entrants[i].guarded(entrants[i].turn)
		}
		longest = max(longest, time.Since(start))
	}
	fmt.Fprintln(os.Stderr)
	for _, e := range entrants {
		result.columns = append(result.columns, e.column)
	}
	result.took, result.peakDisk, result.restless = time.Since(began), m.peakDisk, m.restless
	return result
}

// guarded runs a step, and ends the benchmark if it has failed or hangs.
func (e *entrant) guarded(step func()) {
	defer watchdog(e.longTurn, "a turn of "+e.system.Name).Stop()
	step()
	if e.checkDiskUse(); e.Failed() {
		e.FailNow()
	}
}

// watchdog ends the program if some work takes far longer than expected. Clients retry without a limit, and
// go test's timeout does not apply to benchmarks. The servers end with the program.
func watchdog(expected time.Duration, what string) *time.Timer {
	limit := expected + 2*time.Minute
	return time.AfterFunc(limit, func() {
		fmt.Fprintf(os.Stderr, "\n%s did not end within %s: a server hangs or has ended\n", what, limit)
		os.Exit(1)
	})
}

// recordTurns runs two turns with CPU profiles and one with execution traces.
func (e *entrant) recordTurns(prefix string) {
	for i, kind := range []measure.Recording{measure.Profile, measure.Profile, measure.Trace} {
		e.record = func(phase string) func() {
			name := fmt.Sprint(strings.TrimSuffix(prefix+"-"+phase, "-"), "-", i+1)
			return kind.Start(e, e.system.cluster, name, max(1, int(e.length/time.Second)))
		}
		e.guarded(e.turn)
	}
	e.record = nil
}
