package replica

import (
	"fmt"
	"sync/atomic"
	"time"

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
	index   uint64 // Raft index to apply before deciding on the request

	// log is set before active becomes true.
	log    *storage.Log
	active atomic.Bool

	hasReaders atomic.Bool               // a consumer has fetched from the replica during this link
	readFailed atomic.Pointer[time.Time] // when a consumer's read last failed

	// Guarded by session.mu.
	acking bool
	over   bool
	reset  *peerpb.Reset
}

// park stores a Follow request until this node has applied the Raft index that the request names. The slow step then
// accepts or refuses it.
//
// A new request replaces the stored one, unless its epoch is lower. Otherwise a deposed leader that keeps retrying
// could displace the request of the current leader, which sends it only once. Of the two requests, the one that is
// not stored is refused immediately.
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
		out.session.refuse(out, fmt.Errorf("%w: another request to follow range %s is pending", vtop.ErrNotReady,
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

// append appends one frame of batches to the log. It runs on the session's reading goroutine and does no disk I/O.
func (f *link) append(a transport.Append, batches []byte) error {
	end, err := f.log.AppendFollow(f.epoch, vtop.FenceFollow, a.SegmentBase, batches)
	if err != nil {
		return err
	}
	f.committed(min(a.HighWatermark, end))
	return nil
}

// committed records the leader's high watermark, which the caller has capped at the log end, and wakes waiting fetches.
func (f *link) committed(hw vtop.Offset) {
	if s := f.session.receiver.slots.get(f.r, false); s != nil {
		s.noteCommitted(f.epoch, hw)
		s.touch()
	}
	if f.hasReaders.Load() {
		f.session.receiver.watches.moved(f.r)
	}
}
