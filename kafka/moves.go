package kafka

import (
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// leaseMoves is the part of a node that knows of moving leases; cluster.Core documents it.
type leaseMoves interface {
	DiskAvoided(vtop.NodeName) bool
	FallingSilent(vtop.NodeName) bool
	LeaseArrived() (recently bool, next <-chan struct{})
	LeaseElsewhere(*fsm.State, vtop.Range) (vtop.Lease, bool)
	Stopping(vtop.NodeName) bool
}

// elsewhere returns the lease of a range that another node holds, if this node's slow disk must not delay the answer.
// The lease may be later than the one in the state.
func (v *view) elsewhere(r vtop.Range) (vtop.Lease, bool) {
	if v.moves == nil {
		return vtop.Lease{}, false
	}
	return v.moves.LeaseElsewhere(v.state, r)
}

// avoids reports whether clients should not use a node if another one can serve them, because its disk is slow.
func (v *view) avoids(name vtop.NodeName) bool {
	return v.moves != nil && v.moves.DiskAvoided(name)
}

// omits reports whether Metadata leaves out a live node, because its disk is slow and no client needs it. Clients ask
// any listed node for metadata and producer ids, and this one would answer late or from an old state.
func (v *view) omits(n *fsm.Node) bool {
	if !v.avoids(n.Name) || v.controller() == int32(n.Broker) {
		return false
	}
	for range v.state.CoordinatorsOf(n.Name) {
		return false
	}
	for range v.state.LeasesOf(n.Name) {
		return false
	}
	return true
}

// needsCatchUp reports whether a request that this node cannot lead should first wait for all committed metadata, which
// takes long on a slow disk. It need not if it knows where to go, or if the state names this node: then it waits for
// the next change of the range anyway.
func (c *conn) needsCatchUp(r vtop.Range) bool {
	v := c.view()
	if _, moved := v.elsewhere(r); moved {
		return false
	}
	rg, ok := v.state.Range(r)
	if !ok || rg.Lease.Holder != v.node.Self() {
		return true
	}
	_, led := v.leader(rg)
	return !led
}

// verdictWait limits the wait of a Metadata request for the verdict on a silent leader.
const verdictWait = 4 * time.Second

// awaitsVerdict reports whether a Metadata response should wait, because it names a leader that is falling silent. That
// is for franz-go, which would not ask again for five seconds, and has its own connections for records. In other
// clients the wait would hold up the responses of healthy ranges.
func (c *metadataCall) awaitsVerdict(resp *metadataResponse) bool {
	if time.Since(c.frame.at) > verdictWait || !c.frame.conn.traffic.IsFranz() {
		return false
	}
	for leader := range resp.leaders() {
		if c.node.FallingSilent(leader.name) {
			return true
		}
	}
	return false
}

// arrivalWait replaces a longer MaxWait after this node has taken over a lease. A consumer has one fetch in flight for
// each node, so it cannot ask for the moved range while it waits for records of its other ranges.
const arrivalWait = 50 * time.Millisecond

// deadline returns when the fetch stops waiting for records, and a channel that is closed if that changes.
func (w *fetch) deadline() (_ time.Time, changed <-chan struct{}) {
	s := w.conn.server
	longest := min(time.Duration(w.req.MaxWaitMillis)*time.Millisecond, s.cfg.MaxTimeout)
	recently, changed := s.node.LeaseArrived()
	if recently || w.detour.lent { // with a lent epoch, the next fetch gets a reminder
		longest = min(longest, arrivalWait)
	}
	return w.frame.at.Add(longest), changed
}

// keepsListed reports whether Metadata lists a node that does not count as alive. A consumer gets no stopping node: its
// fetch names all successors, and librdkafka resets a broker's reconnect backoff if that leaves the list.
func (c *conn) keepsListed(name vtop.NodeName) bool {
	if !c.traffic.IsRdkafka() {
		return false
	}
	consumes := c.fetches.size > 0
	return c.traffic.IsTransactional() || !consumes && c.server.node.Stopping(name)
}
