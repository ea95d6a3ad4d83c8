package storage

import (
	"sync"
	"time"
)

// probeTimer times the steps of Probe. Each waits for one sync, so a slow disk is not mistaken for one that hangs. The
// zero value is ready to use, also concurrently.
type probeTimer struct {
	mu sync.Mutex
	// began is the start of the running step, or zero. ended is the end of the last probe, or of a sync of the journal
	// that it has waited for.
	began, ended time.Time
	// atJournal: the probe waits for the write journal, and each sync of the journal is a step.
	atJournal bool
	// longest is the longest step of the running probe, and last that of the probe before it.
	longest, last time.Duration
}

// next ends the running step, if there is one, and begins another.
func (p *probeTimer) next(atJournal bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.nextLocked()
	p.atJournal = atJournal
}

func (p *probeTimer) nextLocked() {
	now := time.Now()
	if !p.began.IsZero() {
		p.longest = max(p.longest, now.Sub(p.began))
	}
	p.began = now
}

func (p *probeTimer) journalSynced() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.atJournal {
		p.nextLocked()
		p.ended = p.began
	}
}

func (p *probeTimer) finish() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.nextLocked()
	p.began, p.ended, p.last, p.longest = time.Time{}, p.began, p.longest, 0
}

// ProbeTimes returns the longest sync of the last or the running Probe, how long the running sync has taken, and how
// long ago a probe has seen the disk work. It does no I/O.
func (in storeInside) ProbeTimes() (longest, running, sinceEnd time.Duration) {
	p := &in.store.probeTimer
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.began.IsZero() {
		running = time.Since(p.began)
	}
	return max(p.last, p.longest, running), running, time.Since(p.ended)
}
