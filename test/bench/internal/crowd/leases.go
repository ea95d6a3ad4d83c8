package crowd

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/wait"
)

// leases are the ranges that were granted to a node.
type leases struct {
	granted wait.Signal

	mu        sync.Mutex
	unstarted []vtop.Range
	// held is in order. It may have ranges that the node has lost again.
	held []vtop.Range
}

func (n *Node) grant(ranges []vtop.Range) {
	if len(ranges) > 0 {
		n.leases.mu.Lock()
		defer n.leases.mu.Unlock()
		n.leases.unstarted = append(n.leases.unstarted, ranges...)
		n.leases.granted.Send()
	}
}

// startEpochs starts each granted epoch at the floor. After a failure, the controller grants the lease again.
func (n *Node) startEpochs() {
	for l := &n.leases; l.granted.Wait(n.ctx); {
		l.mu.Lock()
		ranges := l.unstarted
		l.unstarted, l.held = nil, slices.Concat(l.held, ranges)
		slices.SortFunc(l.held, vtop.Range.Compare)
		l.held = slices.Compact(l.held)
		l.mu.Unlock()
		cmd, state := &fsm.StartEpochs{}, n.crowd.State()
		for _, id := range ranges {
			if r, ok := state.Range(id); ok && r.Lease.Holder == n.Name && !r.Started {
				cmd.Items = append(cmd.Items, fsm.EpochStart{Range: id, Epoch: r.Lease.Epoch, Start: r.Floor})
			}
		}
		if len(cmd.Items) > 0 {
			_, _ = n.Propose(cmd)
		}
	}
}

// reportFloors reports like vtopd: once a second from the node's start on, and only after the previous answer.
func (n *Node) reportFloors() {
	_ = wait.Sleep(n.ctx, rand.N(time.Second)) // real nodes start at different times
	for range wait.Ticks(n.ctx, time.Second) {
		load, state := n.crowd.load.Load(), n.crowd.State()
		cmd := &fsm.ReportFloors{Items: n.newFloors(state, load.Busy)}
		if len(cmd.Items) == 0 {
			continue
		} else if !load.Plain {
			cmd = state.PackFloors(cmd.Items)
		}
		out, _ := n.Propose(cmd) // a failure shows in the number of floors
		for _, item := range out.Items {
			if item.Refusal == nil {
				n.crowd.Floors.Add(1)
			}
		}
	}
}

// newFloors returns reports for a share of the node's ranges. Their first report has up to 100 million records.
func (n *Node) newFloors(state *fsm.State, share float64) (reports []fsm.FloorReport) {
	n.leases.mu.Lock()
	held := n.leases.held
	n.leases.mu.Unlock()
	for _, id := range held[:int(share*float64(len(held)))] {
		r, ok := state.Range(id)
		if !ok || r.Lease.Holder != n.Name || !r.Started {
			continue
		}
		end := r.Floor + 1
		if r.Floor == 0 {
			end += rand.N[vtop.Offset](100_000_000)
		}
		report := fsm.FloorReport{Range: id, Epoch: r.Lease.Epoch, Config: r.ConfigVersion, Floor: end,
			QuorumPosition: end, LogEnd: end, Marked: r.GrantIndex}
		for _, rep := range r.Replicas {
			report.Acked = append(report.Acked, fsm.ReplicaEnd{ID: rep.ID, End: end})
		}
		reports = append(reports, report)
	}
	return reports
}
