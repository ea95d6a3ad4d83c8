package replica

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// SealStep names a moment between two steps of a seal: see Config.SealStep.
type SealStep string

// The steps of a seal, in order.
const (
	SealAsked  SealStep = "asked"  // the leadership was found; the tail is open
	SealClosed SealStep = "closed" // the tail is closed; its end may not be committed
	// the closed tail is committed and its root hash is computed, but it is not catalogued
	SealCommitted  SealStep = "committed"
	SealCatalogued SealStep = "catalogued" // the catalogue has the segment; this node has not written its manifest
	SealPublished  SealStep = "published"  // the manifest is durable; the response is not sent yet
)

// sealPoll is how often a seal checks whether the files of the closed tail are finished. No signal exists for that.
const sealPoll = 20 * time.Millisecond

// SealTail closes the tail of a range that this node leads. It waits until all records up to there are committed,
// catalogued and sealed on this node, and returns the list of sealed segments. It answers transport.SealTail.
//
// The log checks the request's epoch in the critical section in which it closes the tail (I3). A stale epoch fails with
// vtop.ErrFenced and changes nothing. The lease may end during the later steps. The catalogue entry is proposed with
// the epoch, and refused if the epoch has ended.
//
// Sealing an empty tail succeeds, once all closed segments are catalogued. SealTail does not run retention, and
// retention keeps the listed segments for a running repair (fsm.MoveLogStart).
func (src *Source) SealTail(ctx context.Context, _ transport.Caller,
	req *peerpb.SealTailRequest) (*peerpb.SealTailResponse, error) {
	r, err := transport.RangeFrom(req.GetRange())
	if err != nil {
		return nil, err
	}
	ld, err := src.leadingUnder(r, vtop.Epoch(req.GetEpoch()))
	if err != nil {
		return nil, err
	}
	src.sealStep(r, SealAsked)
	closed, err := ld.log.CloseTail(vtop.Epoch(req.GetEpoch()))
	if errors.Is(err, storage.ErrNeverWritten) {
		return nil, fmt.Errorf("%w: %s: produce to the range before repairing from it", transport.ErrNeverWritten,
			src.name(r))
	}
	if err != nil {
		return nil, err
	}
	ld.wakeFlows()
	ld.slot.touch()
	src.sealStep(r, SealClosed)
	if err := src.awaitSealed(ctx, ld, closed.End); err != nil {
		return nil, err
	}
	src.sealStep(r, SealPublished)
	snapshot, err := src.snapshotOf(ld, closed.End)
	if err == nil {
		// Check the lease again, so that the destination does not rely on a deposed leader.
		err = src.machine.Leases().Hold(r, ld.epoch, vtop.FenceLead, nothing)
	}
	if err != nil {
		return nil, err
	}
	if rg, ok := src.machine.State().Range(r); ok {
		closed.Records = rg.AllGaps().Count(closed.Base, closed.End)
	}
	src.log.Info("tail sealed", "range", src.name(r), "epoch", ld.epoch, "end", closed.End, "records", closed.Records)
	return &peerpb.SealTailResponse{SealedEnd: int64(closed.End), RecordsSealed: closed.Records, Snapshot: snapshot}, nil
}

// ListSealed returns the same list as SealTail without closing the tail. The list is empty if the range was never
// sealed. It answers transport.ListSealed.
func (src *Source) ListSealed(_ context.Context, _ transport.Caller,
	req *peerpb.ListSealedRequest) (*peerpb.ListSealedResponse, error) {
	r, err := transport.RangeFrom(req.GetRange())
	if err != nil {
		return nil, err
	}
	ld, err := src.leadingUnder(r, vtop.Epoch(req.GetEpoch()))
	if err != nil {
		return nil, err
	}
	s, err := src.snapshotOf(ld, math.MaxInt64)
	return &peerpb.ListSealedResponse{Snapshot: s}, err
}

// leadingUnder returns the leadership of r if it has the given epoch. Otherwise it returns vtop.ErrFenced, or an error
// that says what is missing. This is only an early check: every effect checks the fence again.
func (src *Source) leadingUnder(r vtop.Range, epoch vtop.Epoch) (*leadership, error) {
	if !src.caughtUp() {
		return nil, src.errBehind()
	}
	s := src.slots.get(r, false)
	if s == nil {
		return nil, src.notHere(r)
	}
	if err := src.machine.Leases().Hold(r, epoch, vtop.FenceLead, nothing); err != nil {
		return nil, err
	}
	ld := s.leading.Load()
	if ld == nil || ld.epoch != epoch {
		return nil, fmt.Errorf("%w: node %q is about to lead range %s under epoch %d", vtop.ErrNotReady, src.self, r, epoch)
	}
	return ld, nil
}

// awaitSealed waits until all records below end are committed, catalogued and sealed on this node. It catalogues them
// itself instead of waiting for the duties. After Config.SealTimeout, or when ctx ends, it returns a
// *transport.NotCommittedError.
func (src *Source) awaitSealed(ctx context.Context, ld *leadership, end vtop.Offset) error {
	ctx, cancel := context.WithTimeout(ctx, src.cfg.SealTimeout)
	defer cancel()
	wake := make(chan struct{}, 1)
	defer src.watches.add([]vtop.Range{ld.r}, wake)()
	poll := time.NewTicker(sealPoll)
	defer poll.Stop()
	for {
		if ld.highWatermark() >= end {
			ld.catalogue(ctx)
			rg, ok := src.machine.State().Range(ld.r)
			if ok && max(rg.CatalogueEnd, rg.LogStart) >= end && sealedBelow(ld.log, end) {
				return nil
			}
		}
		if err := ld.log.Err(); err != nil {
			return err
		}
		select {
		case <-wake:
		case <-poll.C:
		case <-ld.ctx.Done():
			return context.Cause(ld.ctx)
		case <-ctx.Done():
			return &transport.NotCommittedError{ClosedEnd: end, HighWatermark: ld.highWatermark()}
		}
	}
}

// sealedBelow reports whether every segment that begins below end is sealed or a hole.
func sealedBelow(log *storage.Log, end vtop.Offset) bool {
	for _, seg := range log.Segments() {
		if seg.Base < end && seg.State != storage.SegmentSealed && seg.Hole == "" {
			return false
		}
	}
	return true
}

// snapshotOf lists the leader's sealed segments up to end. For a hole it lists the catalogue's entries, because other
// replicas can serve them.
func (src *Source) snapshotOf(ld *leadership, end vtop.Offset) (*peerpb.Snapshot, error) {
	segments, base, producers, err := ld.log.Sealed()
	if err != nil {
		return nil, err
	}
	st := src.machine.State()
	s := &transport.Snapshot{
		Epoch: ld.epoch, Replica: ld.self, LogStart: base, SealedEnd: base, Producers: producers,
	}
	if rg, ok := st.Range(ld.r); ok {
		s.ConfigVersion = rg.ConfigVersion
	}
	for _, info := range segments {
		if info.End > end {
			break
		}
		for _, seg := range sealedAs(st, ld.r, info) {
			if seg.Base != s.SealedEnd {
				return nil, fmt.Errorf("%w: segment %d to %d of range %s is damaged on this node and no longer in "+
					"the catalogue: try again",
					vtop.ErrNotReady, info.Base, info.End, ld.r)
			}
			s.Segments, s.SealedEnd = append(s.Segments, seg), seg.End
		}
	}
	if len(s.Segments) > 0 { // if the log start has moved further, the destination applies that later
		s.LogStart = min(max(ld.log.Start(), s.LogStart), s.Segments[0].End-1)
	}
	// Read the high watermark before the log end, so that the response never has it above the log end.
	s.HighWatermark = max(ld.highWatermark(), 0)
	s.LogEnd = ld.log.End()
	return transport.SnapshotTo(s), nil
}

// sealedAs converts a segment of the log to its wire form. For a hole, which may span several segments, it returns the
// catalogue's entries.
func sealedAs(st *fsm.State, r vtop.Range, info storage.SegmentInfo) []transport.SealedSegment {
	if info.Hole == "" {
		out := transport.SealedSegment{Base: info.Base, End: info.End, Bytes: info.Bytes, Root: info.Root, SealEpoch: 1}
		if entry, ok := st.Segment(r, info.Base); ok {
			out.SealEpoch = entry.Epoch
		}
		return []transport.SealedSegment{out}
	}
	var out []transport.SealedSegment
	for entry := range st.Catalogue(r) {
		if entry.Base >= info.Base && entry.End <= info.End {
			out = append(out, transport.SealedSegment{Base: entry.Base, End: entry.End, Bytes: entry.Bytes, Root: entry.Root,
				SealEpoch: entry.Epoch})
		}
	}
	if len(out) == 0 {
		out = append(out, transport.SealedSegment{Base: info.End, End: info.End}) // makes snapshotOf fail
	}
	return out
}
