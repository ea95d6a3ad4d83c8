package gap

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
)

func TestEnd(t *testing.T) {
	now := time.Date(2027, 1, 9, 12, 0, 0, 0, time.UTC)
	clock := vtop.Offset(now.UnixMicro())
	for name, c := range map[string]struct {
		known vtop.Offset
		now   int64
		want  vtop.Offset
	}{
		"the clock is ahead of the range":         {200, now.UnixMilli(), clock},
		"a second gap needs no memory of another": {100, now.UnixMilli() + 1, clock + 1000},
		"the range has reached the clock":         {clock, now.UnixMilli(), clock + Fallback},
		"the clock has gone back":                 {clock, 0, clock + Fallback},
		"the time is negative":                    {7, -5, 7 + Fallback},
		"the time would overflow":                 {7, 1 << 62, latestTime * 1000},
	} {
		if got := End(c.known, c.now); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestList_FollowsTheLog(t *testing.T) {
	want := func(what string, got List, gaps ...Gap) List {
		t.Helper()
		if err := got.Check(); err != nil || !slices.Equal(got, gaps) {
			t.Fatalf("%s: got %v (%v), want %v", what, got, err, gaps)
		}
		return got
	}
	l := want("planned", List(nil).Plan(200, 5), Gap{5000, 5000})
	l = want("planned again before an epoch", l.Plan(200, 6), Gap{6000, 6000})
	l = want("an epoch starts", l.Started(100), Gap{100, 6000})
	l = want("the next leader lacks the gap, and more", l.Started(90), Gap{90, 6000})
	l = want("the next leader has it", l.Started(6000), Gap{90, 6000})
	l = want("a loss directly behind a gap", l.Plan(6050, 8).Started(6000), Gap{90, 6000}, Gap{6000, 8000})
	want("a loss that takes gaps along", l.Plan(0, 9).Started(40), Gap{40, 9000})
	want("only gaps are deleted", l.Trim(8000), l...)
	want("a record after them is deleted", l.Trim(8001))
}

func TestList_ForgetsTheSmallestGap(t *testing.T) {
	l := List{{0, 1 << 40}}
	for range 2 * MaxGaps {
		l = l.With(Gap{l.Next() + 1, l.Next() + 10})
	}
	if len(l) != MaxGaps || l[0] != (Gap{0, 1 << 40}) || l.Check() != nil {
		t.Errorf("%d gaps, of which the first is %v", len(l), l[0])
	}
}

// The arithmetic agrees with a walk over single offsets.
func TestList_CountsLikeAWalk(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		var l List
		for range rng.IntN(4) {
			from := l.Next() + vtop.Offset(rng.IntN(4))
			l = l.With(Gap{from, from + vtop.Offset(rng.IntN(5))})
		}
		from, end := vtop.Offset(rng.IntN(25)), vtop.Offset(rng.IntN(25))
		var walked, listed []vtop.Offset
		for o := from; o < end; o++ {
			if !slices.ContainsFunc(l, func(g Gap) bool { return g.From <= o && o < g.To }) {
				walked = append(walked, o)
			}
		}
		for first, next := range l.Outside(from, end) {
			for o := first; o < next; o++ {
				listed = append(listed, o)
			}
		}
		count := int64(len(walked))
		if l.Count(from, end) != count || !slices.Equal(listed, walked) ||
			count > 0 && (l.Past(from) != walked[0] || l.Back(end, count) != walked[0]) {
			t.Fatalf("%v from %d to %d: count %d, outside %v, past %d, back %d; want the offsets %v", l, from, end,
				l.Count(from, end), listed, l.Past(from), l.Back(end, count), walked)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(List{{100, 1 << 50}, {1 << 50, 1 << 51}}.Encode())
	f.Add([]byte{1})
	f.Fuzz(func(t *testing.T, b []byte) {
		if l, err := Decode(b); err == nil && !slices.Equal(l.Encode(), b) {
			t.Errorf("%x is read as %v, which is written as %x", b, l, l.Encode())
		}
	})
}
