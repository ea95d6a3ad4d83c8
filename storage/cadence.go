package storage

import "time"

// Time is counted in steps.
const cadenceStep = 50 * time.Millisecond

const (
	// A probe counts the slower of two steps, so that the burst after a stall does not pass for the usual rate.
	probeSteps = 2
	// Attempts are between minCycle and maxCycle steps apart. Every maxCycle ends with a probe.
	minCycle = 2
	maxCycle = 128
	// Pauses that last for provenSteps have not ended early.
	provenSteps = 10
	// busyWrites is how many writes a step of a probe must have: 4,000 a second.
	busyWrites = 200
	// keptPercent is the part of the probe's rate that must remain.
	keptPercent = 90
)

// stepLoad is what has arrived in one step. Each log of a round counts as one write.
type stepLoad struct{ writes, records int64 }

// cadence decides when the write journal pauses between two syncs.
//
// Without pauses, a busy journal syncs as often as its disk allows, with a few records each time. Pauses save most of
// these syncs, and the CPU time of their acknowledgements. But producers that wait for each answer would lose
// throughput. So pausing is an experiment:
//
//  1. A probe measures the load without pauses.
//  2. If it has many writes, pauses begin.
//  3. They end if fewer records arrive than in the probe. Each early end doubles the time until the next attempt.
//  4. They also end for a new probe every few seconds, because they may hide that the producers have become faster.
//
// These times follow the wall clock, so that all replicas of a range probe together. A wrong clock only costs speed.
// A cadence reads no clock, and is not safe for concurrent use.
type cadence struct {
	interval time.Duration
	// now is the step of the last round. current is its load, and previous that of the step before.
	now               int64
	current, previous stepLoad
	cycle             int64

	// pausing has had its value from the step since on.
	pausing bool
	since   int64
	// expected records must arrive in each step with pauses. credit is the surplus that evens out the steps.
	expected, credit int64
}

// newCadence returns a cadence that keeps rounds an interval apart while it pauses.
func newCadence(interval time.Duration) *cadence {
	return &cadence{interval: interval, cycle: minCycle}
}

// next notes a round, and returns the earliest time for the next one.
func (p *cadence) next(began time.Time, writes int, records int64) time.Time {
	if now := began.UnixNano() / int64(cadenceStep); now != p.now {
		p.enter(now)
		p.now, p.previous, p.current = now, p.current, stepLoad{}
	}
	p.current.writes += int64(writes)
	p.current.records += records
	if p.pausing {
		return began.Add(p.interval)
	}
	return began
}

// enter applies the rules at the beginning of a step.
func (p *cadence) enter(now int64) {
	switch {
	case now != p.now+1: // the journal was idle, or the clock was set
		p.pausing, p.since = false, now
	case p.pausing:
		p.judge(now)
	case now-p.since >= probeSteps && now%p.cycle == 0 && min(p.previous.writes, p.current.writes) >= busyWrites:
		p.expected = min(p.previous.records, p.current.records) * keptPercent / 100
		p.pausing, p.since, p.credit = true, now, p.expected/4
	}
}

// judge decides whether the pauses continue.
func (p *cadence) judge(now int64) {
	p.credit = min(p.credit+p.current.records-p.expected, p.expected)
	if now-p.since >= provenSteps {
		p.cycle = minCycle
	} else if p.credit < 0 {
		p.cycle = min(2*p.cycle, maxCycle)
	}
	if p.credit < 0 || (now+probeSteps)%maxCycle == 0 {
		p.pausing, p.since = false, now
	}
}
