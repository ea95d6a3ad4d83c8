package protocol

import (
	"slices"
	"strings"
	"testing"
)

// exploreTransactions visits every world that the rules allow, nearest first. It returns the first violation with the
// steps that lead to it, and the number of worlds.
func exploreTransactions(r txnRules) (violation string, trace []string, worlds int) {
	type visit struct {
		world  txnWorld
		parent int
		step   string
	}
	steps, queue := txnSteps(), []visit{{world: txnWorld{current: 1}}}
	seen := map[txnWorld]bool{}
	fail := func(violation string, at int) (string, []string, int) {
		for ; at > 0; at = queue[at].parent {
			trace = append(trace, queue[at].step)
		}
		slices.Reverse(trace)
		return violation, trace, len(queue)
	}
	for at := 0; at < len(queue); at++ {
		w, final := queue[at].world, true
		for step, next := range w.successors(r, steps) {
			final = false
			violation := next.check()
			if violation == "" && seen[next] {
				continue
			}
			seen[next], queue = true, append(queue, visit{next, at, step})
			if violation != "" {
				return fail(violation, len(queue)-1)
			}
		}
		if final && w.stable < w.end {
			return fail(neverStable, at)
		}
	}
	return "", nil, len(queue)
}

// The values of txnRules.firstImplicit.
const secondGeneration, changingGeneration, firstGeneration = 1, 2, maxTxns + 1

func TestExploreTransactions_RulesAreSufficient(t *testing.T) {
	failovers := int8(1)
	if scale() > 1 {
		failovers = 2
	}
	for first := int8(secondGeneration); first <= firstGeneration; first++ {
		violation, trace, worlds := exploreTransactions(txnRules{firstImplicit: first, failovers: failovers})
		if violation != "" {
			t.Errorf("second generation from transaction %d on: %s:\n%s", first, violation, strings.Join(trace, "\n"))
		}
		t.Logf("second generation from transaction %d on: %d worlds", first, worlds)
	}
}

func TestExploreTransactions_EveryRuleIsNeeded(t *testing.T) {
	const v1, v2 = firstGeneration, secondGeneration
	for _, test := range []struct {
		name  string
		rules txnRules
		want  string
	}{
		{"1: admission", txnRules{firstImplicit: v1, noAdmission: true}, hangs},
		{"1: a first-generation transaction admits no batch of the second",
			txnRules{firstImplicit: changingGeneration, noImplicitOnly: true}, wrongMarker},
		{"2: a marker when the decision is applied", txnRules{firstImplicit: v2, noMarkOnApply: true}, neverStable},
		{"2: a marker before the next batch", txnRules{firstImplicit: v2, noMarkBeforeBatch: true}, wrongMarker},
		{"2: a marker at the start of an epoch", txnRules{firstImplicit: v2, failovers: 1, noMarkAtStart: true}, stableFalls},
		{"2: no marker that the log has", txnRules{firstImplicit: v1, noLookInTheLog: true}, wrongMarker},
		{"2: a marker is due until it is committed", txnRules{firstImplicit: v2, failovers: 1, reportEarly: true}, hangs},
		{"3: the leader confirms", txnRules{firstImplicit: v1, noConfirmation: true}, wrongMarker},
		{"3: only a started leader confirms", txnRules{firstImplicit: v1, failovers: 1, unstartedConfirms: true},
			wrongMarker},
		// No rule closes this gap of the first generation.
		{"a client raises its epoch after an unanswered batch", txnRules{firstImplicit: v1, keepsEpoch: true}, wrongMarker},
	} {
		t.Run(test.name, func(t *testing.T) {
			violation, trace, _ := exploreTransactions(test.rules)
			if violation != test.want {
				t.Errorf("got the violation %q, want %q", violation, test.want)
			}
			t.Logf("%s:\n%s", violation, strings.Join(trace, "\n"))
		})
	}
}
