package handover

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// A node applies a grant only after it has stored it, which takes seconds on a slow disk. Its clients would wait for
// that before they learn where to go. So the Raft leader announces the committed grants to such a node. An announcement
// only ends leases and directs clients. It never lets a node lead or follow, so no invariant depends on it.

// announceLimit limits the call.
const announceLimit = 500 * time.Millisecond

// Grants are the leases that the Raft entry at Index has granted. The lease of a slot has no range.
type Grants struct {
	Index  uint64
	Ranges []vtop.Lease
	Slots  map[fsm.Slot]vtop.Lease
}

// Announce sends committed grants to a node.
func (s *Service) Announce(ctx context.Context, node vtop.NodeName, g Grants) {
	req := &peerpb.AnnounceGrantsRequest{Index: g.Index}
	add := func(r *peerpb.Range, slot fsm.Slot, l vtop.Lease) {
		req.Grants = append(req.Grants, &peerpb.AnnouncedGrant{Range: r, Slot: uint32(slot), Holder: string(l.Holder),
			Incarnation: uint64(l.Incarnation), Epoch: int32(l.Epoch)})
	}
	for _, l := range g.Ranges {
		add(transport.RangeTo(l.Range), 0, l)
	}
	for slot, l := range g.Slots {
		add(nil, slot, l)
	}
	ctx, cancel := context.WithTimeout(ctx, announceLimit)
	defer cancel()
	if _, err := transport.AnnounceGrants.Call(ctx, s.Network, node, req); err != nil {
		s.Log.Debug("failed to announce grants", "node", node, "error", err)
	}
}

// HandleGrants answers AnnounceGrants. It ends the leaderships that the grants replace.
func (s *Service) HandleGrants(_ context.Context, from transport.Caller,
	req *peerpb.AnnounceGrantsRequest) (*peerpb.AnnounceGrantsResponse, error) {
	g := Grants{Index: req.GetIndex(), Slots: map[fsm.Slot]vtop.Lease{}}
	for _, m := range req.GetGrants() {
		l := vtop.Lease{Holder: vtop.NodeName(m.GetHolder()), Incarnation: vtop.Incarnation(m.GetIncarnation()),
			Epoch: vtop.Epoch(m.GetEpoch())}
		var err error
		switch {
		case l.Holder == s.Self: // clients wait here until this node has applied it
		case m.GetRange() == nil:
			g.Slots[fsm.Slot(m.GetSlot()%fsm.GroupSlots)] = l
		default:
			if l.Range, err = transport.RangeFrom(m.GetRange()); err != nil {
				return nil, err
			}
			g.Ranges = append(g.Ranges, l)
		}
	}
	s.Announced.add(s.State(), g) // first, so that the refused clients get the successor's address
	for _, l := range g.Ranges {
		s.Depose(l, from.Name)
	}
	return &peerpb.AnnounceGrantsResponse{}, nil
}

// Announced has the announced grants that this node has not applied yet, at most one for each range and slot (I13). The
// zero value is ready to use, also concurrently.
type Announced struct {
	// index is the highest of all announcements. A state that has reached it needs none of them.
	index atomic.Uint64

	mu     sync.Mutex
	ranges map[vtop.Range]vtop.Lease
	slots  map[fsm.Slot]vtop.Lease
}

func (a *Announced) add(applied *fsm.State, g Grants) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if applied.Index() >= a.index.Load() {
		a.ranges, a.slots = map[vtop.Range]vtop.Lease{}, map[fsm.Slot]vtop.Lease{}
	}
	for _, l := range g.Ranges {
		if _, known := applied.Range(l.Range); known && l.Epoch > a.ranges[l.Range].Epoch {
			a.ranges[l.Range] = l
		}
	}
	for slot, l := range g.Slots {
		if l.Epoch > a.slots[slot].Epoch {
			a.slots[slot] = l
		}
	}
	a.index.Store(max(a.index.Load(), g.Index))
}

// Range returns the announced lease of a range, if it is later than the one in the state.
func (a *Announced) Range(st *fsm.State, r vtop.Range) (vtop.Lease, bool) {
	if st.Index() >= a.index.Load() {
		return vtop.Lease{}, false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	l, announced := a.ranges[r]
	rg, known := st.Range(r)
	return l, announced && known && l.Epoch > rg.LastEpoch
}

// Slot returns the announced lease of a coordinator slot, if it is later than the one in the state.
func (a *Announced) Slot(st *fsm.State, slot fsm.Slot) (vtop.Lease, bool) {
	if st.Index() >= a.index.Load() {
		return vtop.Lease{}, false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	l, announced := a.slots[slot]
	return l, announced && l.Epoch > st.Coordinator(slot).Epoch
}

// arrivalTime is how long the consumers of a range need to follow its lease.
const arrivalTime = time.Second

// Arrivals records when this node has taken over leases. The zero value is ready to use, also concurrently.
type Arrivals struct {
	mu   sync.Mutex
	last time.Time
	next chan struct{}
}

// Note records that this node is taking over a range that had a leader before.
func (a *Arrivals) Note() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.last = time.Now(); a.next != nil {
		close(a.next)
		a.next = nil
	}
}

// Recent reports whether consumers may be on their way to this node. Otherwise the next arrival closes next.
func (a *Arrivals) Recent() (recent bool, next <-chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if time.Since(a.last) < arrivalTime {
		return true, nil
	}
	if a.next == nil {
		a.next = make(chan struct{})
	}
	return false, a.next
}
