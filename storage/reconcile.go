package storage

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
)

// Reconcile truncates the log where the epoch table proves that it diverged (I8), under the lease of epoch e
// (FenceCut). It first waits for the flusher to drain (I4). When it returns, the truncation is durable and all
// derived state is rebuilt. If the log has not diverged, it returns immediately and blocks no appends.
//
// It returns a *QuarantineError and changes nothing on disk if it would have to truncate below floor or inside a
// sealed segment, or if the log has a record of an epoch above e.
func (l *Log) Reconcile(ctx context.Context, e vtop.Epoch, table vtop.EpochTable, floor vtop.Offset) (Cut, error) {
	plan := cutPlan{log: l, epoch: e, table: table, floor: floor}
	cut, err := plan.run(ctx)
	var quarantine *QuarantineError
	if errors.As(err, &quarantine) { // logged here, where no lock is held
		l.log.Error("the replica is quarantined; nothing was changed on disk", "reason", quarantine.Reason)
	}
	return cut, err
}

// cutPlan plans a truncation. decide and commit run under the lease lock. Between them, locate reads the file while
// appends are blocked.
type cutPlan struct {
	log   *Log
	epoch vtop.Epoch
	table vtop.EpochTable
	floor vtop.Offset

	needed  bool
	at, end vtop.Offset
	seg     *segment
	bytes   int64
	runs    []vtop.EpochRun
}

func (p *cutPlan) run(ctx context.Context) (Cut, error) {
	l := p.log
	l.opMu.Lock()
	defer l.opMu.Unlock()
	if err := p.decide(); err != nil || !p.needed {
		return Cut{}, err
	}
	if err := l.exclusive.begin(ctx); err != nil {
		return Cut{}, err
	}
	defer l.exclusive.end()
	if err := p.decide(); err != nil || !p.needed {
		return Cut{}, err
	}
	if err := p.locate(); err != nil {
		return Cut{}, err
	}
	if err := p.commit(); err != nil {
		return Cut{}, err
	}
	l.log.Warn("truncating a divergent suffix according to the epoch table", "epoch", p.epoch, "from", p.at,
		"to", p.end, "bytes", p.bytes, "runs", p.runs, "table", p.table, "floor", p.floor)
	if err := l.exclusive.cutTo(p.at, false); err != nil {
		return Cut{}, l.exclusive.fail(fmt.Errorf("truncate at %d: %w", p.at, err))
	}
	return Cut{Done: true, From: p.at, To: p.end, Bytes: p.bytes}, nil
}

// decide compares the log with the epoch table. Holding the lease ensures that the caller's table is the one for
// p.epoch.
func (p *cutPlan) decide() error { return p.log.underLease(p.epoch, vtop.FenceCut, p.decideLocked) }

func (p *cutPlan) decideLocked() error {
	l := p.log
	if err := l.acceptsLocked(p.epoch); err != nil {
		return err
	}
	if last := l.runs.last(); last > p.epoch {
		return p.quarantineLocked(fmt.Sprintf("the log has records of epoch %d, but the lease has epoch %d: the "+
			"metadata is older than the log", last, p.epoch))
	}
	p.at, p.needed = p.table.Cut(l.runs, l.end)
	if !p.needed {
		return nil
	}
	p.end, p.runs = l.end, slices.Clone(l.runs)
	p.seg = l.segs.at(p.at)
	switch {
	case p.at < p.floor:
		return p.quarantineLocked(fmt.Sprintf("the epoch table requires truncating at %d, below the committed floor %d", p.at,
			p.floor))
	case p.at < l.segs.base():
		return p.quarantineLocked(fmt.Sprintf("the epoch table requires truncating at %d, below the first segment %d", p.at,
			l.segs.base()))
	case p.seg.state == SegmentSealed:
		return p.quarantineLocked(fmt.Sprintf("the epoch table requires truncating at %d, inside the sealed segment %d to %d",
			p.at, p.seg.base, p.seg.end-1))
	}
	return nil
}

func (p *cutPlan) quarantineLocked(reason string) error {
	l := p.log
	l.state, l.reason = StateQuarantined, reason
	l.flusher.wakeLocked()
	l.progress.broadcast()
	return &QuarantineError{Range: l.rng, Reason: reason}
}

// locate checks that the truncation point is a batch boundary and counts the bytes to remove. It requires exclusive
// access to the log.
func (p *cutPlan) locate() error {
	l := p.log
	pos, err := l.positionOf(p.seg.base, p.at)
	l.mu.Lock()
	defer l.mu.Unlock()
	if errors.Is(err, errInsideBatch) {
		return p.quarantineLocked(fmt.Sprintf("the epoch table requires truncating at %d, inside a batch", p.at))
	}
	if err != nil {
		return err
	}
	p.bytes = l.segs[l.segs.index(p.at):].bytes() - pos
	return nil
}

// commit truncates the log in memory, under the lease (I3). Appends stay blocked until the files are truncated too.
// After a crash in between, the next reconciliation truncates the log again.
func (p *cutPlan) commit() error {
	l := p.log
	at := p.at
	return l.underLease(p.epoch, vtop.FenceCut, func() error {
		if err := p.decideLocked(); err != nil {
			return err
		}
		if !p.needed || p.at != at {
			return fmt.Errorf("range %s: %w: the truncation point moved from %d to %d", l.rng, vtop.ErrNotReady, at, p.at)
		}
		l.generation++
		l.end, l.durable = at, min(l.durable, at)
		l.marked = min(l.marked, at)
		l.runs = l.runs.before(at)
		return nil
	})
}

// Verify checks the log against the committed floor. Call it after the metadata has caught up and before the replica
// answers its first fence request.
//
// Normally recovery uses the durable mark to distinguish damage from a torn write. If the replica had no mark, Verify
// uses the floor instead: invalid bytes that recovery found below the floor count as damage, and the replica is lost
// (I10). A log that ends cleanly below the floor is only lagging.
func (l *Log) Verify(floor vtop.Offset) error {
	l.mu.Lock()
	if err := l.usableLocked(); err != nil {
		l.mu.Unlock()
		return err
	}
	at := l.suspect
	damaged := l.unmarked && at >= 0 && at < floor
	l.suspect = -1
	l.mu.Unlock()
	if !damaged {
		return nil
	}
	reason := fmt.Sprintf("recovery found invalid data at offset %d, below the committed floor %d, "+
		"and there is no durable mark to show that it was never synced", at, floor)
	return errors.Join(fmt.Errorf("range %s: %w: %s", l.rng, vtop.ErrReplicaLost, reason), l.Lose(reason))
}
