package storage

import (
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

// timeReadBytes is the size of each read in a search by timestamp.
const timeReadBytes = 256 << 10

// OffsetForTime returns the first record between the log start and limit whose timestamp is at least ts (in ms).
// found is false if no record matches. It starts at the position given by the time index and decompresses one batch.
// It returns vtop.ErrDamaged if the record could be in a hole.
func (l *Log) OffsetForTime(ts int64, limit vtop.Offset) (offset vtop.Offset, timestamp int64, found bool, err error) {
	l.mu.Lock()
	err = l.usableLocked()
	start, limit := l.start, min(limit, l.end)
	l.mu.Unlock()
	if err != nil {
		return 0, 0, false, err
	}
	var buf []byte
	for at := start; at < limit; { // by offset, because compaction may replace segments meanwhile
		from, end, ok, err := l.timeRange(at, ts)
		if err != nil || end <= at {
			return 0, 0, false, err
		}
		for from, at = max(from, at), end; ok && from < min(end, limit); {
			var batches []byte
			var next vtop.Offset
			batches, next, _, err = l.read(readSpec{from: from, maxBytes: timeReadBytes, limit: limit, belowStart: true}, buf)
			if err != nil {
				return 0, 0, false, err
			}
			offset, timestamp, found, err = firstRecordAt(batches, ts, max(from, start))
			if err != nil || found && offset < limit {
				return offset, timestamp, found, err
			}
			if next == from {
				break
			}
			from, buf = next, batches
		}
	}
	return 0, 0, false, nil
}

// timeRange returns the offsets to search for a timestamp in the segment that contains at. ok is false if all its
// records are older.
func (l *Log) timeRange(at vtop.Offset, ts int64) (from, end vtop.Offset, ok bool, err error) {
	l.mu.Lock()
	s := l.segs.at(max(at, l.start))
	plan, end := l.planLocked(s), s.end
	if s.hole != "" {
		l.mu.Unlock()
		return 0, 0, false, fmt.Errorf("range %s segment %d: %w: %s", l.rng, s.base, vtop.ErrDamaged, s.hole)
	}
	if s.index != nil {
		from, ok = s.index.findTime(ts)
		l.mu.Unlock()
		return from, end, ok, nil
	}
	l.mu.Unlock()
	h, err := plan.open()
	if err != nil && plan.replaced() {
		return l.timeRange(at, ts)
	}
	if err != nil {
		return 0, 0, false, err
	}
	defer l.store.files.release(h)
	x, err := plan.sealedIndex(h)
	if err != nil {
		return 0, 0, false, err
	}
	from, ok = x.findTime(ts)
	return from, end, ok, nil
}

// firstRecordAt returns the first record at or above an offset whose time is ts or later.
func firstRecordAt(batches []byte, ts int64,
	from vtop.Offset) (offset vtop.Offset, timestamp int64, found bool, err error) {
	for b, err := range batch.All(batches) {
		if err != nil {
			return 0, 0, false, err
		}
		if b.MaxTimestamp() < ts || b.LastOffset() < from {
			continue
		}
		if at, found, err := b.Find(from, ts); found || err != nil {
			return at.Offset, at.Timestamp, found, err
		}
	}
	return 0, 0, false, nil
}
