package storage

import (
	"errors"
	"fmt"
	"io"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/storage/codec"
	"github.com/vtop-log/vtop/storage/journal"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/vfs"
)

// foundDamage handles corrupt data that a reader found. If the log was truncated or the segment deleted during the
// read, it returns vtop.ErrNotReady so that the caller retries. Otherwise it durably marks the segment as a hole or
// the replica as lost, calls OnDamage, and returns vtop.ErrDamaged.
func (l *Log) foundDamage(plan *readPlan, at vtop.Offset, reason string) error {
	l.mu.Lock()
	if plan.seg.gone || plan.generation != l.generation {
		l.mu.Unlock()
		return fmt.Errorf("range %s: %w: the segment was truncated or deleted during the read", l.rng, vtop.ErrNotReady)
	}
	if l.state == StateFailed && plan.seg.state != SegmentSealed && plan.seg.synced < plan.seg.durable {
		defer l.mu.Unlock()
		return l.usableLocked() // Reopen restores from the write journal what a failed sync has dropped
	}
	reason = fmt.Sprintf("at offset %d: %s", at, reason)
	hole := plan.seg.state == SegmentSealed
	known := plan.seg.hole != "" || l.state == StateLost
	if hole {
		plan.seg.hole = reason
		l.foundHole(plan.seg)
	} else {
		l.loseLocked(fmt.Sprintf("segment %d %s", plan.seg.base, reason))
	}
	l.mu.Unlock()
	if !known {
		l.recordDamage(plan.seg.name(), hole, reason)
	}
	return fmt.Errorf("range %s segment %d: %w: %s", l.rng, plan.seg.base, vtop.ErrDamaged, reason)
}

func (l *Log) loseLocked(reason string) {
	l.lose(reason)
	l.broadcastLocked()
}

// Lose durably marks the replica as lost (I10).
func (l *Log) Lose(reason string) error {
	l.mu.Lock()
	l.loseLocked(reason)
	l.mu.Unlock()
	l.log.Error("the replica is lost", "reason", reason)
	return l.store.journal.Write(l.key().Lost())
}

func (l *Log) key() journal.Key { return journal.Key{Range: l.rng, ReplicaID: l.replicaID} }

// recordDamage tries to persist the finding so that it survives a restart, and calls OnDamage.
func (l *Log) recordDamage(seg manifest.Name, hole bool, reason string) {
	l.log.Error("damaged data", "segment", seg.Base, "hole", hole, "reason", reason)
	var err error
	if hole {
		err = vfs.WriteFileAtomic(l.fs, l.file(seg, layout.Hole), codec.Encode(magicHole, []byte(reason)))
	} else {
		err = l.store.journal.Write(l.key().Lost())
	}
	if err != nil {
		l.log.Error("failed to record the damage on disk; it must be detected again after a restart", "error", err)
	}
	if notify := l.store.opt.OnDamage; notify != nil {
		notify(Damage{Range: l.rng, ReplicaID: l.replicaID, Base: seg.Base, Hole: hole, Reason: reason})
	}
}

// sealedIndex returns the index of a sealed segment. It tries the cached copy, then the index file, and finally
// rebuilds the index from the segment.
func (l *Log) sealedIndex(plan *readPlan, h *handle) (*index, error) {
	if x := l.store.files.indexOf(h); x != nil {
		return x, nil
	}
	s := plan.seg
	x, err := l.readIndex(s.name(), plan.fileEnd, l.store.opt.IndexBytes)
	if err != nil {
		x = newIndex(l.store.opt.IndexBytes)
		_, err := manifest.Walk(h.file, plan.fileEnd, s.base, func(pos int64, b batch.Batch) error {
			x.add(b.BaseOffset(), pos, b.MaxTimestamp())
			return nil
		})
		if errors.Is(err, vtop.ErrDamaged) || errors.Is(err, io.ErrUnexpectedEOF) {
			return nil, l.foundDamage(plan, s.base, err.Error())
		}
		if err != nil {
			return nil, fmt.Errorf("range %s: %w: read %s: %w", l.rng, vtop.ErrStorage, s.path, err)
		}
		l.writeIndex(s.name(), x.encode(s.base, plan.fileEnd), l.log)
	}
	l.store.files.setIndex(h, x)
	return x, nil
}
