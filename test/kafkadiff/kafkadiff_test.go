//go:build cluster

package kafkadiff

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// shortRuns is the number of seeds unless VTOP_DIFF_RUNS is set.
	shortRuns = 60
	// seedsPerPair is the number of seeds that share a pair of servers.
	seedsPerPair = 500
	// maxShrunk is the number of differences that are shrunk.
	maxShrunk = 3
)

func number(t *testing.T, variable string, fallback int) int {
	text := os.Getenv(variable)
	if text == "" {
		return fallback
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		t.Fatalf("%s=%s: want a positive number", variable, text)
	}
	return n
}

// Runs VTOP_DIFF_RUNS scripts from the seed VTOP_DIFF_SEED on, and expects no difference that is not intended.
func TestSeeds(t *testing.T) {
	first, count := number(t, "VTOP_DIFF_SEED", 1), number(t, "VTOP_DIFF_RUNS", shortRuns)
	start := time.Now()
	var all []*run
	for from := first; from < first+count && !t.Failed(); from += seedsPerPair {
		n := min(seedsPerPair, first+count-from)
		t.Run(fmt.Sprintf("%d to %d", from, from+n-1), func(t *testing.T) {
			p := pair{startKafka(t), startVtop(t, "")}
			checkVersions(t, p.vtop)
			scripts, seeds := allScriptsOf(from, n)
			runs := mustRun(t, p, scripts)
			all = append(all, runs...)
			for _, text := range explain(t, p, seeds, runs) {
				t.Error(text)
			}
		})
	}
	steps, planned, used := 0, 0, map[*intended]int{}
	for _, r := range all {
		steps, planned = steps+r.done, planned+len(r.script)
		for row := range r.used {
			used[row]++
		}
	}
	for i := range intendedDifferences {
		if row := &intendedDifferences[i]; row.matches != nil {
			t.Logf("intended in %4d seeds: %s", used[row], row.when)
		}
	}
	t.Logf("%d seeds with %d scripts, %d of their %d steps compared, %s", count, len(all), steps, planned,
		time.Since(start).Round(time.Second))
}

func scriptsOf(firstSeed, count int) (scripts []script) {
	for seed := firstSeed; seed < firstSeed+count; seed++ {
		scripts = append(scripts, generate(uint64(seed)))
	}
	return scripts
}

// allScriptsOf is scriptsOf with the seed of each script. It adds one with members for every second seed, one with
// cluster defaults for every fourth, and one with a share group for every third. With VTOP_DIFF_ONLY=shares, each seed
// has only the last.
func allScriptsOf(firstSeed, count int) (scripts []script, seeds []int) {
	for seed := firstSeed; seed < firstSeed+count; seed++ {
		only := os.Getenv("VTOP_DIFF_ONLY") == "shares"
		if seed%3 == 1 || only {
			scripts, seeds = append(scripts, generateShares(rand.New(rand.NewPCG(uint64(seed), 2)))), append(seeds, seed)
		}
		if only {
			continue
		}
		scripts, seeds = append(scripts, generate(uint64(seed))), append(seeds, seed)
		if r := rand.New(rand.NewPCG(uint64(seed), 1)); seed%2 == 0 {
			scripts, seeds = append(scripts, generateMembers(r)), append(seeds, seed)
		} else if seed%4 == 1 {
			scripts, seeds = append(scripts, generateDefaults(r)), append(seeds, seed)
		}
	}
	return scripts, seeds
}

func mustRun(t *testing.T, p pair, scripts []script) []*run {
	runs, err := p.runAll(scripts)
	if err != nil {
		t.Fatal(err)
	}
	return runs
}

// explain returns a report for each class of difference in the runs of the seeds. It shrinks the first few.
func explain(t *testing.T, p pair, seeds []int, runs []*run) (reports []string) {
	classes := map[string][]*run{}
	for _, r := range runs {
		if r.found != nil {
			classes[r.found.class()] = append(classes[r.found.class()], r)
		}
	}
	var examples []*run
	for _, class := range slices.Sorted(maps.Keys(classes)) {
		t.Logf("found: %s", class)
		examples = append(examples, shortest(classes[class]))
	}
	shown := slices.Clone(examples)
	copy(shown, shrunk(t, p, examples[:min(len(examples), maxShrunk)]))
	for i, r := range examples {
		reports = append(reports, fmt.Sprintf("%d seeds differ like this one: make kafka-diff SEED=%d RUNS=1\n%s",
			len(classes[r.found.class()]), seeds[slices.Index(runs, r)], shown[i].report()))
	}
	return reports
}

func shortest(runs []*run) *run {
	return slices.MinFunc(runs, func(a, b *run) int { return a.done - b.done })
}

// shrunk shrinks the runs, unless VTOP_DIFF_SHRINK is "no".
func shrunk(t *testing.T, p pair, runs []*run) []*run {
	if os.Getenv("VTOP_DIFF_SHRINK") == "no" {
		return runs
	}
	short, err := shrink(runs, p.runAll)
	if err != nil {
		t.Errorf("shrink: %v", err)
		return runs
	}
	return short
}

// checkVersions keeps the table of kinds in step with the versions that vtop serves.
func checkVersions(t *testing.T, vtop *server) {
	resp, err := vtop.ask(admin, kmsg.NewPtrApiVersionsRequest())
	if err != nil {
		t.Fatal(err)
	}
	for _, served := range resp.(*kmsg.ApiVersionsResponse).ApiKeys {
		for _, k := range slices.Concat(kinds, transactionKinds, defaultsKinds, memberKinds, shareKinds) {
			if int16(k.key) == served.ApiKey && k.newest != served.MaxVersion {
				t.Errorf("vtop serves %s up to version %d, but kinds has %d", k.key.Name(), served.MaxVersion, k.newest)
			}
		}
	}
}
