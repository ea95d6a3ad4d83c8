package share

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/vtop-log/vtop"
)

func TestLosses_CountEachRecordOnceInAnyOrder(t *testing.T) {
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		var all Losses
		var progress Progress
		var lost []vtop.Offset
		for _, n := range random.Perm(1000) {
			at := vtop.Offset(n)
			report := Losses{{First: at, End: at + 1, Cause: Cause(1 + random.IntN(2))}}
			if random.IntN(3) == 0 { // accepted, so a late report does not count
				progress = progress.With(report.Runs())
			} else {
				lost = append(lost, at)
			}
			for range 2 {
				all, progress = all.With(report, progress), progress.With(report.Runs())
			}
			if err := all.Check(MaxLosses); err != nil || all.Records() != int64(len(lost)) {
				t.Fatalf("seed %d: counted %d records, want %d; error: %v", seed, all.Records(), len(lost), err)
			}
		}
		for _, at := range lost {
			if len(all.Within(at, at+1)) != 1 {
				t.Fatalf("seed %d: no entry has offset %d", seed, at)
			}
		}
	}
}

func TestLosses_Within(t *testing.T) {
	all := Losses{{First: 0, End: 10, Others: 6}, {First: 20, End: 30, Cause: AtLimit}}
	for first, want := range map[vtop.Offset]Losses{
		2: {{First: 2, End: 10, Others: 4}, all[1]}, 8: {{First: 8, End: 10, Others: 1}, all[1]},
		9:  {{First: 9, End: 10}, all[1]},
		25: {{First: 25, End: 30, Cause: AtLimit}}, 30: nil,
	} {
		if got := all.Within(first, math.MaxInt64); !slices.Equal(got, want) {
			t.Errorf("from offset %d: got %v, want %v", first, got, want)
		}
	}
}
