// Package handover prepares a planned move of leases, so that no batch is in flight when they move.
//
// Such a batch would get REQUEST_TIMED_OUT, which cannot name the next leader, and a producer without idempotence would
// store it twice. So before the Raft leader takes a lease from a running holder, it asks that node to pause the range:
// to admit nothing new, and to commit what it has admitted.
//
// A pause only delays writes. No invariant depends on it, and the lease moves even if the pause fails.
package handover

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/wait"
)

// Leadership is one epoch of a range that this node leads.
type Leadership interface {
	Gate() *Gate
	// Finished reports whether the entire log is committed and every batch has its answer, or the epoch has ended.
	Finished() bool
}

// Service is both sides of the calls PauseWrites and AnnounceGrants. All fields but Announced are required.
type Service struct {
	Self    vtop.NodeName
	State   func() *fsm.State
	Network transport.Peers
	// Leading returns false unless this node leads the range in that epoch.
	Leading func(vtop.Range, vtop.Epoch) (Leadership, bool)
	// Depose ends this node's leadership of a range, if the lease is a later one. by is the node that has reported it.
	Depose    func(lease vtop.Lease, by vtop.NodeName)
	Announced Announced
	// Arrivals is the successor's side of the moves.
	Arrivals *Arrivals
	Log      hclog.Logger
}

// Pause pauses ranges on their holders. It returns when their leases can move, and after FinishLimit at the latest.
// Below the feature level of the call, it pauses only the ranges of this node.
func (s *Service) Pause(ctx context.Context, ranges []*fsm.Range) {
	items := map[vtop.NodeName][]*peerpb.PauseWritesItem{}
	for _, r := range ranges {
		items[r.Lease.Holder] = append(items[r.Lease.Holder],
			&peerpb.PauseWritesItem{Range: transport.RangeTo(r.ID), Epoch: int32(r.Lease.Epoch)})
	}
	ctx, cancel := context.WithTimeout(ctx, FinishLimit)
	defer cancel()
	var calls sync.WaitGroup
	for holder, items := range items {
		calls.Go(func() {
			if err := s.ask(ctx, holder, &peerpb.PauseWritesRequest{Items: items}); err != nil {
				s.Log.Warn("moving leases whose writes may be unfinished; their producers will retry", "node", holder,
					"leases", len(items), "error", err)
			}
		})
	}
	calls.Wait()
}

func (s *Service) ask(ctx context.Context, holder vtop.NodeName, req *peerpb.PauseWritesRequest) (err error) {
	if holder == s.Self {
		_, err = s.Handle(ctx, transport.Caller{}, req)
	} else if feature.Enabled(feature.PausedMoves, s.State().Cluster().Level) {
		_, err = transport.PauseWrites.Call(ctx, s.Network, holder, req)
	}
	return err
}

// maxOwnPauses is the number of leases that move in one command. Further ranges would pause long before their turn.
const maxOwnPauses = 1000

// BeforeLeaving pauses the ranges that a stopping node is about to lose, if the Raft leader cannot ask for that.
func (s *Service) BeforeLeaving(ctx context.Context, movable func(limit int) []*fsm.Range) {
	if !feature.Enabled(feature.PausedMoves, s.State().Cluster().Level) {
		s.Pause(ctx, movable(maxOwnPauses))
	}
}

// Handle answers PauseWrites. It ignores the epochs that this node does not lead.
func (s *Service) Handle(ctx context.Context, _ transport.Caller,
	req *peerpb.PauseWritesRequest) (*peerpb.PauseWritesResponse, error) {
	var open []Leadership
	for _, item := range req.GetItems() {
		r, err := transport.RangeFrom(item.GetRange())
		if err != nil {
			return nil, err
		}
		if l, ok := s.Leading(r, vtop.Epoch(item.GetEpoch())); ok {
			l.Gate().Pause()
			open = append(open, l)
		}
	}
	for {
		if open = slices.DeleteFunc(open, ready); len(open) == 0 {
			return &peerpb.PauseWritesResponse{}, nil
		}
		if wait.Sleep(ctx, time.Millisecond) != nil {
			return nil, fmt.Errorf("%w: %s records that are not on a majority yet", vtop.ErrTimeout,
				phrase.CountedAs(len(open), "range has", "ranges have"))
		}
	}
}

// ready reports whether a move has nothing more to wait for. The first Idle shows that no batch is still on its way
// into the log, and the second that no answer is still on its way out.
func ready(l Leadership) bool {
	gate := l.Gate()
	return !gate.Paused() || gate.Idle() && l.Finished() && gate.Idle()
}

// The limits of a pause (I13).
const (
	// FinishLimit is how long a move waits for the admitted batches.
	FinishLimit = time.Second
	// PauseLimit ends a pause after which the lease has not moved.
	PauseLimit = 2 * time.Second
	// pauseEvery is the shortest time between the starts of two pauses in one epoch. Without it, a grant that keeps
	// failing would stop all writes.
	pauseEvery = 10 * time.Second
)

// Gate admits the batches of one range in one epoch. The zero value is open. It is safe for concurrent use, and neither
// blocks nor allocates for a batch.
type Gate struct {
	working  atomic.Int32
	pausedAt atomic.Pointer[time.Time]
}

// Begin announces work that a move should wait for: admitting a batch, or answering one. End must follow.
func (g *Gate) Begin() { g.working.Add(1) }

// End ends the work of Begin.
func (g *Gate) End() { g.working.Add(-1) }

// Idle reports whether no work is between Begin and End.
func (g *Gate) Idle() bool { return g.working.Load() == 0 }

// Paused reports whether new batches must wait. Ask after Begin: then either the batch sees the pause, or Idle sees
// the batch.
func (g *Gate) Paused() bool {
	at := g.pausedAt.Load()
	return at != nil && time.Since(*at) < PauseLimit
}

// Pause starts a pause, unless the last one was too recent.
func (g *Gate) Pause() {
	if last := g.pausedAt.Load(); last == nil || time.Since(*last) >= pauseEvery {
		g.pausedAt.CompareAndSwap(last, new(time.Now()))
	}
}
