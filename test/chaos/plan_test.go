//go:build cluster

package chaos

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// need is a capability of the machine that a fault requires.
type need string

const (
	needDisks   need = "disks"   // loop devices, mkfs.ext4 and the ioctl that shuts a file system down
	needNetwork need = "network" // network namespaces and a bridge
	needStrace  need = "strace"
)

// fault is one kind of fault.
type fault struct {
	name  string
	needs need
	// destroys is set if the fault destroys a replica's data. Two such faults could destroy a majority of the copies,
	// which no log survives.
	destroys bool
	// waits is set if the fault keeps a node down until a range is served again. That requires that no other copy is
	// destroyed and no other fault waits in the same way.
	waits bool
	// alone is set if the fault affects every node and must not overlap with another.
	alone bool
	// settled is set if no repair may be running, so the round has no churn. While its voters are being replaced, a
	// range may have only two, and would not survive the loss of one copy.
	settled bool
	run     func(b *injection) error
}

// mayOverlap reports whether two faults may be injected in one round.
func (f fault) mayOverlap(g fault) bool {
	return !f.alone && !g.alone && !((f.destroys || f.waits) && (g.destroys || g.waits))
}

// round lists the faults that are injected together, and the seed for their random choices.
type round struct {
	number int
	seed   uint64
	faults []fault
}

func (r round) rng(stream uint64) *rand.Rand { return rand.New(rand.NewPCG(r.seed, stream)) }

func (r round) String() string {
	var names []string
	for _, f := range r.faults {
		names = append(names, f.name)
	}
	return strings.Join(names, " + ")
}

// plan schedules every fault once, in an order derived from the seed. With an odd seed, pairs of compatible faults
// overlap. With an even seed, each fault is injected alone, which measures its own effect.
func plan(seed uint64, catalogue []fault) []round {
	rng := rand.New(rand.NewPCG(seed, 0))
	deck := slices.Clone(catalogue)
	rng.Shuffle(len(deck), func(i, j int) { deck[i], deck[j] = deck[j], deck[i] })
	var out []round
	for len(deck) > 0 {
		r := round{number: len(out) + 1, seed: rng.Uint64(), faults: deck[:1:1]}
		deck = deck[1:]
		if i := slices.IndexFunc(deck, r.faults[0].mayOverlap); i >= 0 && seed%2 == 1 {
			r.faults = append(r.faults, deck[i])
			deck = slices.Delete(deck, i, i+1)
		}
		out = append(out, r)
	}
	return out
}

// only returns the named faults, or all faults if names is empty. In that case, an even seed omits the faults that
// never overlap, because an odd seed already tests them in the same way.
func only(catalogue []fault, names string, seed uint64) []fault {
	if names == "" {
		return slices.DeleteFunc(slices.Clone(catalogue), func(f fault) bool { return f.alone && seed%2 == 0 })
	}
	selected := strings.Split(names, ",")
	return slices.DeleteFunc(slices.Clone(catalogue), func(f fault) bool { return !slices.Contains(selected, f.name) })
}

func TestPlan(t *testing.T) {
	for seed := range uint64(200) {
		rounds, again := plan(seed, catalogue()), plan(seed, catalogue())
		scheduled := map[string]int{}
		if all := len(catalogue()); seed%2 == 0 && len(rounds) != all || seed%2 == 1 && len(rounds) > all*3/4 {
			t.Errorf("seed %d: %d rounds for %d faults", seed, len(rounds), all)
		}
		for i, r := range rounds {
			if r.String() != again[i].String() || r.seed != again[i].seed {
				t.Fatalf("seed %d, round %d: %s and %s", seed, r.number, r, again[i])
			}
			copies := 0 // that may be unavailable at the same time
			for _, f := range r.faults {
				scheduled[f.name]++
				if f.destroys || f.waits {
					copies++
				}
				if f.alone && len(r.faults) > 1 {
					t.Errorf("seed %d: %s in one round, and %s is to be injected alone", seed, r, f.name)
				}
			}
			if copies > 1 {
				t.Errorf("seed %d: %s could take two copies of three, and wait for the range", seed, r)
			}
		}
		for _, f := range catalogue() {
			if scheduled[f.name] != 1 {
				t.Fatalf("seed %d: %s is scheduled %d times", seed, f.name, scheduled[f.name])
			}
		}
	}
	for seed := range uint64(2) {
		if got := only(catalogue(), "kill-all,wipe-disk", seed); len(got) != 2 {
			t.Errorf("seed %d: %d faults of two that were named", seed, len(got))
		}
		alone := slices.ContainsFunc(only(catalogue(), "", seed), func(f fault) bool { return f.alone })
		if alone != (seed == 1) {
			t.Errorf("seed %d: faults that are injected alone: %v", seed, alone)
		}
	}
}
