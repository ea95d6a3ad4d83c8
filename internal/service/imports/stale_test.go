package imports

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

// sparseLog has nil at the offsets without a record.
type sparseLog []*batch.Record

// read is a Reader that returns up to four offsets.
func (l *sparseLog) read(_ context.Context, from vtop.Offset) (Run, error) {
	run := Run{End: min(from+1+from%4, vtop.Offset(len(*l)))}
	for at := from; at < run.End; at++ {
		if r := (*l)[at]; r == nil {
			run.Compacted = true
		} else {
			run.Batches = append(run.Batches, batch.Build(batch.Spec{Base: at, Records: []batch.Record{*r}}))
		}
	}
	return run, nil
}

// compact removes the replaced records below end, and then some tombstones.
func (l sparseLog) compact(rng *rand.Rand, end int) {
	replaced := map[string]bool{}
	for at, r := range slices.Backward(l[:end]) {
		if r != nil && (replaced[string(r.Key)] || r.Value == nil && rng.IntN(4) == 0) {
			l[at] = nil
		}
		if r != nil {
			replaced[string(r.Key)] = true
		}
	}
}

// values returns the offset of each key's last value.
func (l sparseLog) values() map[string]int {
	out := map[string]int{}
	for at, r := range l {
		if r != nil && r.Value == nil {
			delete(out, string(r.Key))
		} else if r != nil {
			out[string(r.Key)] = at
		}
	}
	return out
}

// The source is compacted during the copy, and both sides during the search.
func TestStaleSearch_FindsExactlyTheCopiesWithADeletedKey(t *testing.T) {
	outcomes := map[bool]int{}
	for seed := range uint64(500) {
		rng := rand.New(rand.NewPCG(seed, 2))
		var there sparseLog
		for range 60 {
			there = append(there, &batch.Record{Key: fmt.Append(nil, rng.IntN(15)),
				Value: [][]byte{nil, {1}, {2}}[rng.IntN(3)]})
		}
		here := slices.Clone(there[:rng.IntN(50)])
		there.compact(rng, rng.IntN(60))
		here = append(here, there[len(here):]...)
		search := StaleSearch{Source: there.read, Copy: here.read, MaxKeys: 1 + rng.IntN(10),
			CatchUp: func(context.Context) (vtop.Offset, vtop.Offset, error) {
				there.compact(rng, rng.IntN(60))
				here.compact(rng, rng.IntN(60))
				return 0, 60, nil
			}}
		found, err := search.Find(t.Context(), 0, 50)
		want := fmt.Sprint(here.values()) != fmt.Sprint(there.values())
		outcomes[want]++
		if err != nil || want != (found >= 0) || want && here.values()[string(here[found].Key)] != int(found) {
			t.Fatalf("seed %d: got %d and %v, but the copy has %v, and the source %v", seed, found, err, here.values(),
				there.values())
		}
	}
	if outcomes[true] < 20 || outcomes[false] < 20 {
		t.Errorf("the seeds are one-sided: %v", outcomes)
	}
}

// Each time the copy has caught up, the key's next value was replaced by one that it has not reached.
func TestStaleSearch_FollowsAKeyThatKeepsChanging(t *testing.T) {
	value := &batch.Record{Key: []byte("k"), Value: []byte("v")}
	there, here, end := sparseLog{nil, nil, nil, nil, value}, sparseLog{value, nil, nil, nil, value}, vtop.Offset(1)
	search := StaleSearch{Source: there.read, Copy: here.read, MaxKeys: 9,
		CatchUp: func(context.Context) (vtop.Offset, vtop.Offset, error) { end++; return 0, end, nil }}
	if got, err := search.Find(t.Context(), 0, 1); got != -1 || err != nil {
		t.Errorf("got %d and %v, want no stale value", got, err)
	}
}

func TestStaleSearch_IgnoresWhatRetentionHasDeleted(t *testing.T) {
	value := &batch.Record{Key: []byte("k"), Value: []byte("v")}
	there, here := sparseLog{nil, nil}, sparseLog{value, nil}
	for start, want := range []vtop.Offset{0, -1} {
		search := StaleSearch{Source: there.read, Copy: here.read, MaxKeys: 9,
			CatchUp: func(context.Context) (vtop.Offset, vtop.Offset, error) { return vtop.Offset(start), 2, nil }}
		if got, err := search.Find(t.Context(), 0, 2); got != want || err != nil {
			t.Errorf("with the log start %d: got %d and %v, want %d", start, got, err, want)
		}
	}
}
