package backup

import (
	"context"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/wait"
)

// maxStateBytes limits producerStates (I13). A state that does not fit is read from the store.
const maxStateBytes = 64 << 20

// producerStates has the producer states with which the next slices of this node's ranges begin, so that a point need
// not download them. The zero value has none. It is safe for concurrent use.
type producerStates struct {
	mu sync.Mutex
	// byRange has the states after a range's last slice outside of packs, where a merge begins, and after its last packed
	// one.
	byRange map[vtop.Range][2]sliceEnd
	bytes   int
}

// sliceEnd is the producer state at the end of the slice with a root. The root covers it, so it is never out of date.
type sliceEnd struct {
	root  [32]byte
	state []byte
}

func (s *producerStates) after(id vtop.Range, slice archive.Object) (state []byte, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, end := range s.byRange[id] {
		if end.root == slice.Root {
			return end.state, true
		}
	}
	return nil, false
}

// put retains state.
func (s *producerStates) put(id vtop.Range, slice archive.Object, state []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ends := s.byRange[id]
	end := &ends[0]
	if slice.IsPacked() {
		end = &ends[1]
	}
	s.bytes, *end = s.bytes-cap(end.state), sliceEnd{}
	if s.bytes+cap(state) <= maxStateBytes {
		s.bytes, *end = s.bytes+cap(state), sliceEnd{slice.Root, state}
	}
	if s.byRange == nil {
		s.byRange = map[vtop.Range][2]sliceEnd{}
	}
	s.byRange[id] = ends
}

func (s *producerStates) retain(stays func(vtop.Range) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, ends := range s.byRange {
		if !stays(id) {
			s.bytes -= cap(ends[0].state) + cap(ends[1].state)
			delete(s.byRange, id)
		}
	}
}

// forgetStates frees the states of the ranges that this node no longer leads.
func (u *uploader) forgetStates(ctx context.Context) {
	for wait.Sleep(ctx, wait.UntilTick(time.Minute)) == nil {
		st := u.Machine.State()
		u.states.retain(func(id vtop.Range) bool {
			rg, exists := st.Range(id)
			return exists && rg.Lease.Holder == u.Self
		})
	}
}
