package protocol

import (
	"os"
	"testing"

	"github.com/vtop-log/vtop/internal/base/sweeptest"
)

// scale multiplies the number of walks: 20 with VTOP_EXPLORE=long, otherwise 1.
func scale() uint64 {
	if os.Getenv("VTOP_EXPLORE") == "long" {
		return 20
	}
	return 1
}

// row is a bounded world, and how many walks to take in it.
type row struct {
	name  string
	rules rules
	lim   limits
	from  scene
	walks uint64 // budget
	steps int
}

// The worlds are small, so that a violation is only a few steps away. Each has the faults that a rule protects against.
var (
	inBase = limits{nodes: 3, voters: 3, epochs: 4, values: 3, retries: 6, bounces: 2, jumps: true, floors: true,
		partial: true}
	inFail = limits{nodes: 3, voters: 3, epochs: 4, values: 3, retries: 6, bounces: 1, fails: 2, jumps: true,
		floors: true, partial: true}
	inWipe = limits{nodes: 3, voters: 3, epochs: 4, values: 3, retries: 6, bounces: 1, wipes: 1, spares: 1, jumps: true,
		floors: true, partial: true}
	inRestart = limits{nodes: 3, voters: 3, epochs: 2, values: 1, retries: 1, bounces: 1}
	inRewind  = limits{nodes: 3, voters: 3, epochs: 2, values: 2, retries: 3, bounces: 1, rewinds: 1}
	inRewind4 = limits{nodes: 3, voters: 3, epochs: 4, values: 3, retries: 6, bounces: 2, rewinds: 1, jumps: true,
		floors: true, partial: true}
	inGrow   = limits{nodes: 4, voters: 3, epochs: 1, values: 3, retries: 3, changes: 3, spares: 1}
	inFive   = limits{nodes: 5, voters: 5, epochs: 1, values: 1, retries: 1, changes: 2}
	inRevert = limits{nodes: 3, voters: 3, epochs: 4, values: 3, retries: 6, bounces: 1, reverts: 1, jumps: true,
		floors: true, partial: true}
	inAll = limits{nodes: 5, voters: 3, epochs: 6, values: 4, retries: 10, bounces: 4, wipes: 1, fails: 1, changes: 4,
		spares: 3,
		jumps:  true, floors: true, partial: true, maxNet: 90}

	inFiveTwice = limits{nodes: 5, voters: 5, epochs: 2, values: 1, retries: 1, changes: 3}
	inGrowTwice = limits{nodes: 5, voters: 3, epochs: 3, values: 2, retries: 3, changes: 4, spares: 2}
)

// TestExplore_Exhaustive visits every possible state of three nodes, two epochs, one record and one crash, with every
// order, delay, repetition and loss of messages and metadata. I1, I2, I5, I7 and the floor hold in all states.
// The sample has no crash.
func TestExplore_Exhaustive(t *testing.T) {
	if raceEnabled || testing.Short() {
		t.Skip("the exhaustive search takes about a minute")
	}
	t.Parallel()
	lim := limits{nodes: 3, voters: 3, epochs: 2, values: 1, retries: 1, bounces: sweeptest.Size(t, 0, 1),
		firstHolder: true, quiet: true}
	f, complete := explore(&rules{}, &lim, 4_000_000)
	if f.bad != "" {
		t.Fatalf("counter-example: %s", f)
	}
	if !complete {
		t.Fatalf("gave up after %d worlds", f.states)
	}
	t.Logf("all %d worlds", f.states)
}

// TestExplore_ExhaustiveFindsTheNearest: if a rule is turned off, the exhaustive search finds the shortest trace to a
// violation, and the trace can be replayed.
func TestExplore_ExhaustiveFindsTheNearest(t *testing.T) {
	lim := limits{nodes: 3, voters: 3, epochs: 1, values: 2, retries: 2, bounces: 1, firstHolder: true, quiet: true}
	broken := rules{leaseOutlives: true}
	f, _ := explore(&broken, &lim, 200_000)
	if f.bad == "" {
		t.Fatalf("%d worlds without a violation of I5", f.states)
	}
	bad, used, ok := replay(&broken, &lim, f.trace)
	if !ok || bad != f.bad || used != len(f.trace) {
		t.Fatalf("replay gives %q after %d of %d steps, search gave %q", bad, used, len(f.trace), f.bad)
	}
	t.Logf("%d worlds: %s", f.states, f)
}

// TestExplore_SwarmKeepsInvariants walks at random through larger worlds, with all kinds of faults.
func TestExplore_SwarmKeepsInvariants(t *testing.T) {
	t.Parallel()
	for _, c := range []row{
		{"crashes, jumps and lags", rules{}, inBase, sceneEmpty, 1500, 150},
		{"failed writes", rules{}, inFail, sceneEmpty, 1000, 150},
		{"a lost disk", rules{}, inWipe, sceneEmpty, 1000, 150},
		{"a disk goes back to an earlier moment", rules{}, inRevert, sceneEmpty, 1500, 150},
		{"two rivals and a restart", rules{}, inRestart, sceneRivals, 3000, 60},
		{"lost metadata", rules{}, inRewind, sceneAgain, 3000, 90},
		{"lost metadata, overtaken", rules{}, inRewind, sceneOvertaken, 2000, 90},
		{"lost metadata and more epochs", rules{}, inRewind4, sceneEmpty, 1000, 150},
		{"changes of voters", rules{}, inGrow, sceneGrown, 3000, 90},
		{"changes of five voters", rules{}, inFive, sceneHalf, 2000, 90},
		{"changes of five voters in a new epoch", rules{}, inFiveTwice, sceneUnknown, 2000, 90},
		{"changes of voters between epochs", rules{}, inGrowTwice, sceneGrown, 1000, 200},
		{"all faults together", rules{}, inAll, sceneEmpty, 1000, 300},
		{"all faults together, with a learner", rules{}, inAll, sceneGrown, 1000, 300},
	} {
		t.Run(c.name, func(t *testing.T) {
			steps := 0
			for seed := range c.budget(t) {
				f := walk(&c.rules, &c.lim, c.from, seed, c.steps)
				steps += f.states
				if f.bad != "" {
					t.Fatalf("seed %d: %s", seed, shrink(&c.rules, &c.lim, f))
				}
			}
			t.Logf("%d walks, %d steps", c.budget(t), steps)
		})
	}
}

func (c *row) budget(t *testing.T) uint64 {
	if raceEnabled {
		return c.walks / 50
	}
	return sweeptest.Size(t, c.walks/10, c.walks) * scale()
}

// TestExplore_EveryRuleIsNeeded turns off one rule at a time. The explorer must then find a violation. This proves that
// every rule is necessary, that the checks can fail, and that the model reaches the situations that the rules are for.
func TestExplore_EveryRuleIsNeeded(t *testing.T) {
	if raceEnabled {
		t.Skip("needs the whole budget")
	}
	t.Parallel()
	for _, c := range []row{
		{"a promise outlives a crash (I6), where metadata went back", rules{volatilePromise: true}, inRewind, sceneAgain,
			12000, 90},
		{"a promise outlives a crash (I6), where the restarted node trusts an old snapshot",
			rules{volatilePromise: true, staleRestart: true}, inRestart, sceneRivals, 6000, 90},
		{"a promise binds the holder of an older lease too (I6)", rules{leadBelowPromise: true}, inRewind, sceneOvertaken,
			6000, 90},
		{"a lease dies with its process (I5)", rules{leaseOutlives: true}, inBase, sceneEmpty, 4000, 150},
		{"a span ends at the lowest later start (I8)", rules{nextStartDecides: true}, inBase, sceneEmpty, 4000, 150},
		{"both sets acknowledge while a change is in flight", rules{oneSetInFlight: true}, inGrow, sceneGrown, 6000, 90},
		{"only the quorum position settles a change", rules{settleByHigh: true}, inFive, sceneHalf, 6000, 90},
		{"a covered change includes what earlier epochs committed", rules{coverByHigh: true}, inFiveTwice, sceneUnknown,
			6000, 90},
		{"only a settled change is proposed", rules{proposeUnsettled: true}, inGrow, sceneRefused, 6000, 90},
		{"a refusal counts when the applied state shows it", rules{refusedEarly: true}, inGrow, sceneGrown, 12000, 90},
		{"an offset is handed out once in an epoch (I5)", rules{reuseOffset: true}, inFail, sceneEmpty, 4000, 150},
		{"a duplicate waits for the high watermark (I1)", rules{eagerDuplicate: true}, inBase, sceneEmpty, 4000, 150},
		{"a follower acknowledges only what it compared (I8)", rules{ackUnreconciled: true}, inBase, sceneEmpty, 4000, 150},
		{"a log is compared again when the epoch starts (I8)", rules{compareOnce: true}, inBase, sceneEmpty, 4000, 150},
		{"replica ids are counted, not nodes (I10)", rules{countNodes: true}, inWipe, sceneEmpty, 4000, 150},
		{"a success is bound to epoch and offset (I1)", rules{ackByOffset: true}, inBase, sceneEmpty, 4000, 150},
		{"acknowledgements of an earlier epoch are forgotten", rules{marksSurviveEpoch: true}, inBase, sceneEmpty, 4000, 150},
		{"no end is shown below the epoch's start (I7)", rules{showEarly: true}, inBase, sceneEmpty, 4000, 150},
		{"records above the last started epoch are quarantined, not cut (I8)", rules{leaseQuarantine: true}, inRewind4,
			sceneEmpty, 4000, 150},
		{"a proven divergence below the floor is cut, not quarantined (I8)", rules{floorGuard: true}, inBase, sceneEmpty,
			4000, 150},
		{"a replica that has less than it acknowledged does not vote (I10)", rules{trustsDisk: true}, inRevert, sceneEmpty,
			4000, 150},
	} {
		t.Run(c.name, func(t *testing.T) {
			for seed := range c.walks {
				f := walk(&c.rules, &c.lim, c.from, seed, c.steps)
				if f.bad == "" {
					continue
				}
				f = shrink(&c.rules, &c.lim, f)
				t.Logf("walk %d, %d steps: %s", seed, len(f.trace), f)
				return
			}
			t.Fatalf("%d walks found no violation: the model does not reach what the rule is for", c.walks)
		})
	}
}

// TestExplore_PromiseOrBarrierIsEnough: as long as no metadata is lost, the durable promise and the barrier after a
// restart prevent the same failure, and each of them is sufficient. The promise is necessary if metadata was lost
// (I6), or if a bug lets a restarted node act on an old snapshot. TestExplore_EveryRuleIsNeeded shows both.
func TestExplore_PromiseOrBarrierIsEnough(t *testing.T) {
	for _, c := range []row{
		{"no durable promise", rules{volatilePromise: true}, inRestart, sceneRivals, 2000, 90},
		{"no barrier", rules{staleRestart: true}, inRestart, sceneRivals, 2000, 90},
	} {
		t.Run(c.name, func(t *testing.T) {
			for seed := range c.budget(t) {
				if f := walk(&c.rules, &c.lim, c.from, seed, c.steps); f.bad != "" {
					t.Fatalf("seed %d: %s", seed, shrink(&c.rules, &c.lim, f))
				}
			}
		})
	}
}

// TestExplore_UndetectableRollback shows a limit of the protocol. If a disk is set back and loses only records that
// it acknowledged after the last report, the metadata can't detect the loss, and a majority may lack a committed
// record. Only the leader of the epoch can detect it (see Leading.Resume). docs/guarantees.md says what operators
// should do.
func TestExplore_UndetectableRollback(t *testing.T) {
	lim := inRevert
	lim.unreported = true
	for seed := range uint64(4000) {
		if f := walk(&rules{}, &lim, sceneEmpty, seed, 150); f.bad != "" {
			t.Logf("walk %d: %s", seed, shrink(&rules{}, &lim, f))
			return
		}
	}
	t.Fatal("4000 walks found no loss: then docs/guarantees.md promises too little")
}
