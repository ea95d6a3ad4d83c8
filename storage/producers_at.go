package storage

import (
	"errors"
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/producers"
)

// ProducerLimits returns the limits with which this store's logs decode and update a producer state.
func (s *Store) ProducerLimits() producers.Limits { return s.opt.producers() }

// ProducersAt returns the encoded producer state at the base of a segment.
//
// Errors: ErrNoSegment if retention or compaction has deleted the segment, vtop.ErrDamaged, and those of the disk.
func (l *Log) ProducersAt(base vtop.Offset) ([]byte, error) {
	if base == 0 {
		return nil, nil
	}
	var previous SegmentInfo
	var unwritten []byte
	l.mu.Lock()
	first := l.segs.base()
	if base > first {
		s := l.segs.at(base - 1)
		previous, unwritten = s.info(), s.snapshot
	}
	l.mu.Unlock()
	switch {
	case base < first || base > first && previous.End != base:
		return nil, fmt.Errorf("range %s segment %d: %w", l.rng, base, ErrNoSegment)
	case previous.State == SegmentClosed && unwritten != nil:
		return unwritten, nil
	case previous.State == SegmentSealed:
		if m, err := l.readManifest(previous.name()); err == nil && m.Root == previous.Root {
			return m.Producers, nil
		}
	}
	state, err := l.readSnapshot(base)
	if errors.Is(err, vtop.ErrDamaged) && l.Base() > base {
		return nil, fmt.Errorf("range %s segment %d: %w", l.rng, base, ErrNoSegment)
	}
	return state, err
}
