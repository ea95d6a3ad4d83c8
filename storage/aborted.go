package storage

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/storage/producers"
)

// Stable returns the first offset of the oldest open span, or the log end if none is open. The log has the marker of
// every transactional batch below it. It is below the log start if the beginning of an open span was deleted.
func (l *Log) Stable() vtop.Offset {
	l.mu.Lock()
	defer l.mu.Unlock()
	return min(l.end, l.producers.FirstOpen())
}

// OpenAt returns the first offset of the spans that were open at the end of a closed or sealed segment. ok is false if
// none was open, or if no healthy segment ends there.
func (l *Log) OpenAt(end vtop.Offset) (first vtop.Offset, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.segs.at(end - 1)
	return s.firstOpen, s.end == end && s.state != SegmentTail && s.hole == "" && s.firstOpen != producers.NoSpan
}

// Aborted returns the aborted spans that overlap the result of a Read below Stable, sorted by their first offsets. If
// the result has no transactional batch, it takes no lock and does not allocate.
//
// The list is complete, or the call fails: with vtop.ErrDamaged if a marker may be in a hole, and with ErrNotReady if
// the log was truncated, deleted or compacted since the read. The caller must then discard the batches.
func (l *Log) Aborted(batches []byte) ([]vtop.AbortedSpan, error) {
	var last batch.Batch
	var records, markers bool
	for rest := batches; len(rest) > 0; rest = rest[last.Size():] {
		last = rest
		markers = markers || last.IsControl()
		records = records || last.IsTransactional() && !last.IsControl()
	}
	if !records && !markers {
		return nil, nil
	}
	spans, err := l.AbortedBetween(batch.Batch(batches).BaseOffset(), last.LastOffset()+1)
	if !records {
		err = nil // no record depends on the list; compaction keeps markers for longer than their spans
	}
	return spans, err
}

// AbortedBetween returns the aborted spans that begin below `to` and end at or above `from`, which must be in the log.
// Its errors are those of Aborted.
func (l *Log) AbortedBetween(from, to vtop.Offset) (spans []vtop.AbortedSpan, _ error) {
	lists, err := l.abortLists(from, to)
	if err != nil {
		return nil, err
	}
	for _, list := range lists {
		aborts, err := list.load(l)
		if err != nil {
			return nil, err
		}
		for a := range aborts.from(from) {
			if a.First < to {
				spans = append(spans, a.AbortedSpan)
			}
			if a.Stable >= to {
				break
			}
		}
	}
	slices.SortFunc(spans, func(a, b vtop.AbortedSpan) int { return cmp.Compare(a.First, b.First) })
	return spans, nil
}

// abortList has the aborts of one segment, or identifies the manifest that has them.
type abortList struct {
	aborts packedAborts
	base   vtop.Offset
	root   [32]byte
}

// abortLists returns the aborts of all segments in which a span can end that overlaps the offsets. One long
// transaction makes those many, so it leaves out the sealed ones whose aborted spans all begin later.
//
// Compaction goes from the oldest segment to the newest and leaves no transactional records, so a compacted segment
// has no such span to report. If one is in the way, the records were read from a segment that is being replaced.
func (l *Log) abortLists(from, to vtop.Offset) (lists []abortList, _ error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if stable := min(l.end, l.producers.FirstOpen()); from < l.segs.base() || to > stable {
		return nil, fmt.Errorf("range %s: %w: need the transactions of offsets %d to %d, but the log has those of %d to %d",
			l.rng, vtop.ErrNotReady, from, to-1, l.segs.base(), stable-1)
	}
	for _, s := range l.segs[l.segs.index(from):] {
		switch {
		case s.hole != "":
			return nil, fmt.Errorf("range %s segment %d, which may abort records from offset %d: %w: %s", l.rng, s.base,
				from, vtop.ErrDamaged, s.hole)
		case s.generation > 0:
			return nil, fmt.Errorf("range %s: %w: offset %d is being compacted", l.rng, vtop.ErrNotReady, from)
		case s.aborts.count > 0 || s.sealedAborts > 0 && s.firstAborted < to:
			lists = append(lists, abortList{s.aborts, s.base, s.root})
		}
		if min(s.end, s.firstOpen) >= to {
			break
		}
	}
	return lists, nil
}

// load returns the aborts. Those of a sealed segment are cached for as long as its file is open.
func (list abortList) load(l *Log) (_ packedAborts, err error) {
	if list.aborts.count > 0 {
		return list.aborts, nil
	}
	defer func() {
		if errors.Is(err, ErrNoSegment) || errors.Is(err, ErrWrongRoot) {
			err = fmt.Errorf("%w: %w", vtop.ErrNotReady, err)
		}
	}()
	r, err := l.openSealed(list.base, list.root)
	if err != nil {
		return packedAborts{}, err
	}
	defer r.Close()
	if cached := r.handle.aborts.Load(); cached != nil {
		return *cached, nil
	}
	m, err := r.readManifest()
	if err != nil {
		return packedAborts{}, err
	}
	_, aborts, err := producers.DecodeWith(l.store.opt.producers(), m.Producers)
	if err != nil {
		return packedAborts{}, r.damaged(err.Error())
	}
	packed := packAborts(aborts)
	r.handle.aborts.Store(&packed)
	return packed, nil
}
