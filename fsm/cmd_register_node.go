package fsm

import (
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
)

// RegisterNode registers one start of a node: a node name, its data directory and its incarnation.
//
//	op            2, since level 1
//	proposed by   the Raft leader, on behalf of a node that has just started
//	precondition  the name is not in use, or it belongs to this data directory with a lower incarnation
//	effect        a new name gets the next broker id permanently. A known name gets the new incarnation, identity and
//	              addresses, and a pending claim to it is removed. Leases of the old incarnation stay in the state, but
//	              no process holds them any more (I5). If ReplicasLost is set, or if the name gets another data
//	              directory, every replica of the node is marked lost (I10), and leases that depend on them end.
//	              From level 5, the voters of a restarted node count as lagging.
//	refused       CodeNameTaken: the name belongs to another data directory or to the original of this one, and its
//	              process is alive (HolderAlive); or a third data directory claims the name and is not ClaimantGone.
//	              CodePending: the name belongs to another data directory whose process is not alive. The claim is
//	              recorded; wait for AdmitPending. CodeRestoredCopy: the incarnation is lower than the registered one
//	              (or equal with another boot nonce), so this is an old copy of the disk. All replicas of the node are
//	              marked lost. Raise the incarnation above Outcome.Registration.Incarnation, then register again.
//	              CodeStaleIncarnation: the incarnation is lower, and Expected is not the registered one. Either the
//	              command was delayed, or this is a copy that has not read the state yet: the node reads it and tries
//	              again. CodeNodeGone: the node was removed. CodeConflict: the data directory or the Raft id is
//	              registered under another name.
//	a repeat      with the same incarnation and nonce changes nothing and succeeds; replicas created since then are not
//	              marked lost
//
// Expected distinguishes a restored copy from a delayed command of an earlier start: only a process that is running
// now can have read the present registration. So the node itself sets Expected; a node that forwards the command
// must not change it.
type RegisterNode struct {
	Name     vtop.NodeName `cbor:"1,keyasint,omitempty"`
	Identity `cbor:"2,keyasint,omitempty"`
	// Expected is the incarnation that the node has read under its name; 0 if the name was not registered.
	Expected vtop.Incarnation `cbor:"3,keyasint,omitempty"`
	// HolderAlive says that the proposer can reach another process with this node name. The state machine cannot know
	// this.
	HolderAlive bool `cbor:"4,keyasint,omitempty"`
	// ClaimantGone is the data directory that has a pending claim to the name, if the proposer could not reach its
	// process; otherwise zero. This command replaces only the claim of that data directory.
	ClaimantGone vtop.StorageID `cbor:"5,keyasint,omitempty"`
	// ReplicasLost says why the node may have lost data; empty if it has lost none.
	ReplicasLost string `cbor:"6,keyasint,omitempty"`
	// At is for display only: Unix milliseconds by the proposer's clock.
	At int64 `cbor:"7,keyasint,omitempty"`
}

func (c *RegisterNode) check(s *shape) {
	s.node(c.Name)
	s.identity(c.Identity)
	s.text("reason", c.ReplicasLost)
}

func (c *RegisterNode) apply(d *draft) Outcome {
	old, known := d.s.Node(c.Name)
	refusal := d.identityTaken(c.Name, c.Identity)
	switch {
	case refusal != nil:
	case !known:
		refusal = c.add(d)
	case old.State == NodeGone && old.Storage == c.Storage:
		refusal = refusef(CodeNodeGone,
			"node %q was removed from the cluster: start it with an empty data directory, or make it active first", c.Name)
	case old.State == NodeGone:
		d.replaceOwner(old, c.Identity, "the node was removed, and another one has taken its name", c.At)
	case old.Storage != c.Storage:
		refusal = c.claim(d, old)
	case c.Incarnation == old.Incarnation && c.BootNonce == old.BootNonce:
	case c.Incarnation > old.Incarnation:
		c.advance(d, old)
	default:
		refusal = c.copied(d, old)
	}
	return Outcome{Refusal: refusal, Registration: d.registration(c.Name)}
}

// add registers a new name.
func (c *RegisterNode) add(d *draft) *Refusal {
	if d.s.nodes.Len() >= MaxNodes {
		return refusef(CodeLimit, "cannot register node %q: %d nodes are registered, at most %d", c.Name, d.s.nodes.Len(),
			MaxNodes)
	}
	d.s.lastBroker++
	d.putNode(&Node{
		Name: c.Name, Broker: d.s.lastBroker, Identity: c.Identity, State: NodeActive, RegisteredAt: c.At,
	})
	return nil
}

// advance registers the next start of the data directory that owns the name.
func (c *RegisterNode) advance(d *draft, old *Node) {
	n := *old
	n.Identity, n.RegisteredAt, n.Pending, n.SilentSince = c.Identity, c.At, nil, 0
	d.putNode(&n)
	if feature.Enabled(feature.LaggingReplicas, d.s.cluster.Level) {
		d.markLagging(c.Name)
	}
	if c.ReplicasLost != "" {
		d.loseAll(c.Name, c.ReplicasLost, c.At)
	}
}

// markLagging lists the voters of a restarted node as lagging until their leaders report otherwise. After a quick
// restart, the leaders may not have reported its absence yet.
func (d *draft) markLagging(name vtop.NodeName) {
	for _, old := range slices.Collect(d.s.RangesOf(name)) {
		if rep, ok := old.VoterOn(name); ok && len(old.Replicas) > 1 && !slices.Contains(old.Lagging, rep.ID) {
			r := old.clone()
			r.Lagging = append(slices.Clone(old.Lagging), rep.ID)
			slices.Sort(r.Lagging)
			d.putRange(r)
		}
	}
}

// claim records that another data directory asks for the name. A name has at most one claim. The claim of a process
// that is gone is replaced by one of a running process. Otherwise a node whose disk does not survive a restart would
// be locked out by the claims of its earlier disks.
func (c *RegisterNode) claim(d *draft, old *Node) *Refusal {
	if c.HolderAlive {
		return refusef(CodeNameTaken, "node name %q is in use by a running process with data directory %s (peer address "+
			"%s); choose another name for the node with data directory %s (%s)",
			c.Name, old.Storage, old.Addresses.Peer, c.Storage, c.Addresses.Peer)
	}
	switch p := old.Pending; {
	case p == nil:
	case p.Storage == c.Storage && p.Incarnation > c.Incarnation: // this command was delayed
		return c.pending(old)
	case p.Storage != c.Storage && p.Storage != c.ClaimantGone:
		return refusef(CodeNameTaken, "node name %q is claimed by a running process with data directory %s (peer address "+
			"%s); choose another name for the node with data directory %s (%s)",
			c.Name, p.Storage, p.Addresses.Peer, c.Storage, c.Addresses.Peer)
	}
	n := *old
	n.Pending = &Claim{Identity: c.Identity, ClaimedAt: c.At}
	if p := old.Pending; p != nil && p.Storage == c.Storage {
		n.Pending.ClaimedAt = p.ClaimedAt // a claimant repeats its request while it waits
	}
	d.putNode(&n)
	return c.pending(old)
}

func (c *RegisterNode) pending(old *Node) *Refusal {
	return refusef(CodePending, "node name %q belongs to data directory %s; data directory %s waits to be admitted as "+
		"its replacement", c.Name, old.Storage, c.Storage)
}

// copied refuses a start whose incarnation is not above the registered one.
func (c *RegisterNode) copied(d *draft, old *Node) *Refusal {
	if c.HolderAlive {
		return refusef(CodeNameTaken, "node name %q is in use by a running process with the same data directory %s, "+
			"incarnation %d (peer address %s); the node with incarnation %d (%s) is a copy",
			c.Name, old.Storage, old.Incarnation, old.Addresses.Peer, c.Incarnation, c.Addresses.Peer)
	}
	if c.Incarnation < old.Incarnation && c.Expected != old.Incarnation {
		return refusef(CodeStaleIncarnation, "node %q registers incarnation %d and expects %d to be registered, but it is %d",
			c.Name, c.Incarnation, c.Expected, old.Incarnation)
	}
	reason := fmt.Sprintf("restored from an old copy: incarnation %d started after %d", c.Incarnation, old.Incarnation)
	d.loseAll(c.Name, reason, c.At)
	return refusef(CodeRestoredCopy, "node %q was %s; its replicas are marked lost: use an incarnation above %d", c.Name,
		reason, old.Incarnation)
}
