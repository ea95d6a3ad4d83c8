package resend

import (
	"math"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"
)

func attempt(sequence int32) Attempt {
	return Attempt{Producer: Producer{ID: 7}, Sequence: sequence & math.MaxInt32, Arrived: time.Now()}
}

// The client sends up to five batches in each round, always from its oldest one. Rounds may be far apart, the table may
// lose its entry at any time, and the sequence numbers may wrap.
func TestTable_OnlyTheOldestBatchMayBegin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for seed := range uint64(500) {
			rng, table := rand.New(rand.NewPCG(seed, 0)), new(Table)
			oldest, remembered := math.MaxInt32-rng.Int32N(8), false
			table.Failed(attempt(oldest+1), false) // it has overtaken a batch that went to another node
			for range 10 {
				time.Sleep(time.Duration(rng.Int64N(int64(2 * Patience))))
				for i := range 1 + rng.Int32N(5) {
					a := attempt(oldest + i)
					if rng.IntN(10) == 0 {
						table.Delivered(a.Producer)
						remembered = false
					}
					if got, want := table.Position(a) == Oldest, i == 0 && remembered; got != want {
						t.Fatalf("seed %d: batch %d of a round may begin: %v, want %v", seed, i, got, want)
					}
					table.Failed(a, false)
					remembered = remembered || i == 0
				}
			}
		}
	})
}

func TestTable_AbandonedBatchIsNoDeadEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for final, meanwhile := range map[bool]Position{false: Unproven, true: AfterFinal} {
			var table Table
			table.Failed(attempt(4), final)
			slow := attempt(5)
			time.Sleep(Patience)
			for i, step := range []struct {
				Attempt
				want Position
			}{{slow, meanwhile}, {slow, meanwhile}, {attempt(5), Unproven}, {attempt(5), Oldest}} {
				if got := table.Position(step.Attempt); got != step.want {
					t.Errorf("final %v, step %d: position %d, want %d", final, i, got, step.want)
				}
				table.Failed(step.Attempt, false)
			}
		}
	})
}

func TestTable_IsBounded(t *testing.T) {
	var table Table
	for id := range int64(2 * maxProducers) {
		a := Attempt{Producer: Producer{ID: id}, Sequence: 3}
		if table.Failed(a, false); len(table.earliest) > maxProducers || table.Position(a) != Oldest {
			t.Fatalf("producer %d: %d entries, position %d", id, len(table.earliest), table.Position(a))
		}
	}
}
