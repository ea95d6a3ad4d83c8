//go:build cluster

package kafkadiff

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// shrinkRounds limits the time: each round may need two restarts.
const shrinkRounds = 4

// shrink returns, for each run with a difference, the shortest run that it found with a difference of the same class.
// runAll runs scripts. One call tries many scripts for all runs, because they share the slow steps.
func shrink(failed []*run, runAll func([]script) ([]*run, error)) ([]*run, error) {
	shrinkers := make([]*shrinker, len(failed))
	for i, r := range failed {
		shrinkers[i] = &shrinker{best: r, random: rand.New(rand.NewPCG(uint64(i), 0))}
	}
	for range shrinkRounds {
		var scripts []script
		for _, s := range shrinkers {
			scripts = append(scripts, s.propose()...)
		}
		runs, err := runAll(scripts)
		if err != nil {
			return nil, err
		}
		for _, s := range shrinkers {
			s.learn(runs[:len(s.tried)])
			runs = runs[len(s.tried):]
		}
	}
	var out []*run
	for _, s := range shrinkers {
		out = append(out, s.best)
	}
	return out, nil
}

// shrinker alternates between two kinds of rounds. The first removes each step alone, to find the spare ones. The
// second removes many of them together. Not all can go: of three writes, each may be spare while one is needed.
type shrinker struct {
	best   *run
	random *rand.Rand
	spare  []int   // indexes of steps; nil before a round of the first kind
	tried  [][]int // the steps that each proposed script lacks
}

func (s *shrinker) propose() (scripts []script) {
	s.tried = nil
	if s.spare == nil {
		for i := 1; i < s.best.done-1; i++ {
			s.tried = append(s.tried, []int{i})
		}
	} else {
		s.tried = append(s.tried, s.spare)
		for i := range s.spare { // keep one spare step, or a few
			s.tried = append(s.tried, slices.Delete(slices.Clone(s.spare), i, i+1),
				slices.DeleteFunc(slices.Clone(s.spare), func(int) bool { return s.random.IntN(len(s.spare)) <= i/2 }))
		}
	}
	for _, without := range s.tried {
		var sc script
		for i, st := range s.best.script[:s.best.done] {
			if !slices.Contains(without, i) {
				sc = append(sc, st)
			}
		}
		scripts = append(scripts, sc)
	}
	return scripts
}

func (s *shrinker) learn(runs []*run) {
	var spare []int
	shortest := s.best
	for i, r := range runs {
		if r.found != nil && r.found.class() == s.best.found.class() {
			if spare = append(spare, s.tried[i]...); r.done < shortest.done {
				shortest = r
			}
		}
	}
	if s.spare == nil && len(spare) > 1 {
		s.spare = spare
	} else {
		s.best, s.spare = shortest, nil
	}
}

func TestShrink_KeepsOnlyWhatTheDifferenceNeeds(t *testing.T) {
	// The difference is in the last step, and needs the first step, a write and a restart.
	runAll := func(scripts []script) (runs []*run, _ error) {
		for _, sc := range scripts {
			r := &run{script: sc, done: len(sc)}
			has := func(name string) bool {
				return slices.ContainsFunc(sc, func(st step) bool { return st.name() == name })
			}
			if has("produce") && has("restart") {
				r.found = &difference{step: sc[len(sc)-1]}
			}
			runs = append(runs, r)
		}
		return runs, nil
	}
	for seed := range uint64(50) {
		runs, _ := runAll([]script{generate(seed)})
		if runs[0].found == nil {
			continue
		}
		if short, err := shrink(runs, runAll); err != nil || short[0].found == nil || short[0].done != 4 {
			t.Errorf("seed %d: %d steps were shrunk to (%v)\n%s", seed, runs[0].done, err, short[0].script)
		}
	}
}
