package fsm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/vtop-log/vtop"
)

func TestOffsetIndex_AgreesWithASet(t *testing.T) {
	type entry struct {
		r     vtop.Range
		group string
	}
	for seed := range uint64(20) {
		rng, index, set := rand.New(rand.NewPCG(seed, 0)), newOffsetIndex(), map[entry]bool{}
		ranges := []int32{1, 64, 65, 1000}[seed%4]
		for range 2000 {
			e := entry{rangeID(1+rng.Uint64N(3), rng.Int32N(ranges)), fmt.Sprint("g", rng.IntN(4))}
			if rng.IntN(3) > 0 {
				index.add(e.group, e.r)
				set[e] = true
			} else {
				index.remove(e.group, e.r)
				delete(set, e)
			}
		}
		var got, want []entry
		for topic := uint64(1); topic <= 3; topic++ {
			for r, group := range index.of(rangeID(topic, 0).Topic) {
				got = append(got, entry{r, group})
			}
			for i := range ranges * 4 {
				if e := (entry{rangeID(topic, i/4), fmt.Sprint("g", i%4)}); set[e] {
					want = append(want, e)
				}
			}
		}
		if !slices.Equal(got, want) || index.count() != len(set) {
			t.Errorf("seed %d: the index lists %d entries and counts %d, want %d", seed, len(got), index.count(), len(want))
		}
	}
}
