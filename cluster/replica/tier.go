package replica

import (
	"errors"
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/cluster/internal/tierread"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/service/retention"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/topicconfig"
)

// A range's oldest records may be only in the object store (docs/internals/protocol.md, section 20). For a replica,
// they are below its log start. This file lets clients see the log and the tier as one.

// Tiers is the engine's view of the object store. A leader repeats its offers while they are due. They must not block,
// and return false if the node cannot take them.
type Tiers interface {
	tierread.Store
	// OfferMove asks to tier the segments of cmd.Range below an offset. cmd lacks only the point and the segments.
	OfferMove(cmd fsm.TierSegments, until vtop.Offset) bool
	// OfferCopy asks to copy the objects that a range has borrowed.
	OfferCopy(vtop.Range) bool
}

// visibleStart returns the log start that clients see. The log follows the state, so it is read first.
func (e *env) visibleStart(log *storage.Log) vtop.Offset {
	start := log.Start()
	if st := e.machine.State(); start > 0 && st.Backups().Last.ID != 0 || st.TieredCount() > 0 {
		if rg, ok := st.Range(log.Range()); ok && (rg.Tiered() || start > rg.LogStart && mayBeTiered(st, rg)) {
			return rg.Start()
		}
	}
	return start
}

// mayBeTiered reports whether records that the log lacks, but the metadata expects there, may be in the store. That
// happens if a recovery of the metadata has lost the command that tiered them.
func mayBeTiered(st *fsm.State, rg *fsm.Range) bool {
	topic, _ := st.Topic(rg.ID.Topic)
	return rg.Tiered() || feature.Enabled(feature.Tiering, st.Cluster().Level) && st.Backups().Last.ID != 0 &&
		topicconfig.ParseTiering(topic.Settings()).Moves()
}

func (l *leadership) visibleStart() vtop.Offset { return l.slot.engine.visibleStart(l.log) }

// readRange is readVisible for an offset that may be tiered. The caller has compared it with visibleStart.
func (e *env) readRange(log *storage.Log, spec vtop.FetchSpec, hw, stable vtop.Offset,
	dst []byte) ([]byte, []vtop.AbortedSpan, error) {
	out, aborted, err := readVisible(log, spec, hw, stable, dst)
	if !errors.Is(err, vtop.ErrOffsetOutOfRange) {
		return out, aborted, err
	}
	st := e.machine.State()
	rg, ok := st.Range(log.Range())
	if !ok || spec.Offset < rg.Start() || !mayBeTiered(st, rg) {
		return dst, nil, err
	}
	if spec.Offset >= rg.LogStart {
		return dst, nil, fmt.Errorf("%w: offset %d of range %s is neither on the disk nor in the tier", vtop.ErrStorage,
			spec.Offset, rg.ID)
	}
	seg, ok := st.TieredAt(rg.ID, spec.Offset)
	if !ok {
		return append(dst, gapAfterTier(st, rg)...), nil, nil
	}
	if spec.Committed { // after a restore, or on a follower, the log can lack the marker of a tiered span
		hw = min(hw, stable)
	}
	return e.tier.Fetch(st, seg, log, spec, hw, dst)
}

// gapAfterTier returns an empty batch for the offsets that RecoverRange has given up, as compaction would leave it.
func gapAfterTier(st *fsm.State, rg *fsm.Range) batch.Batch {
	base := rg.LogStart - batch.MaxOffsets
	for seg := range st.TieredFrom(rg.ID, 0) {
		base = max(base, seg.End)
	}
	epoch, _ := rg.Epochs.At(rg.LogStart - 1)
	return batch.Empty(base, rg.LogStart-1, epoch)
}

// findTime is storage.Log.OffsetForTime for the tier and the log together.
func (e *env) findTime(log *storage.Log, ts int64, limit vtop.Offset) (vtop.Offset, int64, bool, error) {
	for {
		st := e.machine.State()
		rg, ok := st.Range(log.Range())
		if !ok {
			return 0, 0, false, fmt.Errorf("%w: %s", vtop.ErrUnknownRange, log.Range())
		}
		if at, found, err := e.tier.OffsetForTime(st, rg, ts); found || err != nil {
			return at.Offset, at.Timestamp, found, err
		}
		end := func() {}
		if rg.Tiered() {
			end = e.tier.BeginSearch()
		}
		offset, when, found, err := log.OffsetForTime(ts, limit)
		end()
		if now, ok := e.machine.State().Range(rg.ID); !ok || !now.Tiered() || now.LogStart == rg.LogStart {
			return offset, when, found, err // or else the record may have moved from the disk to the tier meanwhile
		}
	}
}

// TierOffsets returns the first offset that the disks have, and the last one that only the store has, or -1. It makes
// the same leader checks as Fetch.
func (e *Engine) TierOffsets(r vtop.Range, clientEpoch vtop.Epoch) (local, tiered vtop.EpochOffset, _ error) {
	tiered = vtop.EpochOffset{Epoch: -1, Offset: -1}
	ld, err := e.serving(r, clientEpoch)
	if err != nil {
		return tiered, tiered, err
	}
	start := ld.log.Start()
	if rg, ok := e.machine.State().Range(r); ok && rg.Tiered() {
		start = max(start, rg.LogStart)
		tiered = vtop.EpochOffset{Epoch: e.ownerOf(r, start-1, -1), Offset: start - 1}
	}
	return vtop.EpochOffset{Epoch: e.ownerOf(r, start, ld.epoch), Offset: start}, tiered, nil
}

// TieredReadBytes counts the bytes of tiered segments that this process has downloaded for clients.
func (e *Engine) TieredReadBytes() uint64 { return e.tier.Received() }

// tierDuties applies the local retention of a tiered topic, by the rules of retain.
func (e *Engine) tierDuties(st *fsm.State, rg *fsm.Range, ld *leadership, cfg topicconfig.Tiering,
	hold hold) (next alarm) {
	if e.cfg.Tiers == nil {
		return next
	}
	if next.busy = rg.Tier.Borrowed > 0 && e.cfg.Tiers.OfferCopy(ld.r); !cfg.Moves() {
		return next
	}
	clock, doubt := e.cfg.Expiry()
	until, left := rg.LogStart, bytesAbove(ld.log, rg.LogStart)
	limit := min(hold.until, ld.log.Stable())
	for seg := range st.Catalogue(ld.r) {
		if seg.End <= ld.log.Start() { // see mayBeTiered
			until = seg.End
			continue
		}
		sealedAt, limits := time.UnixMilli(seg.SealedAt), retention.Local(cfg)
		due := doubt == nil && limits.TooOld(clock.Now.Sub(sealedAt)) || limits.TooMuch(seg.Bytes, left)
		if !due && cfg.LocalTime >= 0 {
			next.expiry = sealedAt.Add(cfg.LocalTime)
		}
		if !due || seg.End > limit {
			next.busy = next.busy || due
			break
		}
		until, left = seg.End, left-seg.Bytes
	}
	cmd := fsm.TierSegments{Range: ld.r, Epoch: ld.epoch}
	if until > hold.overtakes {
		cmd.Overtakes = fsm.Clip(hold.why)
	}
	next.busy = until > rg.LogStart && e.cfg.Tiers.OfferMove(cmd, until) || next.busy
	return next
}
