package replica

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/protocol"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/wait"
)

// Receiver is the follower's side of replication. It runs one session for each stream that a leader opens, and decides
// whether a replica may follow that leader.
type Receiver struct {
	*env

	resets atomic.Uint64 // logs that were reset because they ended below the log start
}

// ServeStream serves one replication stream and returns when it has ended. Register it with transport.Mux.HandleStream
// for transport.Replication.
func (rc *Receiver) ServeStream(ctx context.Context, stream *transport.Stream) {
	ended := make(chan struct{})
	ok := rc.goroutine(func() {
		defer close(ended)
		rc.serve(ctx, stream)
	})
	if !ok {
		_ = stream.End(vtop.ErrClosed)
		stream.Close()
		return
	}
	<-ended
}

func (rc *Receiver) serve(ctx context.Context, stream *transport.Stream) {
	s := &session{receiver: rc, from: stream.Peer(), stream: stream, wake: wait.NewSignal(),
		links: make(map[uint32]*link)}
	stop := context.AfterFunc(rc.ctx, func() { stream.Close() })
	defer stop()
	wctx, cancel := context.WithCancel(ctx)
	written := make(chan struct{})
	go func() {
		defer close(written)
		if err := s.write(wctx); err != nil {
			stream.Close() // this stops the reader
		}
	}()
	err := s.read()
	cancel()
	s.end(err)
	stream.Close()
	<-written
}

// answerFollow accepts or refuses a parked Follow request. If the log is not usable, err is the reason. The caller
// holds s.slow.
func (rc *Receiver) answerFollow(ctx context.Context, s *slot, st *fsm.State, rg *fsm.Range, mine fsm.Replica,
	log *storage.Log, err error) {
	f := s.takeParked()
	if f == nil || f.gone() {
		return
	}
	known := rg.Started && rg.Lease.Epoch == f.epoch && mine.ID == f.replica
	if st.Index() < f.index && rg.Lease.Epoch <= f.epoch && !known {
		s.park(f) // the range is queued again when the metadata changes
		if rc.machine.Applied() >= f.index {
			rc.slow.add(s.r)
		}
		return
	}
	if err == nil {
		err = rc.follow(ctx, s, st, rg, mine, log, f)
	}
	if err != nil {
		f.session.refuse(f, err)
		return
	}
	end, durable, runs := log.Position()
	f.session.control(&peerpb.FollowOK{
		Handle: f.handle, Epoch: int32(f.epoch), End: int64(end), Durable: int64(durable),
		LogStart: int64(log.Start()), Runs: transport.RunsTo(runs),
	})
}

// follow reconciles the log in the link's epoch and makes the link the replica's only source of batches. Older epochs
// and links can no longer append.
func (rc *Receiver) follow(ctx context.Context, s *slot, st *fsm.State, rg *fsm.Range, mine fsm.Replica,
	log *storage.Log, f *link) error {
	// A leader that does not know that it was deposed keeps asking. It must not replace the current leader's link.
	if rg.Lease.Epoch > f.epoch {
		return &vtop.FencedError{Range: s.r, Claimed: f.epoch, Applied: rg.Lease, Reason: "lease moved"}
	}
	if !rg.Lease.HeldBy(f.session.from.Name, f.session.from.Incarnation) && rg.Lease.Epoch == f.epoch {
		return &vtop.FencedError{Range: s.r, Claimed: f.epoch, Applied: rg.Lease, Reason: "another process holds the lease"}
	}
	if ld := s.leading.Load(); ld != nil && ld.epoch < rg.Lease.Epoch { // the engine's loop has not got to the range yet
		ld.resign(&vtop.FencedError{Range: s.r, Claimed: ld.epoch, Applied: rg.Lease, Reason: "lease moved"})
	}
	if old := s.following.Load(); old != nil && s.unlink(old, "a leader is connecting") && old != f {
		old.active.Store(false)
	}
	if rg.Started && rg.Lease.Epoch == f.epoch {
		if err := s.reconcile(ctx, st, rg, log); err != nil {
			return err
		}
	}
	if err := protocol.Follow(f.epoch, f.replica, rc.viewOf(st, rg), s.local(mine)); err != nil {
		return err
	}
	if reset := f.takeReset(); reset != nil && log.End() < vtop.Offset(reset.Start) {
		if err := rc.reset(ctx, s, rg, log, reset); err != nil {
			return err
		}
	}
	f.log = log
	f.active.Store(true)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.promotion = nil
	s.becomeLocked(RoleFollowing, "")
	s.following.Store(f)
	return nil
}

// reset empties the log and restarts it where the leader's log begins. It does so only if the current leader asks for
// it and the applied metadata confirms that the log ends below the log start (B8). The log start and the producer state
// are set in the same step. The promise and the replica id are kept.
func (rc *Receiver) reset(ctx context.Context, s *slot, rg *fsm.Range, log *storage.Log, m *peerpb.Reset) error {
	if vtop.Offset(m.Start) > rg.LogStart || log.End() >= rg.LogStart {
		return fmt.Errorf("%w: reset to %d, but the applied log start is %d and this log ends at %d",
			vtop.ErrNotReady, m.Start, rg.LogStart, log.End())
	}
	was := log.End()
	if err := log.ResetTo(ctx, rg.Lease.Epoch, vtop.Offset(m.SegmentBase), m.Producers); err != nil {
		return fmt.Errorf("reset to %d: %w", m.SegmentBase, err)
	}
	rc.resets.Add(1)
	rc.log.Warn("reset a log that ended below the log start", "range", rc.name(s.r), "ended_at", was,
		"log_start", rg.LogStart, "begins_at", m.SegmentBase, "epoch", rg.Lease.Epoch)
	return nil
}

// unfollow ends a link and sends the reason to the leader, which may ask again.
func (rc *Receiver) unfollow(f *link, cause error) {
	var diverged *storage.DivergedError
	var boundary *storage.BoundaryError
	if s := rc.slots.get(f.r, false); s != nil {
		if errors.As(cause, &diverged) || errors.As(cause, &boundary) {
			s.requireReconcile()
		}
		s.unlink(f, cause.Error())
	}
	f.session.refuse(f, cause)
}

// Serve makes the engine answer other nodes on the peer port.
func (e *Engine) Serve(mux *transport.Mux) {
	transport.Fence.Handle(mux, e.Fence)
	transport.LogEnds.Handle(mux, e.LogEnds)
	transport.Watermarks.Handle(mux, e.Watermarks)
	transport.ReadLog.Handle(mux, e.ReadLog)
	transport.PrepareCompaction.Handle(mux, e.PrepareCompaction)
	transport.SealTail.Handle(mux, e.Source.SealTail)
	transport.ListSealed.Handle(mux, e.Source.ListSealed)
	transport.ReportDamage.Handle(mux, e.Source.ReportDamage)
	mux.HandleSegments(e.Source)
	mux.HandleStream(transport.Replication, e.Receiver.ServeStream)
}
