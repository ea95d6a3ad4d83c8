package opsim

import (
	"errors"
	"math/rand/v2"
	"slices"

	"github.com/vtop-log/vtop/test/simnet"
)

// errSkipped means that a step does not apply to the cluster as it is, and has changed nothing.
var errSkipped = errors.New("the step does not apply")

// step is one kind of step, with its usual weight. likelyNext names the steps that often follow it.
type step struct {
	name       string
	run        func(*site) error
	weight     int
	likelyNext []string
}

var steps = []step{
	{"create", (*site).createTopic, 6, []string{"transactions"}},
	{"write", (*site).writeRecords, 5, []string{"seal", "backup"}},
	{"commit offset", (*site).commitOffset, 2, nil},
	{"transactions", (*site).runTransactions, 14, []string{"backup", "backup", "clone"}},
	{"open", (*site).openTransaction, 10, []string{"delete", "delete", "backup", "seal"}},
	{"end", (*site).endOpenTransaction, 6, []string{"undelete"}},
	{"seal", (*site).seal, 6, nil},
	{"backup", (*site).backUp, 6, []string{"restore"}},
	{"delete", (*site).deleteTopic, 4, []string{"end", "end", "undelete", "purge", "purge", "restore"}},
	{"undelete", (*site).undeleteTopic, 6, []string{"end", "transactions"}},
	{"purge", (*site).purgeTopic, 2, []string{"roll back"}},
	{"restore", (*site).restoreTopic, 8, []string{"transactions"}},
	{"drill", (*site).drill, 2, []string{"drill"}},
	{"restart", (*site).restart, 2, nil},
	{"snapshot", (*site).keepSnapshot, 5, []string{"transactions", "seal", "delete"}},
	{"roll back", (*site).rollBack, 4, []string{"restore", "restore", "backup", "wait"}},
	{"vtopd recover", (*site).recoverMetadata, 1, nil},
	{"lose replica", (*site).loseReplica, 2, []string{"restore", "wait"}},
	{"lose records", (*site).loseLastRecords, 1, []string{"restore", "wait"}},
	{"damage replica", (*site).damageReplica, 3, []string{"restore", "transactions"}},
	{"clone", (*site).clone, 4, []string{"transactions"}},
	{"claim", (*site).claim, 3, []string{"wait"}},
	{"wait", (*site).passTime, 3, nil},
}

// plan chooses the steps of one run.
type plan struct {
	// weighted has each step as often as its weight. A seed triples some weights, so that runs differ in kind.
	weighted []step
	// last is the previous step, and lastSite its cluster.
	last     step
	lastSite *site
}

func newPlan(seed uint64) *plan {
	p, rng := &plan{}, simnet.Rand(seed, "plan")
	for _, s := range steps {
		if rng.IntN(4) == 0 {
			s.weight *= 3
		}
		p.weighted = append(p.weighted, slices.Repeat([]step{s}, s.weight)...)
	}
	return p
}

// next runs one step, often on the cluster of the previous one.
func (p *plan) next(w *world) error {
	for {
		s, chosen := w.sites[w.rng.IntN(len(w.sites))], p.choose(w.rng)
		if slices.Contains(w.sites, p.lastSite) && w.rng.IntN(2) == 0 {
			s = p.lastSite
		}
		if err := chosen.run(s); !errors.Is(err, errSkipped) {
			p.last, p.lastSite = chosen, s
			return err
		}
	}
}

func (p *plan) choose(rng *rand.Rand) step {
	likely := p.last.likelyNext
	if len(likely) == 0 || rng.IntN(5) < 2 {
		return p.weighted[rng.IntN(len(p.weighted))]
	}
	name := likely[rng.IntN(len(likely))]
	return steps[slices.IndexFunc(steps, func(s step) bool { return s.name == name })]
}

// choice lists what a step chooses from.
type choice interface{ *topic | *producer | *point }

// pick returns an element of a list, or nil if it is empty. It prefers the last ones, so that a step often continues
// with the result of an earlier one.
func pick[T choice](rng *rand.Rand, list []T) T {
	if len(list) == 0 {
		return nil
	}
	if rng.IntN(2) == 0 {
		return list[len(list)-1]
	}
	return list[rng.IntN(len(list))]
}

// chance returns true in one of n cases.
func (s *site) chance(n int) bool { return s.world.rng.IntN(n) == 0 }

// liveTopic returns nil if the cluster has no topic.
func (s *site) liveTopic() *topic { return pick(s.world.rng, s.model.live()) }
