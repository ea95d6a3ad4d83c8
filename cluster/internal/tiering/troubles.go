package tiering

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/service/archive"
)

// TroubleKind says what has failed for a range.
type TroubleKind uint8

const (
	// Lost means that the store does not list the object of a tiered segment.
	Lost TroubleKind = iota
	// Reading is a download for a client.
	Reading
	// Moving means that segments that are due cannot leave the disks.
	Moving
	// Copying means that a borrowed object cannot be copied.
	Copying
)

// troubleTime is how long a failure is reported that does not happen again. It exceeds the wait for a store that hangs.
const troubleTime = 2 * time.Minute

// Trouble is the last failure of one kind for a range.
type Trouble struct {
	Range vtop.Range
	Kind  TroubleKind
	// End is the end of the segment, for Lost and Reading.
	End vtop.Offset
	Err error
	// At is the time of the failure, except for Lost.
	At time.Time
}

// troubles has at most one entry for each range and kind (I13).
type troubles struct {
	mu   sync.Mutex
	last map[troubleID]Trouble
}

type troubleID struct {
	r    vtop.Range
	kind TroubleKind
}

// note records a failure. Without an error, it ends the one of the same segment.
func (s *Service) note(n Trouble) {
	t, id := &s.troubles, troubleID{n.Range, n.Kind}
	t.mu.Lock()
	defer t.mu.Unlock()
	old := t.last[id]
	if n.Err == nil {
		if old.End == n.End {
			delete(t.last, id)
		}
		return
	}
	if n.At = time.Now(); n.At.Sub(old.At) > troubleTime {
		s.log.Warn("tiering fails", "range", s.Machine.State().RangeName(n.Range), "error", n.Err)
	}
	if t.last == nil {
		t.last = map[troubleID]Trouble{}
	}
	t.last[id] = n
}

// Troubles returns what fails on this node, by kind and range.
func (s *Service) Troubles() []Trouble {
	st := s.Machine.State()
	over := func(n Trouble) bool {
		rg, exists := st.Range(n.Range)
		switch {
		case !exists || n.Kind != Lost && time.Since(n.At) > troubleTime:
			return true
		case n.Kind == Reading && !archive.Lost(n.Err) && st.Backups().Last.At > n.At.UnixMilli():
			return true // the store is back
		case n.Kind == Lost || n.Kind == Reading:
			return n.End <= rg.Start()
		}
		return rg.Lease.Holder != s.Self || n.Kind == Copying && rg.Tier.Borrowed == 0
	}
	s.troubles.mu.Lock()
	maps.DeleteFunc(s.troubles.last, func(_ troubleID, n Trouble) bool { return over(n) })
	all := slices.Collect(maps.Values(s.troubles.last))
	s.troubles.mu.Unlock()
	for id, lost := range s.backups.Lost() {
		all = append(all, Trouble{Range: id, Kind: Lost, End: lost.End, Err: lost.Err})
	}
	all = slices.DeleteFunc(all, over)
	slices.SortFunc(all, func(a, b Trouble) int { return cmp.Or(cmp.Compare(a.Kind, b.Kind), a.Range.Compare(b.Range)) })
	return all
}
