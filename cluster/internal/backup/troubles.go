package backup

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// TroubleKind says what has failed for a tiered range.
type TroubleKind uint8

const (
	// Lost: the Raft leader has found that the store lacks an object.
	Lost TroubleKind = iota
	// Reading: a download for a client has failed.
	Reading
	// Moving: segments that are due cannot leave the disks.
	Moving
)

// troubleTime is how long a failure is reported that does not happen again.
const troubleTime = 2 * time.Minute

// Trouble is the last failure of one kind for a range.
type Trouble struct {
	Range vtop.Range
	Kind  TroubleKind
	// End is the end of the segment, except for Moving.
	End vtop.Offset
	Err error
	at  time.Time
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
func (t *troubles) note(n Trouble) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if id := (troubleID{n.Range, n.Kind}); n.Err != nil {
		n.at = time.Now()
		t.last[id] = n
	} else if t.last[id].End == n.End {
		delete(t.last, id)
	}
}

func (t *troubles) forget(drop func(Trouble) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.last, func(_ troubleID, n Trouble) bool { return drop(n) })
}

// Troubles returns what fails on this node for tiered ranges, by kind and range.
func (s *Service) Troubles() []Trouble {
	st, leads := s.Machine.State(), s.Leads()
	s.troubles.forget(func(n Trouble) bool {
		rg, exists := st.Range(n.Range)
		over := n.Kind == Lost && !leads || n.Kind != Lost && time.Since(n.at) > troubleTime
		return over || !exists || n.Kind != Moving && n.End <= rg.Start()
	})
	s.troubles.mu.Lock()
	defer s.troubles.mu.Unlock()
	return slices.SortedFunc(maps.Values(s.troubles.last), func(a, b Trouble) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), a.Range.Compare(b.Range))
	})
}

// ReportTiered implements tier.Store.
func (s *Service) ReportTiered(seg *fsm.TieredSegment, err error) {
	s.troubles.note(Trouble{Range: seg.Range, Kind: Reading, End: seg.End, Err: err})
}
