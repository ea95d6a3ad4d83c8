package storage

import (
	"errors"
	"fmt"

	"github.com/vtop-log/vtop"
)

// ErrNeverWritten means that a range has never had a record, so there is nothing to seal or to repair from.
var ErrNeverWritten = errors.New("range was never written: produce to the range before repairing from it")

// ClosedTail is the result of CloseTail.
type ClosedTail struct {
	// Base and End are the bounds of the closed segment. If the tail was empty, both equal the log end.
	Base, End vtop.Offset
	// Records is the number of records in that segment, or 0 if the tail was empty.
	Records int64
}

// CloseTail closes the tail as the leader of epoch e (FenceLead), so that the next append starts a new segment. If
// the tail is empty, it succeeds and does nothing.
//
// It checks the lease and changes the log in one critical section (I3), in memory only (I4). Once the flusher has
// finished the file, Closed lists the segment. The caller then calls Root, and Seal once the segment is in the
// catalogue. Until then, a later epoch may still truncate the segment.
//
// Errors: vtop.ErrFenced (nothing changed in memory or on disk), ErrNeverWritten, vtop.ErrNotReady (an exclusive
// operation is running), ErrStorage, ErrReplicaLost, ErrDamaged, ErrClosed.
func (l *Log) CloseTail(e vtop.Epoch) (ClosedTail, error) {
	var out ClosedTail
	err := l.underLease(e, vtop.FenceLead, func() error {
		if err := l.leadableLocked(e); err != nil {
			return err
		}
		if l.end == 0 {
			return fmt.Errorf("range %s: %w", l.rng, ErrNeverWritten)
		}
		tail := l.segs.tail()
		out = ClosedTail{Base: tail.base, End: tail.end, Records: int64(tail.end - tail.base)}
		if tail.size > 0 {
			l.rollLocked()
		}
		return nil
	})
	return out, err
}
