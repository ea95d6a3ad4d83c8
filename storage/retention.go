package storage

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/layout"
)

// RaiseLogStart applies the log start from the metadata, in memory only, so that records below it can no longer be
// read. The log start never decreases. If start is above the log end, the error is vtop.ErrOffsetOutOfRange and the
// log must be reset. Use SetLogStart to remove the files too.
func (l *Log) RaiseLogStart(start vtop.Offset) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usableLocked(); err != nil && l.state != StateFailed {
		return err
	}
	if start > l.end {
		return fmt.Errorf("range %s: %w: log start %d is above the log end %d: the log must be reset", l.rng,
			vtop.ErrOffsetOutOfRange, start, l.end)
	}
	l.start = max(l.start, start)
	return nil
}

// SetLogStart calls RaiseLogStart and then deletes the closed segments that lie entirely below the log start. Reads
// that have them open can finish (F7). It does I/O, and also works on a failed log or a full disk.
func (l *Log) SetLogStart(start vtop.Offset) error {
	if err := l.RaiseLogStart(start); err != nil {
		return err
	}
	l.opMu.Lock()
	defer l.opMu.Unlock()
	return l.reclaim()
}

// reclaim deletes the closed and sealed segments that lie entirely below the log start. It updates the file `replica`
// first, so that recovery finishes the job after a crash. The caller holds opMu.
func (l *Log) reclaim() error {
	l.mu.Lock()
	var victims segments
	for _, s := range l.segs {
		// Unsealed closed segments are deleted too. The catalogue drops entries below the log start, so a replica
		// that was offline could never seal them.
		if s.state == SegmentTail || s.end > l.start || s.end > l.durable || slices.Contains(l.flusher.closing, s) {
			break
		}
		victims = append(victims, s)
	}
	busy := l.exclusive.pendingReset != nil
	l.mu.Unlock()
	for i, s := range victims { // this does I/O, so mu must not be held
		if s.state == SegmentClosed && !l.hasSnapshot(s.end) {
			victims = victims[:i]
			break
		}
	}
	if len(victims) == 0 || busy {
		return nil
	}
	last := victims.tail()
	if err := l.keepSnapshot(last.name(), last.end); err != nil {
		return fmt.Errorf("range %s: %w: save the producer state at %d: %w", l.rng, vtop.ErrStorage, last.end, err)
	}
	if err := l.writeBase(last.end); err != nil {
		return fmt.Errorf("range %s: %w: move the base to %d: %w", l.rng, vtop.ErrStorage, last.end, err)
	}
	l.mu.Lock()
	victims.markGone()
	l.bytes -= victims.bytes()
	l.segs = slices.Clone(l.segs[len(victims):])
	l.runs = l.runs.between(last.end, l.end)
	l.updateHoles(l.segs)
	l.store.table.changes.note(l.rng)
	l.mu.Unlock()
	l.store.files.retire(victims...)
	return l.unlink(victims, l.log)
}

// unlink removes the files of segments that no longer belong to the log. Open handles stay readable.
func (d *replicaDir) unlink(victims segments, log hclog.Logger) error {
	var errs []error
	for _, s := range victims {
		for _, suffix := range []string{layout.Log, layout.Index, layout.Manifest, layout.Hole} {
			errs = append(errs, d.remove(d.file(s.name(), suffix)))
		}
		errs = append(errs, d.remove(d.path(s.base, layout.Producers)))
	}
	errs = append(errs, d.fs.SyncDir(d.dir))
	log.Debug("deleted segments below the log start", "segments", len(victims), "base", victims.tail().end)
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("range %s: %w: delete segments below the log start: %w", d.rng, vtop.ErrStorage, err)
	}
	return nil
}
