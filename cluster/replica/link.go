package replica

import (
	"fmt"
	"sync/atomic"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// link is the follower's end of one flow: one replica of this node that follows one epoch over one session.
type link struct {
	session *session
	handle  uint32
	r       vtop.Range
	replica vtop.ReplicaID
	epoch   vtop.Epoch
	index   uint64 // to be applied before the request is judged

	// log is set before active becomes true.
	log    *storage.Log
	active atomic.Bool

	// Guarded by session.mu.
	acking bool
	over   bool
	reset  *peerpb.Reset
}

// park leaves a request for the slow worker, which judges it when the applied state is far enough. A newer one takes
// the place of an older one: the leader has asked again. One of a lower epoch than the one that waits is refused at
// once: a deposed leader that has not heard of it, since its disk hangs, asks over and over, and would push out the
// request of the present one, which asks once and waits for the answer. Whichever is pushed out is told so.
func (s *slot) park(f *link) {
	s.mu.Lock()
	out := s.parked
	if out != nil && out != f && out.epoch > f.epoch && !out.gone() {
		out = f
	} else {
		s.parked = f
	}
	if out == s.parked {
		out = nil
	}
	s.mu.Unlock()
	if out != nil {
		out.session.refuse(out, fmt.Errorf("%w: another request to follow range %s waits to be judged", vtop.ErrNotReady,
			s.r))
	}
}

func (s *slot) takeParked() *link {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.parked
	s.parked = nil
	return f
}

func (f *link) takeReset() *peerpb.Reset {
	f.session.mu.Lock()
	defer f.session.mu.Unlock()
	m := f.reset
	f.reset = nil
	return m
}

func (f *link) gone() bool {
	f.session.mu.Lock()
	defer f.session.mu.Unlock()
	return f.over || f.session.closed
}

// append takes one frame of batches into the log. It runs on the session's reading goroutine and touches memory only.
func (f *link) append(a transport.Append, batches []byte) error {
	end, err := f.log.AppendFollow(f.epoch, vtop.FenceFollow, a.SegmentBase, batches)
	if err != nil {
		return err
	}
	if s := f.session.receiver.slots.get(f.r, false); s != nil {
		s.tell(f.epoch, min(a.HighWatermark, end))
	}
	return nil
}
