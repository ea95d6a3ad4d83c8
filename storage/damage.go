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

// damaged handles corrupt data that a reader found. If the log was truncated or the segment deleted during the
// read, it returns vtop.ErrNotReady so that the caller retries. Otherwise it durably marks the segment as a hole or
// the replica as lost, calls OnDamage, and returns vtop.ErrDamaged.
func (p *readPlan) damaged(at vtop.Offset, reason string) error {
	l := p.log
	l.mu.Lock()
	if p.seg.gone || p.generation != l.generation {
		l.mu.Unlock()
		return fmt.Errorf("range %s: %w: the segment was truncated or deleted during the read", l.rng, vtop.ErrNotReady)
	}
	reason = fmt.Sprintf("at offset %d: %s", at, reason)
	hole := p.seg.state == SegmentSealed
	known := p.seg.hole != "" || l.state == StateLost
	if hole {
		p.seg.hole = reason
		l.foundHole(p.seg)
	} else {
		l.loseLocked(fmt.Sprintf("segment %d %s", p.seg.base, reason))
	}
	l.mu.Unlock()
	if !known {
		l.recordDamage(p.seg.name(), hole, reason)
	}
	return fmt.Errorf("range %s segment %d: %w: %s", l.rng, p.seg.base, vtop.ErrDamaged, reason)
}

func (l *Log) loseLocked(reason string) {
	l.lostWhileOpen = l.lostWhileOpen || l.state != StateLost && !l.unrecovered
	l.lose(reason)
	l.flusher.wakeLocked()
	l.progress.broadcast()
}

// Lose durably marks the replica as lost (I10).
func (l *Log) Lose(reason string) error {
	l.mu.Lock()
	l.loseLocked(reason)
	l.mu.Unlock()
	l.log.Error("the replica is lost", "reason", reason)
	return l.store.journal.Write(l.key().Lost())
}

// markLost durably marks the replica as lost, calls OnDamage, and returns the error for the caller.
func (l *Log) markLost(why string) error {
	l.mu.Lock()
	l.loseLocked(why)
	tail, err := l.segs.tail().name(), l.usableLocked()
	l.mu.Unlock()
	l.recordDamage(tail, false, why)
	return err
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

// failed handles an error of a scan of the segment, which is either damage or a disk error.
func (p *readPlan) failed(err error) error {
	if errors.Is(err, vtop.ErrDamaged) || errors.Is(err, io.ErrUnexpectedEOF) {
		return p.damaged(p.seg.base, err.Error())
	}
	return fmt.Errorf("range %s: %w: read %s: %w", p.log.rng, vtop.ErrStorage, p.seg.path, err)
}

// sealedIndex returns the index of a sealed segment. It tries the cached copy, then the index file, and finally
// rebuilds the index from the segment.
func (p *readPlan) sealedIndex(h *handle) (*index, error) {
	if x := h.index.Load(); x != nil {
		return x, nil
	}
	l, s := p.log, p.seg
	x, err := l.readIndex(s.name(), p.fileEnd, l.store.opt.IndexBytes)
	if err != nil {
		x = newIndex(l.store.opt.IndexBytes)
		_, err := manifest.Walk(h.file, p.fileEnd, s.base, func(pos int64, b batch.Batch) error {
			x.add(b.BaseOffset(), pos, b.MaxTimestamp())
			return nil
		})
		if err != nil {
			return nil, p.failed(err)
		}
		l.writeIndex(s.name(), x.encode(s.base, p.fileEnd), l.log)
	}
	h.index.Store(x)
	return x, nil
}
