package kafka

import (
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/replica"
	"github.com/vtop-log/vtop/fsm"
)

// rackFetch decides which replica serves a Fetch that names the client's rack (KIP-392). The leader refers the client
// to a follower in that rack. A follower that cannot serve the client refers it back to the leader. It does so in the
// same way, and not with an error, because some clients stay with a follower after an error.
type rackFetch struct {
	rack     string
	followed []vtop.Range // the ranges of the last pass that this node reads as a follower
	permits  map[vtop.Range]replica.Permit
	renewAt  time.Time // zero until the permits were requested
}

// read is like Node.Fetch. If it also returns a node, the client must fetch from there and the result has no records.
func (k *rackFetch) read(v *view, r vtop.Range, spec vtop.FetchSpec, dst []byte) (vtop.FetchResult, *fsm.Node, error) {
	rg, leader, self := k.nodes(v, r, spec.ClientEpoch)
	switch {
	case leader == nil || self == nil || leader.Rack == k.rack:
	case leader.Name == self.Name:
		if result, to := k.refer(v, rg, spec, dst); to != nil {
			return result, to, nil
		}
	case self.Rack == k.rack && v.avoids(self.Name):
		return vtop.FetchResult{Dst: dst, HighWatermark: -1, LogStart: -1}, leader, nil
	case self.Rack == k.rack:
		k.followed = append(k.followed, r)
		if result, err := v.node.FetchFollower(k.permits[r], spec, dst); err == nil {
			return result, nil, nil
		}
		return vtop.FetchResult{Dst: dst, HighWatermark: -1, LogStart: -1}, leader, nil
	}
	result, err := v.node.Fetch(r, spec, dst)
	return result, nil, err
}

// reread reads records again that this node has begun to send, so it refers the client nowhere.
func (k *rackFetch) reread(c *conn, v *view, r vtop.Range, spec vtop.FetchSpec, dst []byte) (vtop.FetchResult, error) {
	if !slices.Contains(k.followed, r) {
		return v.node.Fetch(r, spec, dst)
	}
	if !time.Now().Before(k.renewAt) {
		k.renew(c)
	}
	return v.node.FetchFollower(k.permits[r], spec, dst)
}

// nodes returns the range, its leader and this node. It returns nil if the client has no rack or knows another epoch.
func (k *rackFetch) nodes(v *view, r vtop.Range, clientEpoch vtop.Epoch) (rg *fsm.Range, leader, self *fsm.Node) {
	if k.rack == "" {
		return nil, nil, nil
	}
	rg, ok := v.state.Range(r)
	if !ok || clientEpoch != vtop.AnyEpoch && clientEpoch != rg.Lease.Epoch {
		return nil, nil, nil
	}
	leader, _ = v.state.Node(rg.Lease.Holder)
	self, _ = v.state.Node(v.node.Self())
	return rg, leader, self
}

// refer runs on the leader. It returns a follower in the client's rack that can serve the fetch, or nil.
func (k *rackFetch) refer(v *view, rg *fsm.Range, spec vtop.FetchSpec, dst []byte) (vtop.FetchResult, *fsm.Node) {
	var near []vtop.NodeName
	for _, rep := range rg.Replicas {
		if n, ok := v.state.Node(rep.Node); ok && n.Rack == k.rack && rep.CanVote() && v.alive(n) && !v.avoids(n.Name) {
			near = append(near, n.Name)
		}
	}
	if len(near) == 0 {
		return vtop.FetchResult{}, nil
	}
	spec.MaxBytes, spec.AtLeastOne = 0, false // only the checks
	result, err := v.node.Fetch(rg.ID, spec, dst)
	if err != nil || result.Diverging != nil || spec.Offset > result.HighWatermark {
		return result, nil
	}
	name, ok := v.node.Refer(rg.ID, near)
	if !ok {
		return result, nil
	}
	to, _ := v.state.Node(name)
	return result, to
}

// needsPermits reports whether the last pass must be repeated with new permits.
func (k *rackFetch) needsPermits() bool { return len(k.followed) > 0 && k.renewAt.IsZero() }

func (k *rackFetch) renew(c *conn) {
	k.permits = c.server.node.Permits(c.ctx, k.followed)
	k.renewAt = time.Now().Add(replica.PermitTime)
}

// beforeWait renews expired permits. It returns until, or the earlier time at which the next pass is due.
func (k *rackFetch) beforeWait(c *conn, until time.Time) time.Time {
	switch now := time.Now(); {
	case len(k.followed) == 0 || until.Before(k.renewAt):
		return until
	case now.Before(k.renewAt):
		return k.renewAt
	default:
		k.renew(c)
		return now
	}
}
