package replica

import (
	"errors"
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/cluster/internal/tier"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/feature"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/topicconfig"
)

// A range's oldest records may be only in the object store (docs/internals/protocol.md, section 18). For a replica,
// they are below its log start. This file lets clients see the log and the tier as one.

// Tiers is the engine's view of the object store.
type Tiers interface {
	tier.Store
	// Offer asks to tier the segments of cmd.Range below an offset. cmd lacks only the point and the segments. The
	// leader repeats the offer while they are due. Offer must not block, and returns false if the node has no store.
	Offer(cmd fsm.TierSegments, until vtop.Offset) bool
}

// visibleStart returns the log start that clients see. The log follows the state, so it is read first.
func (e *env) visibleStart(log *storage.Log) vtop.Offset {
	start := log.Start()
	if start == 0 {
		return 0
	}
	if st := e.machine.State(); st.TieredCount() > 0 {
		if rg, ok := st.Range(log.Range()); ok && rg.Tiered() {
			return rg.Start()
		}
	}
	return start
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
	if !ok || spec.Offset < rg.Start() || spec.Offset >= rg.LogStart {
		return dst, nil, err
	}
	if seg, ok := st.TieredAt(rg.ID, spec.Offset); ok {
		return e.tier.Fetch(st, seg, log, spec, dst)
	}
	return append(dst, gapAfterTier(st, rg)...), nil, nil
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
		offset, when, found, err := log.OffsetForTime(ts, limit)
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

// offerSegments applies the local retention of a tiered topic, by the rules of retain.
func (e *Engine) offerSegments(st *fsm.State, rg *fsm.Range, ld *leadership, topic *fsm.Topic, hold hold) (next alarm) {
	cfg := topicconfig.ParseTiering(topic.Config)
	if cfg.LocalTime < 0 && cfg.LocalBytes < 0 || e.cfg.Tiers == nil ||
		!feature.Enabled(feature.Tiering, st.Cluster().Level) {
		return next
	}
	clock, doubt := e.cfg.Expiry()
	until, left := rg.LogStart, bytesAbove(ld.log, rg.LogStart)
	// Every span that begins in the tier has its marker in the catalogue, so every point has that marker too.
	limit := min(hold.until, ld.log.Stable())
	if first, open := ld.log.OpenAt(rg.CatalogueEnd); open {
		limit = min(limit, first)
	}
	for seg := range st.Catalogue(ld.r) {
		expiry := time.UnixMilli(seg.SealedAt).Add(cfg.LocalTime)
		old := doubt == nil && cfg.LocalTime >= 0 && clock.Now.After(expiry)
		due := old || cfg.LocalBytes >= 0 && left-seg.Bytes >= cfg.LocalBytes
		if !due && cfg.LocalTime >= 0 {
			next.expiry = expiry
		}
		if !due || seg.End > limit {
			next.busy = due && seg.End > hold.until // a later seal ends the wait for a marker
			break
		}
		until, left = seg.End, left-seg.Bytes
	}
	cmd := fsm.TierSegments{Range: ld.r, Epoch: ld.epoch, Config: topic.ConfigVersion}
	if until > hold.overtakes {
		cmd.Overtakes = fsm.Clip(hold.why)
	}
	next.busy = until > rg.LogStart && e.cfg.Tiers.Offer(cmd, until) || next.busy
	return next
}
