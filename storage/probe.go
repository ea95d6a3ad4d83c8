package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/writejournal"
)

// Probe tests the disk by writing and syncing a small file, and measures the free space. If ctx ends first, Probe
// returns its cause and the test keeps running. The next Probe waits for that same test, so a hung disk ties up only
// one goroutine. Probe returns vtop.ErrNoSpace only if the write fails with ENOSPC and Admits also refuses.
func (s *Store) Probe(ctx context.Context) error { return s.prober.probe(ctx) }

// JournalFailure returns the reason why Options.JournalDir is unusable, or nil. It does no I/O.
func (s *Store) JournalFailure() error {
	if s.opt.JournalDir == "" { // Probe and Admits report on the data disk
		return nil
	}
	s.prober.mu.Lock()
	defer s.prober.mu.Unlock()
	return cmp.Or(s.prober.journalResult, s.writes.Failure())
}

// prober tests the disks of a store, with at most one test at a time.
type prober struct {
	*storeDir
	journalDir string
	writes     *writejournal.Journal
	space      *space
	// rescue is called if the write journal has vanished.
	rescue func()
	timer  probeTimer

	// mu guards the running probe and the results of the last one.
	mu                    sync.Mutex
	running               chan struct{}
	result, journalResult error
	ended                 bool
}

func (p *prober) probe(ctx context.Context) error {
	p.mu.Lock()
	if p.ended {
		p.mu.Unlock()
		return vtop.ErrClosed
	}
	if p.running == nil {
		p.running = make(chan struct{})
		go p.run(p.running)
	}
	done := p.running
	p.mu.Unlock()
	select {
	case <-done:
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.result
	case <-ctx.Done():
		dirs := p.dir
		if p.journalDir != "" {
			dirs += " or " + p.journalDir
		}
		return fmt.Errorf("%w: the disk of %s is not responding: %w", vtop.ErrStorage, dirs, context.Cause(ctx))
	}
}

// end is the last step of Close, so that a watchdog also notices a disk that hangs during the others.
func (p *prober) end() {
	p.mu.Lock()
	running := p.running
	p.ended = true
	p.mu.Unlock()
	if running != nil {
		<-running
	}
}

func (p *prober) run(done chan struct{}) {
	p.timer.next(true)
	if p.writes.Vanished() {
		p.rescue()
	}
	var journalErr error
	if p.journalDir != "" {
		// A hung journal disk blocks small writes, so the probe waits for it. Its errors do not fail the probe, because
		// the logs then sync their own files.
		p.timer.next(false)
		journalErr = p.write(p.writes.Dir())
	}
	p.timer.next(false)
	err := errors.Join(p.write(p.dir), p.space.measure())
	p.timer.finish()
	// ENOSPC from a disk that reports free space remains a failure, because Admits would keep accepting writes.
	if errors.Is(err, syscall.ENOSPC) && p.space.check(0) != nil {
		err = fmt.Errorf("%w: %w", vtop.ErrNoSpace, err)
	}
	p.mu.Lock()
	p.result, p.journalResult, p.running = err, journalErr, nil
	p.mu.Unlock()
	close(done)
}

// write rewrites the file from scratch each time, because repeating a failed sync can succeed without writing
// anything.
func (p *prober) write(dir string) error {
	f, err := p.fs.Create(filepath.Join(dir, layout.ProbeFile))
	if err == nil {
		_, err = f.WriteAt([]byte("vtop probes its disk\n"), 0)
		if err == nil {
			err = f.Sync()
		}
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		return fmt.Errorf("%w: probe of %s: %w", vtop.ErrStorage, dir, err)
	}
	return nil
}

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
func (s *Store) ProbeTimes() (longest, running, sinceEnd time.Duration) {
	p := &s.prober.timer
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.began.IsZero() {
		running = time.Since(p.began)
	}
	return max(p.last, p.longest, running), running, time.Since(p.ended)
}
