package compaction

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/segsource"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

const (
	// answerTime is how long a follower waits for its outputs before it answers that it is not ready.
	answerTime = time.Second
	// updatePauseMax is the longest pause after a failed update.
	updatePauseMax = 10 * time.Second
)

// Prepare stores the outputs of a round that the leader of a range is about to propose. The work continues after the
// call has returned.
func (c *Compactor) Prepare(ctx context.Context, from transport.Caller,
	req *peerpb.PrepareCompactionRequest) (*peerpb.PrepareCompactionResponse, error) {
	decoded, err := fsm.Decode(req.GetCommand())
	cmd, ok := decoded.(*fsm.CompactSegments)
	if err != nil || !ok || fsm.Check(cmd) != nil {
		return nil, fmt.Errorf("%w: the request does not contain a valid compaction round", transport.ErrInvalid)
	}
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	if c.cfg.Machine.WaitApplied(ctx, req.GetIndex()) != nil {
		return nil, fmt.Errorf("%w: Raft index %d is not applied yet", vtop.ErrNotReady, req.GetIndex())
	}
	rg, ok := c.cfg.Machine.State().Range(cmd.Range)
	if !ok || openRound(rg) != idOf(cmd) || !rg.Lease.HeldBy(from.Name, from.Incarnation) {
		return nil, fmt.Errorf("%w: compaction round %d of epoch %d has ended", vtop.ErrFenced, cmd.Number, cmd.Epoch)
	}
	log := c.cfg.Replicas.Log(cmd.Range)
	if log == nil || uint64(log.ReplicaID()) != req.GetReplicaId() {
		return nil, fmt.Errorf("%w: replica %d is not open", vtop.ErrNotReady, req.GetReplicaId())
	}
	r := c.replicaOf(rg)
	r.ask(cmd)
	u := r.startUpdate(log)
	select {
	case <-u.done:
	case <-ctx.Done():
		return &peerpb.PrepareCompactionResponse{}, nil
	}
	if isFailure(u.err) {
		return nil, u.err
	}
	return &peerpb.PrepareCompactionResponse{Ready: u.log == log && u.prepared == idOf(cmd)}, nil
}

// update is one attempt to bring a log in line with the catalogue, and to prepare the open round.
type update struct {
	*replica
	log *storage.Log
	st  *fsm.State
	rg  *fsm.Range
	// stored has the roots of the segments that are prepared on disk.
	stored map[[32]byte]bool

	// The results are set before done is closed.
	done     chan struct{}
	prepared roundID
	err      error
}

// updateIfNeeded starts an update unless nothing has changed since the last one, or that one has just failed. It
// reports whether the log may differ from the catalogue.
func (r *replica) updateIfNeeded(rg *fsm.Range, log *storage.Log) bool {
	r.mu.Lock()
	if rg.Lease.Holder != r.c.cfg.Self {
		r.leading = failure{}
	}
	differs := r.matched != positionOf(log, rg)
	needed := differs && r.following.Left() == 0
	r.mu.Unlock()
	if needed {
		r.startUpdate(log)
	}
	return differs
}

// startUpdate returns the running update, or starts one.
func (r *replica) startUpdate(log *storage.Log) *update {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.update == nil {
		u := &update{replica: r, log: log, done: make(chan struct{})}
		r.update = u
		r.c.cfg.Go(func() { u.finish(u.run()) }) // if the node is closing, the contexts of all waiters end too
	}
	return r.update
}

func (u *update) run() error {
	u.disk.Lock()
	defer u.disk.Unlock()
	asked := u.lastAsked() // before the state, so that the state is not older than the round
	local := u.log.Segments()
	u.st = u.c.cfg.Machine.State()
	var ok bool
	if u.rg, ok = u.st.Range(u.id); !ok {
		return errObsolete
	}
	u.c.cfg.Replicas.Seal(u.log)
	if err := u.resolveLostRounds(local); err != nil {
		return err
	}
	outdated := u.outdated()
	if err := u.discardUnneeded(outdated, asked); err != nil {
		return err
	}
	if err := u.switchTo(outdated); err != nil {
		return err
	}
	if asked == nil || idOf(asked) != openRound(u.rg) || u.rg.Lease.Holder == u.c.cfg.Self {
		return nil
	}
	return u.prepare(asked)
}

func (u *update) finish(err error) {
	if isFailure(err) && (u.c.ctx.Err() != nil || u.overtaken()) {
		err = errObsolete
	}
	u.mu.Lock()
	u.update, u.err = nil, err
	u.following.record(err, updatePauseMax)
	repeated := u.following.Failures == 2
	u.mu.Unlock()
	close(u.done)
	if repeated {
		u.c.cfg.Log.Warn("cannot get the compacted segments of a replica: retrying", "range", u.id, "error", err)
	}
	if u.rg != nil && u.overtaken() {
		st := u.c.cfg.Machine.State()
		if rg, ok := st.Range(u.id); ok {
			u.c.Follow(st, rg)
		}
	}
}

// overtaken reports whether the open round has changed since the update began.
func (u *update) overtaken() bool {
	rg, ok := u.c.cfg.Machine.State().Range(u.id)
	return !ok || openRound(rg) != openRound(u.rg)
}

// outdated returns the catalogue's segments that the log lacks, up to the newest compacted one.
func (u *update) outdated() (out []*fsm.Segment) {
	local := u.log.Segments()
	for seg := range u.st.Catalogue(u.id) {
		if seg.Base >= u.rg.Compaction.End {
			break
		}
		if segmentAt(local, seg.Base).Root != seg.Root {
			out = append(out, seg)
		}
	}
	return out
}

// discardUnneeded removes the prepared segments that the log will never switch to. A replica that has confirmed a round
// keeps its outputs for as long as the metadata can accept that round, also across a restart (I1).
func (u *update) discardUnneeded(outdated []*fsm.Segment, asked *fsm.CompactSegments) error {
	prepared, err := u.log.Compactor().Prepared()
	if err != nil {
		return err
	}
	// After a restart, any prepared segment may be one that the previous process confirmed for the open round.
	keepAll := asked == nil && u.inherited == openRound(u.rg)
	needed := map[[32]byte]bool{}
	for _, seg := range outdated {
		needed[seg.Root] = true
	}
	if asked != nil && idOf(asked) == openRound(u.rg) {
		for _, step := range asked.Round.Steps {
			needed[step.Root] = true
		}
	}
	u.stored = map[[32]byte]bool{}
	for _, seg := range prepared {
		if keepAll || needed[seg.Root] {
			u.stored[seg.Root] = true
		} else if err := u.log.Compactor().Discard(seg.Root); err != nil {
			return err
		}
	}
	return nil
}

// switchTo makes the segments part of the log. It begins with the oldest, so that a tombstone never disappears before
// the values that it deletes (I2).
func (u *update) switchTo(outdated []*fsm.Segment) error {
	if last := u.rg.Compaction.Last; len(outdated) > 0 && slices.ContainsFunc(last.Steps,
		func(step fsm.CompactionStep) bool { return step.Root == outdated[0].Root }) {
		u.compute(u.rg.Compaction.Rounds, last)
	}
	complete := true
	for _, seg := range outdated {
		have := segmentAt(u.log.Segments(), seg.Base)
		switch {
		case u.log.End() < seg.Base:
			return errBehind // the log ends below the log start, and the leader will reset it
		case have.Hole != "" && have.End >= seg.End && !u.stored[seg.Root]:
			complete = false // a repair job fills it
			continue
		case have.Generation > seg.Generation:
			return fmt.Errorf("segment %d has generation %d, but the catalogue has generation %d: metadata was lost",
				have.Base, have.Generation, seg.Generation)
		}
		want := segsource.Segment{Range: u.id, Base: seg.Base, End: seg.End, Bytes: seg.Bytes, Root: seg.Root}
		if err := u.copyIfMissing(want); err != nil {
			return err
		}
		replaced := bytesWithin(u.log, seg)
		if err := u.c.cfg.Replicas.Switch(u.log, seg); err != nil {
			return fmt.Errorf("switch to segment %d of generation %d: %w", seg.Base, seg.Generation, err)
		}
		u.c.savedBytes.Add(uint64(max(replaced-seg.Bytes, 0)))
	}
	if complete {
		u.mu.Lock()
		u.matched = positionOf(u.log, u.rg)
		u.mu.Unlock()
	}
	return nil
}

// bytesWithin returns the size of the log's segments within the bounds of seg.
func bytesWithin(log *storage.Log, seg *fsm.Segment) (size int64) {
	for _, s := range log.Segments() {
		if s.Base >= seg.Base && s.End <= seg.End {
			size += s.Bytes
		}
	}
	return size
}

// prepare stores all outputs of the open round.
func (u *update) prepare(cmd *fsm.CompactSegments) error {
	if !sealedBelow(u.log, cmd.Round.To) {
		u.mu.Lock()
		defer u.mu.Unlock()
		// The leader keeps waiting while the answer is errBehind, so that answer has a time limit (I13).
		if time.Since(u.askedAt) < u.c.cfg.Patience {
			return errBehind
		}
		return fmt.Errorf("%w: the records below offset %d are not sealed on this node", vtop.ErrNotReady, cmd.Round.To)
	}
	u.compute(cmd.Number, cmd.Round)
	for _, step := range cmd.Round.Steps {
		want := segsource.Segment{Range: u.id, Base: step.Base, End: step.End, Bytes: step.Bytes, Root: step.Root}
		if err := u.copyIfMissing(want); err != nil {
			return err
		}
	}
	u.prepared = idOf(cmd)
	return nil
}

// sealedBelow reports whether the log has all records below end in sealed segments.
func sealedBelow(log *storage.Log, end vtop.Offset) bool {
	return end <= log.Start() || segmentAt(log.Segments(), end-1).State == storage.SegmentSealed
}
