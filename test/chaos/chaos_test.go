//go:build cluster

package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vtop-log/vtop/drill/audit"
	"github.com/vtop-log/vtop/test/harness"
)

// defaultSeed is the seed of the short run in "make check-all".
const defaultSeed = 20_241

// TestChaos injects every fault once into a cluster under load. These variables configure it:
//   - VTOP_CHAOS_SEED decides the order of the faults. Each further cluster uses the next seed.
//   - VTOP_CHAOS_RUNS is the number of clusters.
//   - VTOP_CHAOS_MINUTES starts one cluster after another for that long.
//   - VTOP_CHAOS_FAULTS is a comma-separated list of the faults to inject. Without it, even seeds skip the faults
//     that are always injected alone.
//   - VTOP_CHAOS_MIXED runs a release on half of the nodes. It is its number or commit, or 1 for the latest one.
func TestChaos(t *testing.T) {
	first, runs, minutes := number(t, "VTOP_CHAOS_SEED", defaultSeed), number(t, "VTOP_CHAOS_RUNS", 1),
		number(t, "VTOP_CHAOS_MINUTES", 0)
	names := os.Getenv("VTOP_CHAOS_FAULTS")
	if len(only(catalogue(), names, first)) == 0 {
		t.Fatal("VTOP_CHAOS_FAULTS names no fault")
	}
	until := time.Now().Add(time.Duration(minutes) * time.Minute)
	rep := newReport()
	for seed := first; ; seed++ {
		ok := t.Run("seed "+strconv.FormatUint(seed, 10),
			func(t *testing.T) { run(t, seed, only(catalogue(), names, seed), rep) })
		rep.runs++
		if ok && os.Getenv("VTOP_KEEP") == "" {
			if left := harness.Leftovers(); len(left) > 0 {
				ok = false
				t.Errorf("seed %d passed, and left behind: %s", seed, strings.Join(left, "; "))
			}
		}
		if !ok || uint64(rep.runs) >= runs && !time.Now().Before(until) {
			break
		}
	}
	t.Log(rep)
}

func number(t *testing.T, name string, otherwise uint64) uint64 {
	text := os.Getenv(name)
	if text == "" {
		return otherwise
	}
	v, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatalf("%s=%s: %v", name, text, err)
	}
	return v
}

// run executes all rounds of a seed on one cluster.
func run(t *testing.T, seed uint64, faults []fault, rep *report) {
	t.Cleanup(func() {
		if t.Failed() {
			line := "make chaos RUNS=1 SEED=" + strconv.FormatUint(seed, 10)
			if names := os.Getenv("VTOP_CHAOS_FAULTS"); names != "" {
				line += " FAULTS=" + names
			}
			if mixed := os.Getenv("VTOP_CHAOS_MIXED"); mixed != "" {
				line += " MIXED=" + mixed
			}
			t.Logf("run it again: %s", line)
		}
	})
	w := newWorld(t, seed, rep)
	for what, why := range w.missing {
		t.Logf("this machine has no %s: %s", what, why)
	}
	w.leases = audit.NewLeases(w.began)
	w.createTopics()
	before, err := w.holds()
	if err != nil {
		t.Fatal(err)
	}
	w.startLoad()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var background sync.WaitGroup
	background.Go(func() { w.supervise(ctx) })
	background.Go(func() { w.watchLeases(ctx) })
	background.Go(func() { w.store.run(ctx) })
	end := sync.OnceFunc(func() { cancel(); background.Wait() })
	defer end()
	for _, r := range plan(seed, faults) {
		if w.round(r); t.Failed() {
			return
		}
	}
	w.load.stop()
	if err := w.checkStore(); err != nil {
		t.Error(err)
	}
	after, err := w.backTo(before)
	if err != nil {
		t.Error(err)
	}
	t.Logf("idle goroutines and open files: before %v, after %v; the disk watchdog ended %d processes unplanned", before,
		after, w.stalls)
	if err := w.awaitWell(); err != nil {
		t.Error(err)
	}
}

// round injects the faults of a round, waits for recovery, and runs the checks.
func (w *world) round(r round) {
	began := time.Now()
	w.stalledBefore = harness.Stalled()
	if err := errors.Join(w.mixVersions(r.number), w.load.more(10, waitLimit)); err != nil {
		w.t.Fatalf("round %d (%s): before the first fault: %v", r.number, r, err)
	}
	newcomers := w.startNewcomers(r)
	defer newcomers.stop()
	admins := w.startChurn(r)
	injected := w.inject(r)
	healed := time.Now()
	var err error
	if w.taken() == nil { // after a fault that failed, records may never be accepted again
		err = w.load.more(20, waitLimit)
	}
	if err != nil {
		err = fmt.Errorf("unavailable after the last fault: %w", err)
	}
	served := time.Now()
	newcomers.cancel()
	err = errors.Join(err, admins.stop())
	newcomers.stop()
	var checks []string
	if err == nil && w.taken() == nil {
		err = errors.Join(w.check(&checks), newcomers.checkProgress(served.Sub(began)+w.stallTime()))
	}
	err = errors.Join(err, w.taken())
	w.report.rounds++
	for _, b := range injected {
		silence := w.load.silence(b)
		w.t.Logf("round %d: %s: %s; healed after %s, no record acknowledged for %s", r.number, b.name, b.did,
			short(b.healed.Sub(b.began)), short(silence))
		if w.report.saw(b.name, len(injected), silence); b.healthy != nil {
			w.report.healthy[b.name] = max(w.report.healthy[b.name], *b.healthy)
		}
	}
	w.t.Logf("round %d (%s): faults for %s, served %s later, checked in %s; %s; %s", r.number, r, short(healed.Sub(began)),
		short(served.Sub(healed)), short(time.Since(served)), strings.Join(checks, ", "), admins)
	if still := w.stallTime(); still > 0 {
		w.t.Logf("round %d: the machine or this process stalled for %s in total; timeouts were extended by that much",
			r.number,
			short(still))
	}
	if err != nil {
		w.t.Fatalf("round %d (%s): %v", r.number, r, err)
	}
}

// inject injects the faults of a round so that they overlap. After they have ended, it returns those that took place.
func (w *world) inject(r round) []*injection {
	var wg sync.WaitGroup
	var mu sync.Mutex
	var done []*injection
	for i, f := range r.faults {
		b := &injection{w: w, rng: r.rng(uint64(10 + i)), name: f.name}
		if why, ok := w.missing[f.needs]; ok {
			w.report.skipped[f.name] = why
			w.t.Logf("round %d: %s did not run: %s", r.number, f.name, why)
			continue
		}
		wg.Go(func() {
			if i > 0 {
				b.hold(0, 3*time.Second)
			}
			err := f.run(b)
			b.healed = time.Now()
			var not skipped
			mu.Lock()
			defer mu.Unlock()
			switch {
			case errors.As(err, &not):
				w.report.skipped[f.name] = not.why.Error()
				w.t.Logf("round %d: %s %v", r.number, f.name, err)
			case err != nil:
				w.fails("%s (%s): %w", f.name, b.did, err)
			default:
				done = append(done, b)
			}
		})
	}
	wg.Wait()
	return done
}
