package admit

import (
	"math"
	"time"
)

// rateMemory is the age at which finished work counts for about a third.
const rateMemory = time.Second

// rate measures how fast work is finished while requests wait. The zero value has not started.
type rate struct {
	at            time.Time
	work, seconds float64
}

// add advances to now, and counts finished work.
func (r *rate) add(now time.Time, cost int) {
	if !r.at.IsZero() {
		kept := math.Exp(-float64(now.Sub(r.at)) / float64(rateMemory))
		r.work, r.seconds = r.work*kept, r.seconds*kept+(1-kept)*rateMemory.Seconds()
	}
	r.at, r.work = now, r.work+float64(cost)
}

// timeFor estimates how long some work takes. The work in the window counts as finished, so that there is an estimate
// from the start, and a hopeful one.
func (r *rate) timeFor(cost, inWindow int) time.Duration {
	return time.Duration(float64(cost) / (r.work + float64(max(inWindow, 1))) * r.seconds * float64(time.Second))
}
