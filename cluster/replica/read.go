package replica

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/tierread"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/storage"
)

func nothing() error { return nil }

// serving returns the leadership of r if it may serve clients now: the lease is held, its epoch has started, and its
// deadline has not passed (I7). clientEpoch is the leader epoch that the client sent.
func (e *env) serving(r vtop.Range, clientEpoch vtop.Epoch) (*leadership, error) {
	s := e.slots.get(r, false)
	if s == nil {
		return nil, e.notHere(r)
	}
	ld := s.leading.Load()
	if ld == nil {
		return nil, e.notLeading(s)
	}
	if err := e.machine.Leases().Hold(r, ld.epoch, vtop.FenceLead, nothing); err != nil {
		return nil, fmt.Errorf("%w: %w", vtop.ErrNotLeader, err)
	}
	return ld, checkEpoch(r, clientEpoch, ld.epoch)
}

func checkEpoch(r vtop.Range, client, own vtop.Epoch) error {
	switch {
	case client == vtop.AnyEpoch || client == own:
		return nil
	case client < own:
		return fmt.Errorf("%w: range %s is at epoch %d, but the client sent epoch %d", vtop.ErrEpochFenced, r, own, client)
	}
	return fmt.Errorf("%w: range %s is at epoch %d, but the client sent epoch %d", vtop.ErrEpochUnknown, r, own, client)
}

// checkRead refuses a client that has read records of an epoch above this leader's. Another node has led since,
// although this node's deadline has not passed yet. The client's records may lie beyond the end of this log (I7).
func checkRead(r vtop.Range, read, own vtop.Epoch) error {
	if read <= own {
		return nil
	}
	return fmt.Errorf("%w: range %s is at epoch %d, but the client has read records of epoch %d", vtop.ErrEpochUnknown, r,
		own, read)
}

// notLeading returns the error for a range that this node does not lead. The error names the node's role.
func (e *env) notLeading(s *slot) error {
	s.mu.Lock()
	role, why := s.role, s.why
	s.mu.Unlock()
	if role == RolePromoting || role == RoleLeading { // the promotion may have ended since the caller looked
		return fmt.Errorf("%w: this node is still becoming the leader of range %s: %s", vtop.ErrNotReady, s.r, why)
	}
	if _, ok := e.machine.State().Range(s.r); !ok {
		return fmt.Errorf("%w: %s", vtop.ErrUnknownRange, s.r)
	}
	return fmt.Errorf("%w: node %q is %s for range %s", vtop.ErrNotLeader, e.self, role, s.r)
}

// Fetch reads complete batches below the high watermark and appends them unchanged to dst. It reads at most
// spec.MaxBytes, except that with spec.AtLeastOne the first batch may be larger. An empty result is not an error. The
// errors are those of package vtop; with vtop.ErrOffsetOutOfRange the watermarks are filled in.
func (e *Engine) Fetch(r vtop.Range, spec vtop.FetchSpec, dst []byte) (vtop.FetchResult, error) {
	res := vtop.FetchResult{Dst: dst, HighWatermark: -1, LogStart: -1}
	ld, err := e.serving(r, spec.ClientEpoch)
	if err != nil {
		return res, err
	}
	if err := checkRead(r, spec.LastFetchedEpoch, ld.epoch); err != nil {
		return res, err
	}
	res, hw, stable := ld.watermarks()
	res.Dst = dst
	start := res.LogStart
	outside := func(end vtop.Offset) error {
		return fmt.Errorf("%w: offset %d is outside %d to %d of range %s", vtop.ErrOffsetOutOfRange, spec.Offset, start,
			end, r)
	}
	end := ld.log.End()
	if spec.Offset < start {
		gap := deletedGap(e.machine.State(), r, spec.Offset, start)
		if gap == nil {
			return res, outside(end)
		}
		res.Dst = append(dst, gap...)
		return res, nil
	}
	// Check for divergence before checking the log end: a client that learns where it diverged need not reset its
	// offset.
	if res.Diverging = e.diverging(r, spec, start, end); res.Diverging != nil {
		return res, nil
	}
	if spec.Offset > end && ld.closed == nil { // an import may still bring that offset
		return res, outside(end)
	}
	if spec.Offset < hw && !e.Compactor.Readable(ld.log, spec.Offset) {
		return res, nil
	}
	res.Dst, res.Aborted, err = e.readRange(ld.log, spec, hw, stable, dst)
	return res, err
}

// watermarks returns the result of a fetch without records, and the high watermark and Log.Stable behind it.
func (l *leadership) watermarks() (res vtop.FetchResult, hw, stable vtop.Offset) {
	hw = l.highWatermark()
	res = vtop.FetchResult{HighWatermark: -1, LogStart: l.visibleStart()}
	stable = l.log.Stable()
	if hw >= l.start {
		res.HighWatermark = hw // below the epoch's start, hw may be lower than an earlier leader reported (I7)
		res.Unstable = hw - lastStable(hw, stable, res.LogStart)
	}
	return res, hw, stable
}

// readVisible appends the batches that the consumer may see to dst. stable is Log.Stable from after hw was loaded.
func readVisible(log *storage.Log, spec vtop.FetchSpec, hw, stable vtop.Offset,
	dst []byte) (out []byte, aborted []vtop.AbortedSpan, err error) {
	if spec.Committed {
		hw = min(hw, stable)
	}
	if out, err = readBelow(log, spec, hw, dst); err == nil && spec.Committed {
		aborted, err = log.Aborted(out[len(dst):])
	}
	if err != nil {
		return dst, nil, err
	}
	return out, aborted, nil
}

// readBelow appends the batches of a fetch that are below hw to dst, on a leader or a follower.
func readBelow(log *storage.Log, spec vtop.FetchSpec, hw vtop.Offset, dst []byte) ([]byte, error) {
	if spec.Offset >= hw || spec.MaxBytes <= 0 && !spec.AtLeastOne {
		return dst, nil
	}
	room := dst[len(dst):cap(dst)]
	read := log.ReadAtMost
	if spec.AtLeastOne {
		read = log.Read
	}
	got, _, _, err := read(spec.Offset, max(spec.MaxBytes, 1), hw, room)
	switch {
	case errors.Is(err, vtop.ErrOffsetOutOfRange) && spec.Offset >= log.Start():
		return dst, nil // the log end moved since it was read; the client fetches again
	case err != nil:
		return dst, err
	}
	if len(got) > 0 && len(room) > 0 && cap(got) > 0 && &got[:1][0] == &room[:1][0] {
		return dst[:len(dst)+len(got)], nil
	}
	return append(dst, got...), nil
}

// diverging returns where the client's log diverges from a log that spans start to end, or nil.
func (e *env) diverging(r vtop.Range, spec vtop.FetchSpec, start, end vtop.Offset) *vtop.EpochOffset {
	if spec.LastFetchedEpoch < 0 {
		return nil
	}
	at := e.epochEnd(r, spec.LastFetchedEpoch, start, end)
	if at.Epoch < spec.LastFetchedEpoch || at.Offset < spec.Offset {
		return &at
	}
	return nil
}

// EndOffset returns the high watermark and this leader's epoch, which may be higher than the epoch of the last
// record. A deposed leader may keep answering until its lease deadline. The epoch lets a client distinguish such an
// answer from the new leader's, even before the new leader has written a record (C1). The error is
// vtop.ErrOffsetNotAvailable until the high watermark reaches the epoch's start (I7).
func (e *Engine) EndOffset(r vtop.Range, clientEpoch vtop.Epoch) (vtop.EpochOffset, error) {
	_, at, err := e.end(r, clientEpoch)
	return at, err
}

func (e *Engine) end(r vtop.Range, clientEpoch vtop.Epoch) (*leadership, vtop.EpochOffset, error) {
	ld, err := e.serving(r, clientEpoch)
	if err == nil && !ld.settled() {
		err = fmt.Errorf("%w: range %s: high watermark %d, epoch %d started at %d", vtop.ErrOffsetNotAvailable, r,
			ld.highWatermark(), ld.epoch, ld.start)
	}
	if err != nil {
		return nil, vtop.EpochOffset{Epoch: -1, Offset: -1}, err
	}
	return ld, vtop.EpochOffset{Epoch: ld.epoch, Offset: ld.highWatermark()}, nil
}

// StartOffset returns the log start and the epoch of that offset.
func (e *Engine) StartOffset(r vtop.Range, clientEpoch vtop.Epoch) (vtop.EpochOffset, error) {
	ld, err := e.serving(r, clientEpoch)
	if err != nil {
		return vtop.EpochOffset{Epoch: -1, Offset: -1}, err
	}
	start := ld.visibleStart()
	return vtop.EpochOffset{Epoch: e.ownerOf(r, start, ld.epoch), Offset: start}, nil
}

func (e *Engine) ownerOf(r vtop.Range, o vtop.Offset, fallback vtop.Epoch) vtop.Epoch {
	if rg, ok := e.machine.State().Range(r); ok {
		if epoch, ok := rg.Epochs.At(o); ok {
			return epoch
		}
	}
	return fallback
}

// OffsetForTime finds the first record below the high watermark whose timestamp (ms since 1970) is at least ts. found
// is false if no such record exists.
func (e *Engine) OffsetForTime(r vtop.Range, clientEpoch vtop.Epoch,
	ts int64) (at vtop.TimeOffset, found bool, err error) {
	ld, err := e.serving(r, clientEpoch)
	if err != nil {
		return vtop.TimeOffset{}, false, err
	}
	if !ld.settled() {
		return vtop.TimeOffset{}, false, fmt.Errorf("%w: range %s", vtop.ErrOffsetNotAvailable, r)
	}
	find := e.findTime
	if ts == vtop.MaxTimestamp {
		find = e.latest
	}
	o, when, found, err := find(ld.log, ts, ld.highWatermark())
	if err != nil || !found {
		return vtop.TimeOffset{}, false, err
	}
	return vtop.TimeOffset{Timestamp: when, Offset: o, Epoch: e.ownerOf(r, o, ld.epoch)}, true, nil
}

// latest finds the first record below limit that has the greatest timestamp. It is a binary search over timestamps,
// with about 60 index lookups at most. It begins with the latest time of the tier, so that few of them need the store.
func (e *Engine) latest(log *storage.Log, _ int64,
	limit vtop.Offset) (o vtop.Offset, when int64, found bool, err error) {
	from := tierread.MaxTime(e.machine.State(), log.Range())
	if o, when, found, err = e.findTime(log, from, limit); from > 0 && !found && err == nil {
		o, when, found, err = e.findTime(log, 0, limit) // that record is below the log start
	}
	for high := int64(math.MaxInt64); err == nil && found && when < high; {
		mid := when + (high-when)/2 + 1
		at, t, later, lookErr := e.findTime(log, mid, limit)
		switch {
		case lookErr != nil:
			return 0, 0, false, lookErr
		case later:
			o, when = at, t
		default:
			high = mid - 1
		}
	}
	return o, when, found, err
}

// EpochEnd returns where an epoch ended: see vtop.EpochTable.End. For an epoch above this leader's, the error is
// vtop.ErrEpochUnknown.
func (e *Engine) EpochEnd(r vtop.Range, clientEpoch, epoch vtop.Epoch) (vtop.EpochOffset, error) {
	ld, err := e.serving(r, clientEpoch)
	if err != nil {
		return vtop.EpochOffset{Epoch: -1, Offset: -1}, err
	}
	if err := checkRead(r, epoch, ld.epoch); err != nil {
		return vtop.EpochOffset{Epoch: -1, Offset: -1}, err
	}
	return e.epochEnd(r, epoch, ld.visibleStart(), ld.log.End()), nil
}

func (e *env) epochEnd(r vtop.Range, epoch vtop.Epoch, logStart, logEnd vtop.Offset) vtop.EpochOffset {
	st := e.machine.State()
	rg, ok := st.Range(r)
	if !ok {
		return vtop.EpochOffset{Epoch: -1, Offset: -1}
	}
	if end, ok := imports.SourceEpochEnd(st, rg, epoch, logStart, logEnd); ok {
		return vtop.EpochOffset{Epoch: epoch, Offset: end}
	}
	return rg.Epochs.End(epoch, max(logStart, rg.Start()), logEnd)
}

// Watch sends on wake, without blocking, whenever the high watermark, the log start or the lease of one of the ranges
// changes, until stop is called. wake must be buffered. Call Watch before reading, so that no change is missed.
func (e *Engine) Watch(ranges []vtop.Range, wake chan<- struct{}) (stop func()) {
	return e.watches.add(ranges, wake)
}

// WaitLeading waits while this node holds the lease of r but has not finished its promotion. It returns nil once the
// node leads, vtop.ErrNotLeader immediately if the node does not hold the lease, and vtop.ErrNotReady if ctx ends.
func (e *Engine) WaitLeading(ctx context.Context, r vtop.Range) error {
	wake := make(chan struct{}, 1)
	defer e.watches.add([]vtop.Range{r}, wake)()
	for {
		rg, ok := e.machine.State().Range(r)
		if !ok {
			return fmt.Errorf("%w: %s", vtop.ErrUnknownRange, r)
		}
		if s := e.slots.get(r, false); s != nil {
			if ld := s.leading.Load(); ld != nil && ld.epoch >= rg.Lease.Epoch {
				return nil
			}
		}
		if !rg.Lease.HeldBy(e.self, e.cfg.Incarnation()) {
			return fmt.Errorf("%w: the lease of range %s is held by node %q", vtop.ErrNotLeader, r, rg.Lease.Holder)
		}
		select {
		case <-wake:
		case <-ctx.Done():
			return fmt.Errorf("%w: this node is still becoming the leader of range %s", vtop.ErrNotReady, r)
		}
	}
}
