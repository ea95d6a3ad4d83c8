//go:build cluster

package kafkadiff

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/test/sim/mutants"
)

const root = "../.."

// bugs are put into vtopd to show that the tester finds them.
var bugs = []struct {
	name string
	edit mutants.Edit
	// class is the start of the class of a difference that the bug must cause within mutantRuns seeds.
	class string
	// needsRestart is set if the bug shows only after a restart. The other scripts run without theirs, which is faster.
	needsRestart bool
}{
	{"an epoch without records has no end", mutants.Edit{File: "cluster/replica/read.go",
		Old: "	if !ok {\n		return vtop.EpochOffset{Epoch: -1, Offset: -1}\n	}\n	if end, ok := imports.SourceEpochEnd(",
		New: "	if !ok || len(rg.Epochs) > 0 && epoch < rg.Epochs[0].Epoch {\n" +
			"		return vtop.EpochOffset{Epoch: -1, Offset: -1}\n	}\n	if end, ok := imports.SourceEpochEnd(",
	}, "epochEnd Topics.Partitions.EndOffset", true},
	{"the greatest timestamp of a header is believed", mutants.Edit{File: "kafka/produce_batch.go",
		Old: "b.SetMaxTimestamp(latest)", New: "_ = latest",
	}, "seek Topics.Partitions.", false},
	{"records are not validated", mutants.Edit{File: "kafka/produce_batch.go",
		Old: "if rules.ChecksRecords() {", New: "if rules.Keyed {",
	}, "produce Topics.Partitions.ErrorCode INVALID_RECORD NONE", false},
	{"compaction removes the last record", mutants.Edit{File: "storage/compact/plan.go",
		Old: "p.Horizon = min(m.End, l.lastOffset())", New: "p.Horizon = m.End",
	}, "compaction Range.Records", false},
	{"DeleteRecords ignores the cleanup policy", mutants.Edit{File: "kafka/21_delete_records.go",
		Old: "!cfg.Compact || cfg.Delete {", New: "!cfg.Compact || true {",
	}, "deleteRecords Topics.Partitions.ErrorCode POLICY_VIOLATION NONE", false},
	{"read_committed gets no list of aborted transactions", mutants.Edit{File: "kafka/01_fetch.go",
		Old: "e.abort(result.Aborted)", New: "e.abort(nil)",
	}, "end Range.Committed", false},
	{"an abort commits the offsets", mutants.Edit{File: "fsm/transaction_rules.go",
		Old: "if d.dropPending(o); commit {", New: "if d.dropPending(o); true {",
	}, "end Topics.Partitions.", false},
}

const mutantRuns = 150

func TestMutants_StillApply(t *testing.T) {
	for _, bug := range bugs {
		if _, err := mutants.Overlay(root, t.TempDir(), []mutants.Edit{bug.edit}); err != nil {
			t.Errorf("%s: %v", bug.name, err)
		}
	}
}

// Builds vtopd with each bug, and prints the script that shows it. It runs only if VTOP_DIFF_MUTANTS is "all" or
// part of a bug's name.
func TestMutants_AreFound(t *testing.T) {
	which := os.Getenv("VTOP_DIFF_MUTANTS")
	if which == "" {
		t.Skip("takes minutes: run make kafka-diff-mutants")
	}
	for _, bug := range bugs {
		if which != "all" && !strings.Contains(bug.name, which) {
			continue
		}
		t.Run(bug.name, func(t *testing.T) {
			bin := buildWith(t, bug.edit)
			p := pair{startKafka(t), startVtop(t, bin)}
			scripts := scriptsOf(1, mutantRuns)
			for i := range scripts {
				scripts[i] = slices.DeleteFunc(scripts[i],
					func(st step) bool { return st.name() == "restart" && !bug.needsRestart })
			}
			var found []*run
			others := map[string]int{}
			for _, r := range mustRun(t, p, scripts) {
				if r.found != nil && strings.HasPrefix(r.found.class(), bug.class) {
					found = append(found, r)
				} else if r.found != nil {
					others[r.found.class()]++
				}
			}
			if t.Logf("other differences: %v", others); len(found) == 0 {
				t.Fatalf("none of %d seeds has a difference in %s", mutantRuns, bug.class)
			}
			t.Logf("found by %d of %d seeds:\n%s", len(found), mutantRuns, shrunk(t, p, []*run{shortest(found)})[0].report())
		})
	}
}

// buildWith returns a directory with an edited vtopd, and vtopctl.
func buildWith(t *testing.T, edit mutants.Edit) string {
	dir := t.TempDir()
	overlay, err := mutants.Overlay(root, dir, []mutants.Edit{edit})
	if err != nil {
		t.Fatal(err)
	}
	build := exec.Command("go", "build", "-overlay", overlay, "-o", dir, "./cmd/vtopd", "./cmd/vtopctl")
	build.Dir, build.Env = root, append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("the mutant does not compile: %v\n%s", err, out)
	}
	return dir
}
