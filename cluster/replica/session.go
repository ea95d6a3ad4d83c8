package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/wait"
)

// maxLinks bounds the ranges of one session (I13); more are refused.
const maxLinks = 200_000

// session is the follower's end of one connection from a leading node. One goroutine reads and appends, and another
// sends the responses. Slow steps run in the engine's worker pool.
type session struct {
	receiver *Receiver
	from     transport.Caller
	stream   *transport.Stream
	wake     wait.Signal

	// Only the reading goroutine uses links.
	links map[uint32]*link

	mu      sync.Mutex
	closed  bool
	acks    []*link
	answers []proto.Message
	rewinds []transport.Rewind
}

// end detaches all replicas that followed over this session.
func (s *session) end(err error) {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	for _, f := range s.links {
		s.forget(f, fmt.Errorf("connection to the leader ended: %w", err))
	}
	if s.receiver.ctx.Err() == nil && len(s.links) > 0 {
		s.receiver.log.Info("replication session ended", "from", s.from.Name, "ranges", len(s.links), "reason", err)
	}
}

// forget ends one link without notifying the leader.
func (s *session) forget(f *link, cause error) {
	f.active.Store(false)
	s.mu.Lock()
	f.over = true
	s.mu.Unlock()
	if sl := s.receiver.slots.get(f.r, false); sl != nil {
		sl.unlink(f, cause.Error())
	}
}

func (s *session) read() error {
	for {
		frame, err := s.stream.Recv()
		if err != nil {
			return err
		}
		err = s.handle(frame)
		frame.Release()
		if err != nil {
			return err
		}
	}
}

func (s *session) handle(frame transport.Frame) error {
	switch frame.Type {
	case transport.FrameAppend:
		a, batches, err := transport.DecodeAppend(frame.Body)
		if err != nil {
			return err
		}
		s.append(a, batches)
		return nil
	case transport.FrameMarks:
		marks, err := transport.DecodeMarks(nil, frame.Body)
		if err != nil {
			return err
		}
		for _, m := range marks {
			if f := s.links[m.Handle]; f != nil && f.epoch == m.Epoch && f.active.Load() {
				f.committed(min(m.HighWatermark, f.log.End()))
			}
		}
		return nil
	}
	m, err := transport.DecodeControl(frame.Type, frame.Body)
	if err != nil {
		return err
	}
	switch m := m.(type) {
	case *peerpb.Follow:
		return s.follow(m)
	case *peerpb.Reset:
		s.reset(m)
	case *peerpb.Unfollow:
		if f := s.links[m.Handle]; f != nil && f.epoch == vtop.Epoch(m.Epoch) {
			delete(s.links, m.Handle)
			s.forget(f, fmt.Errorf("the leader stopped replicating to this replica: %s", m.Reason))
		}
	default:
		return fmt.Errorf("%w: unexpected %s frame from a leader", transport.ErrInvalid, frame.Type)
	}
	return nil
}

// follow queues a Follow request for the range's slow step, because it may have to wait for the metadata.
func (s *session) follow(m *peerpb.Follow) error {
	r, err := transport.RangeFrom(m.Range)
	if err != nil {
		return err
	}
	if old := s.links[m.Handle]; old != nil {
		s.forget(old, errors.New("the leader sent a new request to follow"))
	}
	f := &link{session: s, handle: m.Handle, r: r, replica: vtop.ReplicaID(m.ReplicaId), epoch: vtop.Epoch(m.Epoch),
		index: m.GrantIndex}
	if len(s.links) >= maxLinks {
		s.refuse(f, fmt.Errorf("%w: %d ranges on one connection", vtop.ErrOverloaded, maxLinks))
		return nil
	}
	s.links[m.Handle] = f
	if !s.receiver.caughtUp() {
		s.refuse(f, s.receiver.errBehind())
		return nil
	}
	s.receiver.slots.get(r, true).park(f)
	s.receiver.slow.add(r)
	return nil
}

// reset queues a Reset request for the range's slow step, which checks the link again before it resets the log.
func (s *session) reset(m *peerpb.Reset) {
	f := s.links[m.Handle]
	if f == nil || f.epoch != vtop.Epoch(m.Epoch) {
		return
	}
	f.active.Store(false)
	s.mu.Lock()
	f.reset = m
	s.mu.Unlock()
	s.receiver.slots.get(f.r, true).park(f)
	s.receiver.slow.add(f.r)
}

// append handles one frame of batches. It ignores frames for an inactive link, which has been answered already.
func (s *session) append(a transport.Append, batches []byte) {
	f := s.links[a.Handle]
	if f == nil || f.epoch != a.Epoch || !f.active.Load() {
		return
	}
	err := f.append(a, batches)
	if err == nil {
		return
	}
	var gap *storage.GapError
	if errors.As(err, &gap) {
		s.mu.Lock()
		s.rewinds = append(s.rewinds, transport.Rewind{Handle: f.handle, Epoch: f.epoch, End: gap.End})
		s.mu.Unlock()
		s.wake.Send()
		return
	}
	if errors.Is(err, vtop.ErrCorruptBatch) {
		s.receiver.log.Error("the leader sent a corrupt batch", "range", s.receiver.name(f.r), "from", s.from.Name,
			"error", err)
	}
	s.receiver.unfollow(f, err)
}

// refuse ends the link and sends the reason to the leader.
func (s *session) refuse(f *link, cause error) {
	f.active.Store(false)
	s.mu.Lock()
	if f.over {
		s.mu.Unlock()
		return
	}
	f.over = true
	s.mu.Unlock()
	lease, _ := s.receiver.machine.Leases().Get(f.r)
	s.control(transport.RefuseFollow(s.receiver.self, f.handle, f.epoch, lease.Epoch, cause))
}

// control queues a control frame.
func (s *session) control(m proto.Message) {
	s.mu.Lock()
	if !s.closed {
		s.answers = append(s.answers, m)
	}
	s.mu.Unlock()
	s.wake.Send()
}

// acknowledge queues an acknowledgement of the replica's durable end. One frame carries many acknowledgements.
func (s *session) acknowledge(f *link) {
	s.mu.Lock()
	queued := !f.acking && !s.closed
	if queued {
		f.acking = true
		s.acks = append(s.acks, f)
	}
	s.mu.Unlock()
	if queued {
		s.wake.Send()
	}
}

// write sends the queued frames until ctx ends, with one flush per round.
func (s *session) write(ctx context.Context) error {
	var due []*link
	var acks []transport.Ack
	for s.wake.Wait(ctx) {
		s.mu.Lock()
		answers, rewinds := s.answers, s.rewinds
		s.answers, s.rewinds = nil, nil
		due, s.acks = s.acks, due[:0]
		for _, f := range due {
			f.acking = false
		}
		s.mu.Unlock()
		acks = acks[:0]
		for _, f := range due {
			if a, ok := s.ackOf(f); ok {
				acks = append(acks, a)
			}
		}
		clear(due)
		if err := s.send(answers, rewinds, acks); err != nil {
			return err
		}
	}
	return nil
}

// ackOf returns the acknowledgement for a link, if the link's epoch is still the applied one.
func (s *session) ackOf(f *link) (transport.Ack, bool) {
	lease, started := s.receiver.machine.Leases().Get(f.r)
	if !f.active.Load() || lease.Epoch != f.epoch || !started {
		return transport.Ack{}, false
	}
	durable := f.log.Durable()
	return transport.Ack{Handle: f.handle, Epoch: f.epoch, Durable: durable, End: max(durable, f.log.End())},
		f.active.Load()
}

func (s *session) send(answers []proto.Message, rewinds []transport.Rewind, acks []transport.Ack) error {
	for _, m := range answers {
		if err := s.stream.SendControl(m); err != nil {
			return err
		}
	}
	for _, r := range rewinds {
		if err := s.stream.SendRewind(r); err != nil {
			return err
		}
	}
	if len(acks) > 0 {
		if err := s.stream.SendAcks(acks); err != nil {
			return err
		}
	}
	if len(answers)+len(rewinds)+len(acks) == 0 {
		return nil
	}
	return s.stream.Flush()
}
