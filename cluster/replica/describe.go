package replica

import (
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/gap"
	"github.com/vtop-log/vtop/storage"
)

// Description is this node's view of one range. Unknown offsets are -1.
type Description struct {
	Range vtop.Range
	// Role is this node's role. Why explains it: for example why a promotion is not finished, or which data was lost.
	Role  Role
	Why   string
	Epoch vtop.Epoch
	// HighWatermark is current on the leader. On other nodes it is the last value received.
	HighWatermark, LogEnd, LogStart vtop.Offset
	// Damaged describes a sealed segment that this node's replica cannot serve. It is empty if all are intact.
	Damaged string
	// Replicas has one entry for each replica in the metadata, in the same order.
	Replicas []ReplicaDescription
}

// ReplicaDescription is one replica as this node sees it.
type ReplicaDescription struct {
	Node vtop.NodeName
	ID   vtop.ReplicaID
	Role fsm.Role
	// LogEnd and Durable are the values that the replica last reported. Lag is the number of records by which it is
	// behind the leader. Each is -1 if unknown.
	LogEnd, Durable, Lag vtop.Offset
	// State is leading, following, connecting, asked to follow, refused, receiving, damaged, lost, or unknown; Why
	// explains it.
	State, Why string
}

// Describe returns this node's view of a range. Only the leader knows the state of the other replicas.
func (e *Engine) Describe(r vtop.Range) (Description, error) {
	rg, ok := e.machine.State().Range(r)
	if !ok {
		return Description{}, fmt.Errorf("%w: %s", vtop.ErrUnknownRange, r)
	}
	d := Description{Range: r, Epoch: rg.Lease.Epoch, HighWatermark: -1, LogEnd: -1, LogStart: rg.Start()}
	s := e.slots.get(r, false)
	var ld *leadership
	own := ReplicaDescription{State: "unknown", LogEnd: -1, Durable: -1, Lag: -1}
	if s != nil {
		s.mu.Lock()
		ld = s.leading.Load()
		d.Role, d.Why, d.HighWatermark = s.role, s.why, s.committed
		log := s.log
		s.mu.Unlock()
		own.State, own.Why = d.Role.String(), d.Why
		if log != nil {
			end, durable, _ := log.Position()
			d.LogEnd, own.LogEnd, own.Durable = end, end, durable
			if info := log.Info(); info.State == storage.StateHoles {
				d.Damaged = info.Reason
			}
		}
	}
	if d.Damaged != "" && ld == nil {
		own.State, own.Why = StateDamaged, d.Damaged
	}
	if ld != nil {
		d.HighWatermark, own.Lag = ld.highWatermark(), 0
	}
	for _, rep := range rg.Replicas {
		d.Replicas = append(d.Replicas, e.describeReplica(rep, own, ld, d.LogEnd, rg.AllGaps()))
	}
	return d, nil
}

func (e *Engine) describeReplica(rep fsm.Replica, own ReplicaDescription, ld *leadership,
	end vtop.Offset, gaps gap.List) ReplicaDescription {
	out := ReplicaDescription{LogEnd: -1, Durable: -1, Lag: -1, State: "unknown"}
	switch {
	case rep.Lost != "":
		out.State, out.Why = "lost", rep.Lost
	case rep.Node == e.self:
		out = own
	case ld != nil:
		for _, f := range *ld.flows.Load() {
			if f.replica == rep.ID {
				out = f.describe(end, gaps)
			}
		}
	}
	out.Node, out.ID, out.Role = rep.Node, rep.ID, rep.Role
	return out
}

func (f *flow) describe(end vtop.Offset, gaps gap.List) ReplicaDescription {
	f.peer.mu.Lock()
	defer f.peer.mu.Unlock()
	out := ReplicaDescription{LogEnd: -1, Durable: -1, Lag: -1, State: f.state.String()}
	if f.why != nil && f.state != flowLive {
		out.Why = f.why.Error()
	}
	if f.durable > 0 || f.state == flowLive {
		out.LogEnd, out.Durable, out.Lag = max(f.end, f.durable), f.durable, vtop.Offset(gaps.Count(f.durable, end))
	}
	return out
}

// Role is what this node does with its replica of a range right now.
type Role uint8

// The roles. A healthy replica has only the first four.
const (
	// RoleIdle: the replica is open, but the range has no leader or the leader has not connected yet.
	RoleIdle Role = iota
	// RolePromoting: this process holds the lease, but the epoch has not started.
	RolePromoting
	// RoleLeading: this process holds the lease, and the epoch has started.
	RoleLeading
	// RoleFollowing: the log is reconciled with the lease's epoch and accepts the leader's batches.
	RoleFollowing
	// RoleLost: the replica may have lost data. It does not vote, lead or serve other replicas (I10).
	RoleLost
	// RoleFailed: a disk operation failed. The log must be reopened before it is used again.
	RoleFailed
	// RoleReceiving: a repair job is copying the replica, which has no log yet.
	RoleReceiving
)

// String returns the name that operators see.
func (r Role) String() string {
	switch r {
	case RoleIdle:
		return "idle"
	case RolePromoting:
		return "promoting"
	case RoleLeading:
		return "leading"
	case RoleFollowing:
		return "following"
	case RoleLost:
		return "lost"
	case RoleFailed:
		return "failed"
	case RoleReceiving:
		return "receiving"
	}
	return "unknown"
}
