package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"syscall"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/diskreserve"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/storage/layout"
)

// Admits returns vtop.ErrNoSpace if the free space minus the buffered bytes is below the reserve. The reserve is kept
// for promises, manifests, log start updates and the metadata. Admits does no I/O.
func (s *Store) Admits() error { return s.checkSpace(0) }

// checkSpace returns vtop.ErrNoSpace if writing this many more bytes would use the reserve.
func (s *Store) checkSpace(bytes int64) error {
	return s.checkSpaceAbove(s.reserve.Load(), bytes)
}

// compactionReserve returns the free space that a new output of compaction must leave. While the disk is so full that
// clients are refused anyway, compaction may use half of the reserve: it can free space only by writing first.
func (s *Store) compactionReserve() uint64 {
	if s.Admits() != nil {
		return s.reserve.Load() / 2
	}
	return s.reserve.Load()
}

func (s *Store) checkSpaceAbove(reserve uint64, bytes int64) error {
	free, buffered := s.free.Load(), uint64(max(s.buffered.Load(), 0))
	if free >= reserve+buffered+uint64(bytes) {
		return nil
	}
	return fmt.Errorf("%w: %d bytes are free in %s, %d are kept in reserve", vtop.ErrNoSpace, free, s.dir, reserve)
}

// Space returns the last measured free space and the size of the reserve.
func (s *Store) Space() (free, reserve uint64) { return s.free.Load(), s.reserve.Load() }

// leastUnmeasured keeps a tiny reserve from causing a measurement after every write.
const leastUnmeasured = 1 << 20

// wrote measures the free space early if the logs could otherwise run through the reserve before the next probe.
func (s *Store) wrote(bytes int64) {
	if s.unmeasured.Add(uint64(bytes)) >= max(s.reserve.Load()/4, leastUnmeasured) {
		_ = s.measureSpace() // the next probe reports a failure
	}
}

// measureSpace updates the free space and the reserve.
func (s *Store) measureSpace() error {
	s.unmeasured.Store(0)
	free, total, err := s.fs.Free(s.dir)
	if err != nil {
		return fmt.Errorf("%w: free space of %s: %w", vtop.ErrStorage, s.dir, err)
	}
	reserve := s.opt.Reserve
	if reserve == 0 {
		reserve = diskreserve.Default(total)
	}
	before := s.free.Swap(free)
	if s.reserve.Swap(reserve) == 0 {
		before = free
	}
	switch {
	case free < reserve && before >= reserve:
		s.log.Error("the disk is nearly full: rejecting writes until space is freed", "free", free, "reserve", reserve)
	case free >= reserve && before < reserve:
		s.log.Info("the disk has enough free space again", "free", free, "reserve", reserve)
	}
	return nil
}

// Probe tests the disk by writing and syncing a small file, and measures the free space. If ctx ends first, Probe
// returns its cause and the test keeps running. The next Probe waits for that same test, so a hung disk ties up only
// one goroutine. Probe returns vtop.ErrNoSpace only if the write fails with ENOSPC and Admits also refuses.
func (s *Store) Probe(ctx context.Context) error {
	s.probeMu.Lock()
	if s.probesEnded {
		s.probeMu.Unlock()
		return vtop.ErrClosed
	}
	if s.probing == nil {
		s.probing = make(chan struct{})
		go s.runProbe(s.probing)
	}
	done := s.probing
	s.probeMu.Unlock()
	select {
	case <-done:
		s.probeMu.Lock()
		defer s.probeMu.Unlock()
		return s.probed
	case <-ctx.Done():
		dirs := s.dir
		if s.opt.JournalDir != "" {
			dirs += " or " + s.opt.JournalDir
		}
		return fmt.Errorf("%w: the disk of %s is not responding: %w", vtop.ErrStorage, dirs, context.Cause(ctx))
	}
}

// endProbes is the last step of Close, so that a watchdog also notices a disk that hangs during the others.
func (s *Store) endProbes() {
	s.probeMu.Lock()
	running := s.probing
	s.probesEnded = true
	s.probeMu.Unlock()
	if running != nil {
		<-running
	}
}

func (s *Store) runProbe(done chan struct{}) {
	s.probeTimer.next(true)
	if inside.Of(s.writes).Vanished() {
		inside.Of(s).RescueJournaled()
	}
	var journalErr error
	if s.opt.JournalDir != "" {
		// A hung journal disk blocks small writes, so the probe waits for it. Its errors do not fail the probe, because
		// the logs then sync their own files.
		s.probeTimer.next(false)
		journalErr = s.probeOnce(s.writes.Dir())
	}
	s.probeTimer.next(false)
	err := errors.Join(s.probeOnce(s.dir), s.measureSpace())
	s.probeTimer.finish()
	// ENOSPC from a disk that reports free space remains a failure, because Admits would keep accepting writes.
	if errors.Is(err, syscall.ENOSPC) && s.Admits() != nil {
		err = fmt.Errorf("%w: %w", vtop.ErrNoSpace, err)
	}
	s.probeMu.Lock()
	s.probed, s.journalProbed, s.probing = err, journalErr, nil
	s.probeMu.Unlock()
	close(done)
}

// checkJournalRoom warns at the start, because the journal creates its second file only under load.
func (s *Store) checkJournalRoom() {
	if s.opt.JournalDir == "" || s.writes.InUse() {
		return
	}
	if free, _, err := s.fs.Free(s.writes.Dir()); err == nil && free < 2*uint64(s.opt.JournalBytes) {
		s.log.Warn("the write journal does not fit on its disk, so small writes will be slower; free some space, or "+
			"lower --journal-size", "directory", s.opt.JournalDir, "free", free, "needed", 2*s.opt.JournalBytes)
	}
}

// JournalFailure returns the reason why Options.JournalDir is unusable, or nil. It does no I/O.
func (s *Store) JournalFailure() error {
	if s.opt.JournalDir == "" { // Probe and Admits report on the data disk
		return nil
	}
	s.probeMu.Lock()
	defer s.probeMu.Unlock()
	return cmp.Or(s.journalProbed, s.writes.Failure())
}

// probeOnce rewrites the file from scratch each time, because repeating a failed sync can succeed without writing
// anything.
func (s *Store) probeOnce(dir string) error {
	f, err := s.fs.Create(filepath.Join(dir, layout.ProbeFile))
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
