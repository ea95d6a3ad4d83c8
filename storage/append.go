package storage

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/repeat"
	"github.com/vtop-log/vtop/storage/producers"
)

// AppendLead appends a client's batch as the leader of epoch e. It only touches memory and returns before anything is
// written; the OnDurable callback reports when the batch is synced.
//
// The caller must have validated b with batch.Check. AppendLead stamps the base offset and epoch into b, then copies
// it. If an idempotent producer sent the batch before, nothing is appended and dup holds the original offsets. Only
// such a call may read the disk, to compare the records. Other records with the same sequence number get
// vtop.ErrOverloaded for two seconds, and are then appended.
//
// Errors: vtop.ErrFenced, ErrNoSpace, ErrOverloaded, ErrNotReady (an exclusive operation is running), ErrStorage,
// ErrReplicaLost, ErrOutOfOrderSequence, ErrStaleProducerEpoch, ErrTransactionOpen, ErrBatchTooLarge.
func (l *Log) AppendLead(e vtop.Epoch, b batch.Batch) (base vtop.Offset, dup *producers.Duplicate, err error) {
	return l.AppendInOrder(e, b, nil, true)
}

// AppendInOrder is like AppendLead, or with admit like AppendTransactional. Those two let a producer that the log does
// not know begin with any sequence number. Here it must begin with 0 or gets vtop.ErrUnknownProducer, unless oldest
// says that the client will send no earlier batch again (I14).
func (l *Log) AppendInOrder(e vtop.Epoch, b batch.Batch, admit Admit,
	oldest bool) (base vtop.Offset, dup *producers.Duplicate, err error) {
	if err := l.store.checkLeadSize(len(b)); err != nil {
		return 0, nil, fmt.Errorf("range %s: %w: %w", l.rng, vtop.ErrBatchTooLarge, err)
	}
	if b.IsControl() || b.IsTransactional() != (admit != nil) {
		return 0, nil, fmt.Errorf("range %s: %w: unexpected attributes %#04x", l.rng, vtop.ErrUnsupportedBatch,
			b.Attributes())
	}
	call := l.store.leadCalls.Get().(*leadCall)
	call.log, call.epoch, call.batch, call.admit, call.oldest = l, e, b, admit, oldest
	err = l.store.opt.Fence.Hold(l.rng, e, vtop.FenceLead, call.fn)
	if call.hasTwin && err == nil { // the comparison must not hold the locks (I4)
		twin := call.twin
		stored, loan := call.lendTwin()
		call.verdict, err = l.store.repeats.Decide(l.rng, b, twin, stored, time.Now())
		loan.Return()
		if call.verdict == repeat.Duplicate {
			call.dup = &producers.Duplicate{Base: twin.Base, Last: twin.Last}
		} else if err == nil {
			err = l.store.opt.Fence.Hold(l.rng, e, vtop.FenceLead, call.fn)
		}
	}
	base, dup = call.base, call.dup
	*call = leadCall{fn: call.fn}
	l.store.leadCalls.Put(call)
	return base, dup, err
}

// SetRestoredEnd makes the leader's appends ignore what producers have written below an offset: see
// producers.Table.CheckSince. A batch counts as a retry of one of those only if it has the same length and CRC.
func (l *Log) SetRestoredEnd(end vtop.Offset) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.restoredEnd = end
}

// checkLeadSize returns an error if a leader must not append a batch of this size.
func (s *Store) checkLeadSize(size int) error {
	switch {
	case size <= s.opt.alwaysLeads:
		return nil
	case size > s.opt.MaxBatchBytes:
		return fmt.Errorf("%d bytes, the limit is %d", size, s.opt.MaxBatchBytes)
	}
	return feature.Require(feature.LargeBatches, max(s.Identity().Level, feature.First),
		fmt.Sprintf("a batch of more than %d bytes", smallBatch))
}

// leadCall passes an append through Fence.Hold without allocating a closure per batch.
type leadCall struct {
	log    *Log
	epoch  vtop.Epoch
	batch  batch.Batch
	admit  Admit
	oldest bool
	base   vtop.Offset
	dup    *producers.Duplicate
	// twin is a stored batch that the new one may repeat. The run that sets it appends nothing, and the next one follows
	// the verdict.
	twin    repeat.Twin
	hasTwin bool
	verdict repeat.Verdict
	fn      func() error
}

func newLeadCall() any {
	c := &leadCall{}
	c.fn = c.run
	return c
}

// run is the critical section of an append (I3). The lease cannot change while it runs, and both the checks and the
// append happen under mu.
func (c *leadCall) run() error {
	l := c.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.leadableLocked(c.epoch); err != nil {
		return err
	}
	if c.admit != nil {
		if err := c.admit(Markers{l, c.epoch}); err != nil {
			return err
		}
	}
	if c.batch.ProducerID() != batch.NoProducer {
		if isNew, err := c.checkProducer(); !isNew || err != nil {
			return err
		}
	}
	if err := l.admitLocked(len(c.batch), false); err != nil {
		return err
	}
	c.base = l.end
	l.assignLocked(c.epoch, c.batch)
	return nil
}

// checkProducer applies the rules for an idempotent producer, and reports whether the batch is to be appended.
func (c *leadCall) checkProducer() (isNew bool, _ error) {
	l, b := c.log, c.batch
	switch twin, found := l.producers.Twin(b, l.restoredEnd); {
	case !found:
		c.verdict = repeat.ByNumbers
	case !c.hasTwin:
		c.twin, c.hasTwin = twin, true
		return false, nil
	case twin != c.twin: // another request was faster, so the verdict is out of date
		return false, l.store.repeats.Refuse(l.rng, b, twin)
	}
	dup, known, err := l.producers.CheckAfter(c.verdict, b, l.restoredEnd)
	if dup != nil || err != nil {
		c.dup = dup
		return false, err
	}
	if !c.oldest && b.BaseSequence() != 0 && !known {
		return false, fmt.Errorf("%w: producer %d begins with sequence %d; retry from its oldest unacknowledged batch",
			vtop.ErrUnknownProducer, b.ProducerID(), b.BaseSequence())
	}
	return true, nil
}

// lendTwin returns the twin as it was appended, also from below the log start. It returns nil if the batch is deleted,
// only in the tier, damaged or changed by compaction.
func (c *leadCall) lendTwin() (batch.Batch, Loan) {
	twin := c.twin
	spec := readSpec{from: twin.Base, maxBytes: 1, limit: twin.Last + 1, belowStart: true}
	read, _, _, loan, err := new(readPlan).run(c.log, spec, nil)
	if stored := batch.Batch(read); err == nil && len(stored) > 0 && stored.BaseOffset() == twin.Base &&
		stored.LastOffset() == twin.Last && vtop.Offset(stored.Count()) == twin.Last-twin.Base+1 {
		return stored, loan
	}
	return nil, loan
}

// assignLocked gives an admitted batch the next offsets and appends it, in a new segment if the tail is full.
func (l *Log) assignLocked(e vtop.Epoch, b batch.Batch) {
	if tail := l.segs.tail(); tail.size > 0 && tail.size+int64(len(b)) > l.segLimit || tail.aborts.count >= maxAborts {
		l.rollLocked()
	}
	b.Stamp(l.end, e)
	l.ledEpoch = e
	l.putLocked(b)
	l.flusher.wakeLocked()
}

// underLease checks that the lease allows this mode in epoch e, and then runs fn under mu. The lease cannot change
// meanwhile (I3).
func (l *Log) underLease(e vtop.Epoch, mode vtop.FenceMode, fn func() error) error {
	return l.store.opt.Fence.Hold(l.rng, e, mode, func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		return fn()
	})
}

// acceptsLocked returns an error if the log is unusable, or has promised an epoch above e (I6).
func (l *Log) acceptsLocked(e vtop.Epoch) error {
	if err := l.usableLocked(); err != nil {
		return err
	}
	if e < l.promised {
		return &PromiseError{Range: l.rng, Asked: e, Promised: l.promised}
	}
	return nil
}

// leadableLocked is like writableLocked, but also refuses an epoch that a disk error has ended on this node.
func (l *Log) leadableLocked(e vtop.Epoch) error {
	if err := l.writableLocked(e); err != nil {
		return err
	}
	if e <= l.bannedEpoch {
		return fmt.Errorf("range %s: %w: a disk error ended epoch %d on this node", l.rng, vtop.ErrStorage, e)
	}
	return nil
}

// writableLocked returns an error if the log cannot accept appends in epoch e now.
func (l *Log) writableLocked(e vtop.Epoch) error {
	if l.exclusive.gate != nil {
		return cmp.Or(l.usableLocked(), l.exclusive.gate)
	}
	if err := l.acceptsLocked(e); err != nil {
		return err
	}
	if last := l.runs.last(); e < last {
		return fmt.Errorf("range %s: %w: the request has epoch %d, but the log has records of epoch %d", l.rng,
			vtop.ErrFenced, e, last)
	}
	return nil
}

// FollowIntoReserve sets whether AppendFollow may use half of the disk's reserve. It is for records that must be
// committed before their segment can be deleted, or their range can move. A promotion may always use that half.
func (l *Log) FollowIntoReserve(allowed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.intoReserve = allowed
}

// admitLocked checks the free disk space and reserves n bytes in the write buffer (I13).
func (l *Log) admitLocked(n int, intoReserve bool) error {
	reserve := l.store.space.reserve.Load()
	if intoReserve {
		reserve /= 2
	}
	if err := l.store.space.checkAbove(reserve, 0); err != nil {
		return err
	}
	if err := l.buffer.admit(n, &l.store.opt); err != nil {
		return fmt.Errorf("range %s: %w", l.rng, err)
	}
	return nil
}

// putLocked copies a stamped batch into the write buffer and advances the log end. Call admitLocked first.
func (l *Log) putLocked(b batch.Batch) {
	tail := l.segs.tail()
	l.buffer.put(b, tail)
	base, next := l.end, b.LastOffset()+1
	tail.index.add(base, tail.size, b.MaxTimestamp())
	l.runs.add(b.Epoch(), base)
	tail.track(l.producers, b)
	tail.size += int64(len(b))
	l.bytes += int64(len(b))
	tail.end, l.end = next, next
}

// rollLocked closes the tail in memory. The flusher closes it on disk before it writes the next segment.
func (l *Log) rollLocked() {
	tail := l.segs.tail()
	tail.state = SegmentClosed
	tail.snapshot, tail.firstOpen = l.producers.EncodeWith(tail.aborts.all()), l.producers.FirstOpen()
	l.flusher.closing = append(l.flusher.closing, tail)
	l.segs = append(l.segs, l.newSegment(l.end))
	l.tailSince = time.Time{}
	l.flusher.wakeLocked()
}

// AppendFollow appends complete batches from another node and returns the log end. With FenceFollow, they come from
// the leader of epoch e. With FencePromote, this node is about to lead epoch e and copies them from the voter with
// the longest log. It does no I/O.
//
// All batches belong to the segment that begins at segmentBase. If that is the log end, the tail is closed first.
// AppendFollow verifies each CRC32C and the continuity of offsets and epochs. It skips batches below the log end if
// their epochs match the log.
//
// Errors: those of AppendLead, *GapError, *BoundaryError, *DivergedError, vtop.ErrCorruptBatch. The batches before a
// rejected one may have been appended.
func (l *Log) AppendFollow(e vtop.Epoch, mode vtop.FenceMode, segmentBase vtop.Offset,
	batches []byte) (end vtop.Offset, err error) {
	if mode != vtop.FenceFollow && mode != vtop.FencePromote {
		return 0, fmt.Errorf("range %s: append in mode %s, want follow or promote", l.rng, mode)
	}
	call := followCall{l, e, segmentBase, batches}
	if err := call.verify(); err != nil {
		return 0, err
	}
	err = l.store.opt.Fence.Hold(l.rng, e, mode, func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		defer func() { end = l.end }()
		return call.appendLocked(l.intoReserve || mode == vtop.FencePromote)
	})
	return end, err
}

// followCall is one call of AppendFollow. Its methods take it by value, so that it is never allocated.
type followCall struct {
	log   *Log
	epoch vtop.Epoch
	// named is the base offset of the segment that the batches belong to.
	named   vtop.Offset
	batches []byte
}

// verify runs the checks that don't need the log: each batch on its own, and against the previous one.
func (c followCall) verify() error {
	l := c.log
	next, epoch := vtop.Offset(-1), vtop.NoEpoch
	for rest := c.batches; len(rest) > 0; {
		b, after, err := batch.Parse(rest, l.store.opt.MaxBatchBytes)
		if err != nil {
			return fmt.Errorf("range %s: batch at %d from a peer: %w", l.rng, next, err)
		}
		if err := checkAppended(b); err != nil {
			return fmt.Errorf("range %s: batch %d from a peer: %w", l.rng, b.BaseOffset(), err)
		}
		if b.BaseOffset() < 0 || next >= 0 && b.BaseOffset() != next {
			return fmt.Errorf("range %s: %w: batch %d from a peer follows offset %d", l.rng, vtop.ErrCorruptBatch,
				b.BaseOffset(), next-1)
		}
		if b.Epoch() < epoch || b.Epoch() > c.epoch || b.Epoch() <= vtop.NoEpoch {
			return fmt.Errorf("range %s: %w: batch %d from a peer has epoch %d (previous batch: %d, current epoch: %d)",
				l.rng, vtop.ErrCorruptBatch, b.BaseOffset(), b.Epoch(), epoch, c.epoch)
		}
		next, epoch, rest = b.LastOffset()+1, b.Epoch(), after
	}
	return nil
}

// appendLocked appends verified batches.
func (c followCall) appendLocked(intoReserve bool) error {
	l := c.log
	if err := l.writableLocked(c.epoch); err != nil {
		return err
	}
	for rest := c.batches; len(rest) > 0; {
		b, after, _ := batch.Parse(rest, 0)
		rest = after
		skip, err := c.skipLocked(b)
		if err != nil {
			return err
		}
		if skip {
			continue
		}
		if b.IsControl() {
			l.buffer.force(len(b)) // see Markers.Write
		} else if err := l.admitLocked(len(b), intoReserve); err != nil {
			return err
		}
		if err := c.boundaryLocked(); err != nil {
			l.buffer.giveBack(int64(len(b)))
			return err
		}
		l.putLocked(b)
		l.flusher.wakeLocked()
	}
	return nil
}

// skipLocked reports whether the log already has a batch. Comparing epochs is enough: in a reconciled log, the same
// epoch at the same offset means the same record (I2).
func (c followCall) skipLocked(b batch.Batch) (bool, error) {
	l := c.log
	base, last := b.BaseOffset(), b.LastOffset()
	switch {
	case base == l.end:
		if have := l.runs.last(); b.Epoch() < have {
			return false, &DivergedError{Range: l.rng, Base: base, Have: have, Sent: b.Epoch()}
		}
		return false, nil
	case last >= l.end:
		return false, &GapError{Range: l.rng, End: l.end, Base: base, Last: last}
	case base < l.segs.base(): // deleted by retention, so there is nothing to compare with
		return true, nil
	}
	// Epochs inside a hole may be unknown and cannot be compared.
	if have := l.runs.at(base); have != b.Epoch() && have != vtop.NoEpoch {
		return false, &DivergedError{Range: l.rng, Base: base, Have: have, Sent: b.Epoch()}
	}
	return true, nil
}

// boundaryLocked keeps the follower's segment boundaries the same as the leader's. If the tail has another base than
// the named one, it starts a new segment or reopens the previous one.
func (c followCall) boundaryLocked() error {
	l := c.log
	tail := l.segs.tail()
	switch {
	case tail.base == c.named:
		return nil
	case c.named == l.end && tail.size > 0:
		l.rollLocked()
		return nil
	case tail.size == 0 && len(l.segs) > 1 && l.segs[len(l.segs)-2].base == c.named:
		return c.unrollLocked()
	}
	return &BoundaryError{Range: l.rng, Tail: tail.base, End: l.end, Named: c.named}
}

// unrollLocked drops the empty tail and reopens the last closed segment. This can be needed after a failover: the old
// leader closed the segment, but died before any record of the next segment was durable. The new leader never saw that
// boundary, so it keeps appending to the segment that this replica has closed. The flusher removes the empty file
// before it writes to the reopened segment, because recovery must not find a file whose base offset lies inside another
// segment.
func (c followCall) unrollLocked() error {
	l := c.log
	n := len(l.segs)
	last, tail := l.segs[n-2], l.segs[n-1]
	if last.state != SegmentClosed || last.sealing {
		return &BoundaryError{Range: l.rng, Tail: tail.base, End: l.end, Named: last.base}
	}
	if !last.finished {
		return fmt.Errorf("range %s: %w: segment %d is being closed", l.rng, vtop.ErrNotReady, last.base)
	}
	tail.gone = true
	last.state, last.finished = SegmentTail, false
	l.segs = slices.Clone(l.segs[:n-1])
	l.flusher.undone = append(l.flusher.undone, tail)
	l.tailSince, l.sealer.computed = time.Time{}, nil
	return nil
}
