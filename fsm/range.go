package fsm

import (
	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/gap"
)

// NoOffset means that an offset is not known.
const NoOffset vtop.Offset = -1

// Role says whether a replica counts in the quorum.
type Role uint8

const (
	// Voter counts in the quorum.
	Voter Role = iota + 1
	// Learner is still being copied or catching up, and does not count.
	Learner
)

var roleNames = []string{
	Voter:   "voter",
	Learner: "learner",
}

// String returns the name that operators see.
func (r Role) String() string { return nameOf(r, roleNames) }

// Replica is one replica of a range. A node can have two of the same range: a lost voter, and the learner that will
// replace it. So identify replicas by id, never by node.
type Replica struct {
	vtop.Replica `cbor:"1,keyasint,omitempty"`
	Role         Role `cbor:"2,keyasint,omitempty"`
	// Lost says why this replica may have lost data (I10); empty if it has not. A lost voter still counts in the size of
	// the quorum, but it cannot hold the lease, and its acknowledgements do not count.
	Lost string `cbor:"3,keyasint,omitempty"`
}

// CanVote reports whether the replica may answer fences, acknowledge records and lead.
func (r Replica) CanVote() bool { return r.Role == Voter && r.Lost == "" }

// LeaseEvent is a kind of event in the history of a lease.
type LeaseEvent uint8

const (
	// LeaseGranted: a node got the lease, with a new epoch.
	LeaseGranted LeaseEvent = iota + 1
	// LeaseStarted: the holder started to serve.
	LeaseStarted
	// LeaseReleased: the holder released the lease.
	LeaseReleased
	// LeaseRevoked: the lease ended because the holder's replica was marked lost.
	LeaseRevoked
)

var leaseEventNames = []string{
	LeaseGranted:  "granted",
	LeaseStarted:  "started",
	LeaseReleased: "released",
	LeaseRevoked:  "revoked",
}

// String returns the name that operators see.
func (e LeaseEvent) String() string { return nameOf(e, leaseEventNames) }

// LeaseChange is one entry in the lease history of a range. The last MaxLeaseChanges are kept, oldest first.
type LeaseChange struct {
	Event       LeaseEvent       `cbor:"1,keyasint,omitempty"`
	Epoch       vtop.Epoch       `cbor:"2,keyasint,omitempty"`
	Holder      vtop.NodeName    `cbor:"3,keyasint,omitempty"`
	Incarnation vtop.Incarnation `cbor:"4,keyasint,omitempty"`
	Reason      string           `cbor:"5,keyasint,omitempty"`
	// Index is the Raft index of the change. At is for display only: Unix milliseconds.
	Index uint64 `cbor:"6,keyasint,omitempty"`
	At    int64  `cbor:"7,keyasint,omitempty"`
}

// Loss is one replica that was marked lost. The last MaxLosses are kept, oldest first.
type Loss struct {
	Replica vtop.Replica `cbor:"1,keyasint,omitempty"`
	Reason  string       `cbor:"2,keyasint,omitempty"`
	Index   uint64       `cbor:"3,keyasint,omitempty"`
	At      int64        `cbor:"4,keyasint,omitempty"`
}

// LostOffsets is one recovery from a lost majority (RecoverRange). [From, To) are offsets whose records existed, or
// may have existed, and that the range no longer has. The last MaxLostOffsets are kept, oldest first.
type LostOffsets struct {
	// From is the log end of the kept replica. To is not below From or the floor at that time. If they are equal, no
	// record is known to be lost.
	From vtop.Offset `cbor:"1,keyasint,omitempty"`
	To   vtop.Offset `cbor:"2,keyasint,omitempty"`
	// Epoch is the last epoch in which a lost record can have been written.
	Epoch vtop.Epoch `cbor:"3,keyasint,omitempty"`
	// Kept is the replica from which the range continued.
	Kept vtop.Replica `cbor:"4,keyasint,omitempty"`
	// Floor is the floor before the recovery: records in [From, Floor) had been acknowledged.
	Floor  vtop.Offset `cbor:"5,keyasint,omitempty"`
	Reason string      `cbor:"6,keyasint,omitempty"`
	// Index is the Raft index of the recovery. At is for display only: Unix milliseconds.
	Index uint64 `cbor:"7,keyasint,omitempty"`
	At    int64  `cbor:"8,keyasint,omitempty"`
}

// Range is the metadata of one range.
type Range struct {
	ID vtop.Range `cbor:"1,keyasint,omitempty"`
	// Replicas are in order of their ids, except that RecoverRange puts the one that it keeps first.
	Replicas []Replica `cbor:"2,keyasint,omitempty"`
	// Target lists the nodes that should have a replica; the first one is the preferred leader. Only SetTargets changes
	// it. The leader of the range then changes Replicas, one at a time, until each node of the target has a voter and no
	// other node has one.
	Target []vtop.NodeName `cbor:"3,keyasint,omitempty"`
	// TargetReason says why Target was last changed; empty if it was not changed since the range was created. It is for
	// display only.
	TargetReason string `cbor:"4,keyasint,omitempty"`
	// Factor is the replication factor. Target has fewer nodes while the cluster does not have enough.
	Factor int32 `cbor:"5,keyasint,omitempty"`
	// ConfigVersion rises with each change of the replicas or their roles, and when a replica is marked lost. It starts
	// at 1.
	ConfigVersion uint64 `cbor:"6,keyasint,omitempty"`

	// Lease is the present lease; zero if no node holds the range.
	Lease vtop.Lease `cbor:"7,keyasint,omitempty"`
	// Started says that the epoch of the lease has started to serve: StartEpochs was applied.
	Started bool `cbor:"8,keyasint,omitempty"`
	// GrantIndex is the Raft index at which the present lease was granted; fences include it. It is 0 without a lease.
	GrantIndex uint64 `cbor:"9,keyasint,omitempty"`
	// GrantedAt (Unix milliseconds) and GrantReason are for display only.
	GrantedAt   int64  `cbor:"10,keyasint,omitempty"`
	GrantReason string `cbor:"11,keyasint,omitempty"`
	// LastEpoch is the last epoch of this range. If no lease was ever granted, it is the number above which its epochs
	// begin.
	LastEpoch vtop.Epoch `cbor:"12,keyasint,omitempty"`

	// Epochs is the epoch table. Entries that the log start has made unnecessary are removed.
	Epochs vtop.EpochTable `cbor:"13,keyasint,omitempty"`
	// Floor is the offset below which all records are committed permanently (I1). Only RecoverRange can lower it.
	Floor vtop.Offset `cbor:"14,keyasint,omitempty"`
	// LogStart is the first offset that replicas must have. It is at or below Floor, and never falls. Clients see Start.
	LogStart vtop.Offset `cbor:"15,keyasint,omitempty"`
	// SettleMark is the offset that QuorumPosition must reach before the voters may change again: the leader's log end
	// when it proposed the last change, or the start of the present epoch.
	SettleMark vtop.Offset `cbor:"16,keyasint,omitempty"`
	// QuorumPosition is the offset below which a majority of the present voters has all records durable, as reported
	// under the present epoch and configuration; NoOffset before the first report.
	QuorumPosition vtop.Offset `cbor:"17,keyasint,omitempty"`
	// LogEnd is the leader's log end as last reported; for display only.
	LogEnd vtop.Offset `cbor:"18,keyasint,omitempty"`
	// CatalogueEnd is the end of the last segment that was added to the catalogue; 0 if there was none. Only RecoverRange
	// can lower it.
	CatalogueEnd vtop.Offset `cbor:"19,keyasint,omitempty"`
	Compaction   Compaction  `cbor:"20,keyasint,omitempty"`
	// Acked lists how far voters have acknowledged the log, by replica id: see AckedBy.
	Acked []ReplicaEnd `cbor:"21,keyasint,omitempty"`

	Changes []LeaseChange `cbor:"22,keyasint,omitempty"`
	Losses  []Loss        `cbor:"23,keyasint,omitempty"`
	// LostOffsets are the recoveries from a lost majority.
	LostOffsets []LostOffsets `cbor:"24,keyasint,omitempty"`
	// Lagging lists the voters that were not up to date in the last report of a leader, or have restarted since. It is
	// for display only.
	Lagging []vtop.ReplicaID `cbor:"25,keyasint,omitempty" since:"lagging-replicas"`
	// RestoredEpoch was LastEpoch when the range was restored or undeleted: see RestoredEnd. RestoredIndex is the Raft
	// index of that if the records came from a point, whose open spans belong to no open transaction. Otherwise it is 0.
	RestoredIndex uint64     `cbor:"26,keyasint,omitempty" since:"restore"`
	RestoredEpoch vtop.Epoch `cbor:"27,keyasint,omitempty" since:"restore"`

	Tier    Tier         `cbor:"28,keyasint,omitempty,omitzero" since:"tiering"`
	Copy    RangeCopy    `cbor:"29,keyasint,omitempty,omitzero" since:"imports"`
	CutOver RangeCutOver `cbor:"30,keyasint,omitempty,omitzero" since:"import-moves"`
	// Gaps are the offsets that the range has skipped after losses: see AllGaps.
	Gaps gap.List `cbor:"31,keyasint,omitempty" since:"offset-gaps"`
}

// ReplicaEnd is an offset of one replica's log.
type ReplicaEnd struct {
	ID  vtop.ReplicaID `cbor:"1,keyasint,omitempty"`
	End vtop.Offset    `cbor:"2,keyasint,omitempty"`
}

// AckedBy returns the offset below which the replica must have every record on its disk: it has acknowledged them as
// durable, and no later epoch has cut them. It is 0 if the replica is not known to have acknowledged anything. A
// replica whose log ends below it has lost records (I10), unless retention has deleted them.
func (r *Range) AckedBy(id vtop.ReplicaID) vtop.Offset {
	for _, a := range r.Acked {
		if a.ID == id {
			return a.End
		}
	}
	return 0
}

// ProvenEnd returns the end that a replica's log will have after reconciliation. If its last epoch has records at or
// above the start of a later epoch, those were never committed, and are cut before the replica leads (I8). A log
// without records has no last epoch, and keeps its end.
func (r *Range) ProvenEnd(end vtop.Offset, last vtop.Epoch) vtop.Offset {
	for _, e := range r.Epochs {
		if e.Epoch > last && last != vtop.NoEpoch {
			end = min(end, e.Start)
		}
	}
	return end
}

// noteAcked raises the acknowledged offsets of voters to the reported ones, and limits them to the log end: when an
// epoch starts, every replica cuts its records above the start. Acknowledgements of other replicas are not stored.
func (r *Range) noteAcked(reported ...ReplicaEnd) {
	acked := make([]ReplicaEnd, 0, len(r.Replicas))
	for _, rep := range r.Replicas {
		end := r.AckedBy(rep.ID)
		for _, a := range reported {
			if a.ID == rep.ID {
				end = max(end, a.End)
			}
		}
		if end = min(end, r.LogEnd); end > 0 && rep.CanVote() {
			acked = append(acked, ReplicaEnd{rep.ID, end})
		}
	}
	if r.Acked = acked; len(acked) == 0 {
		r.Acked = nil
	}
}

// Voters returns the voting replicas, lost ones included, in order of their ids.
func (r *Range) Voters() []Replica { return r.withRole(Voter) }

// AbleVoters counts the voters that can vote.
func (r *Range) AbleVoters() (able int) {
	for _, rep := range r.Replicas {
		if rep.CanVote() {
			able++
		}
	}
	return able
}

// Learners returns the learners in order of their ids.
func (r *Range) Learners() []Replica { return r.withRole(Learner) }

func (r *Range) withRole(role Role) []Replica {
	out := make([]Replica, 0, len(r.Replicas))
	for _, rep := range r.Replicas {
		if rep.Role == role {
			out = append(out, rep)
		}
	}
	return out
}

// Replica finds a replica by its id.
func (r *Range) Replica(id vtop.ReplicaID) (Replica, bool) {
	for _, rep := range r.Replicas {
		if rep.ID == id {
			return rep, true
		}
	}
	return Replica{}, false
}

// VoterOn returns the node's voter, if it can vote. A node has at most one.
func (r *Range) VoterOn(node vtop.NodeName) (Replica, bool) {
	for _, rep := range r.Replicas {
		if rep.Node == node && rep.CanVote() {
			return rep, true
		}
	}
	return Replica{}, false
}

// On returns the node's replica that is not lost. A node has at most one.
func (r *Range) On(node vtop.NodeName) (Replica, bool) {
	for _, rep := range r.Replicas {
		if rep.Node == node && rep.Lost == "" {
			return rep, true
		}
	}
	return Replica{}, false
}

// Settled reports whether the voters may change: according to a report under the present epoch and configuration, a
// majority of them has everything below the settle mark durable.
func (r *Range) Settled() bool {
	return r.QuorumPosition != NoOffset && r.QuorumPosition >= r.SettleMark
}

// Compacted reports whether the catalogue has a segment that compaction wrote.
func (r *Range) Compacted() bool { return r.Compaction.End > r.LogStart }

// EverStarted reports whether the range has ever had a leader that served.
func (r *Range) EverStarted() bool { return len(r.Epochs) > 0 }

func (r *Range) clone() *Range {
	c := *r
	return &c
}
