package waiting

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestList_AddsUpAttemptsUntilOneIsAnswered(t *testing.T) {
	for name, c := range map[string]struct {
		answered bool
		pause    time.Duration
		want     time.Duration
	}{
		"the next attempt continues a failed one":       {false, retryGap / 2, 2*time.Second + retryGap/2},
		"an answer ends the wait":                       {true, 0, 0},
		"a wait long after a failure is one of its own": {false, time.Minute, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var l List
				ctx := With(t.Context(), &l)
				ended := For(ctx, "n1")
				time.Sleep(2 * time.Second)
				ended(c.answered)
				if w, found := l.Longest(); found {
					t.Fatalf("%+v is still open", w)
				}
				time.Sleep(c.pause)
				if w, found := l.Unanswered(); found != (c.want > 0) || found && w.What != "n1" {
					t.Errorf("between the waits, %+v is unanswered: %t", w, found)
				}
				defer For(ctx, "n2")(true)
				if w, _ := l.Longest(); w.What != "n2" || time.Since(w.Since) != c.want {
					t.Errorf("waiting for %s since %s, want n2 since %s", w.What, time.Since(w.Since), c.want)
				}
			})
		})
	}
}

func TestList_LongestIsTheOuterWaitAndKnowsOfAChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l List
		ctx := With(t.Context(), &l)
		For(With(ctx, nil), "a diagnosis")
		For(ctx, "outer")
		time.Sleep(time.Second)
		ended := ForChange(ctx, "inner")
		if w, _ := l.Longest(); w.What != "outer" || !w.Change {
			t.Errorf("got %+v, want outer with a change", w)
		}
		ended(true)
		if w, _ := l.Longest(); w.What != "outer" || w.Change {
			t.Errorf("got %+v, want outer without a change", w)
		}
	})
}
