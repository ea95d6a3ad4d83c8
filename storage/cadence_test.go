package storage

import (
	"testing"
	"time"
)

const (
	pacedInterval = 5 * time.Millisecond
	pacedSyncTime = 500 * time.Microsecond
)

// arrivals returns the writes that arrive in the time between two rounds.
type arrivals func(gap time.Duration) int

func atRate(perSecond int) arrivals {
	return func(gap time.Duration) int { return int(gap * time.Duration(perSecond) / time.Second) }
}

func waitingForAnswers(n int) arrivals { return func(time.Duration) int { return n } }

// pacedJournal is a model of a pacer's caller.
type pacedJournal struct {
	pacer *cadence
	now   time.Time
}

func newPacedJournal() *pacedJournal {
	return &pacedJournal{newCadence(pacedInterval), time.Unix(1e9, 0)}
}

// run returns the percentage of the time that rounds with a pause have taken.
func (j *pacedJournal) run(length time.Duration, arrive arrivals) float64 {
	var paused time.Duration
	for end, gap := j.now.Add(length), pacedSyncTime; j.now.Before(end); j.now = j.now.Add(gap) {
		n := arrive(gap)
		pause := j.pacer.next(j.now, n, int64(n)).Sub(j.now)
		paused, gap = paused+pause, max(pause, pacedSyncTime)
	}
	return 100 * paused.Seconds() / length.Seconds()
}

func TestCadence_PausesOnlyWhereNoThroughputIsLost(t *testing.T) {
	for name, c := range map[string]struct {
		before, load arrivals
		least, most  float64
	}{
		"a high rate":                     {atRate(0), atRate(10_000), 97, 99},
		"a low rate":                      {atRate(0), atRate(2000), 0, 0},
		"one waiting producer":            {atRate(0), waitingForAnswers(1), 0, 0},
		"many waiting producers":          {atRate(0), waitingForAnswers(100), 0, 2},
		"the rate falls":                  {atRate(10_000), atRate(2000), 0, 0.2},
		"the rate falls, but stays high":  {atRate(40_000), atRate(10_000), 97, 99},
		"pauses hide waiting producers":   {atRate(10_000), waitingForAnswers(100), 0, 12},
		"the waiting producers have left": {waitingForAnswers(100), atRate(10_000), 87, 99},
	} {
		j := newPacedJournal()
		j.run(20*time.Second, c.before)
		if got := j.run(time.Minute, c.load); got < c.least || got > c.most {
			t.Errorf("%s: pauses take %.1f %% of the time, want %v to %v", name, got, c.least, c.most)
		}
	}
}

func TestCadence_ProbesAfterAJumpOfTheClock(t *testing.T) {
	for _, jump := range []time.Duration{-time.Hour, time.Hour} {
		j := newPacedJournal()
		j.run(time.Second, atRate(10_000))
		j.now = j.now.Add(jump)
		if first, later := j.run(cadenceStep, atRate(10_000)), j.run(5*time.Second, atRate(10_000)); first > 0 || later < 90 {
			t.Errorf("after %s, pauses take %.0f %% and then %.0f %%, want none and then most", jump, first, later)
		}
	}
}
