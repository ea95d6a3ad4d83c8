package fsm

import "github.com/vtop-log/vtop"

// Everything in this file is immutable once a State that contains it is published, including slices and maps.

// Level is a feature level: the set of commands and fields that every node of the cluster understands.
type Level uint32

const (
	// LevelFirst is the level of the first release.
	LevelFirst Level = 1
	// LevelMax is the highest level that this build understands.
	LevelMax = LevelFirst
)

// NoOffset means that an offset is not known.
const NoOffset vtop.Offset = -1

// Cluster has the properties of the cluster. The zero value means that the cluster is not bootstrapped yet.
type Cluster struct {
	ID    vtop.ClusterID
	Level Level
	// Generation counts recoveries from a lost quorum, from 1. Every handshake between nodes includes it.
	Generation uint64
	// CreatedAt is for display only: Unix milliseconds by the proposer's clock.
	CreatedAt int64
	// Heal says whether healing is paused, Balance whether the balancing of replicas and leases is.
	Heal, Balance Pause
}

// Pause says whether an operator has paused an automatic activity of the cluster. During a pause, existing repair jobs
// continue, but no new ones with that origin start.
type Pause struct {
	Paused bool
	// Why is displayed to operators.
	Why string
	// Index is the Raft index of the last change, 0 before the first. At is for display only: Unix milliseconds.
	Index uint64
	At    int64
}

// NodeState is the state that an operator has chosen for a node. Whether the node is alive is not part of the
// metadata.
type NodeState uint8

const (
	// NodeActive: the node can get replicas and leases.
	NodeActive NodeState = iota + 1
	// NodeDraining: the node transfers its leases, then its replicas, and gets no new ones. Restarts do not end it.
	NodeDraining
	// NodeGone: the node was removed. It keeps its broker id and gets no replicas or leases.
	NodeGone
)

// String returns the name that operators see.
func (s NodeState) String() string {
	switch s {
	case NodeActive:
		return "active"
	case NodeDraining:
		return "draining"
	case NodeGone:
		return "gone"
	}
	return "unknown"
}

// Addresses are the host:port addresses at which others reach a node; empty means that the node has no such port.
type Addresses struct {
	Kafka, Peer, Gossip, Admin string
}

// Identity describes one start of one data directory.
type Identity struct {
	// Storage is created once with the data directory, RaftID once with raft.db.
	Storage vtop.StorageID
	RaftID  string
	// Incarnation counts the starts of the data directory; BootNonce is random for each start. Two starts of an original
	// disk never have the same incarnation, so an equal incarnation with another nonce proves that one of them is a copy.
	Incarnation vtop.Incarnation
	BootNonce   vtop.UUID
	Addresses   Addresses
	Rack        string
	// MaxLevel is the highest feature level that the build understands.
	MaxLevel Level
	// Version is the version of the build, for display only.
	Version string
}

// Node is one registered node.
type Node struct {
	Name   vtop.NodeName
	Broker vtop.BrokerID
	Identity
	State NodeState
	// Pending is another data directory that claims the name while the process of its owner is not alive; otherwise
	// nil. For how long a claim exists, see RegisterNode and DropClaim.
	Pending *Claim
	// RegisteredAt is for display only: Unix milliseconds.
	RegisteredAt int64
}

// Claim is a request of another data directory to take over a node name.
type Claim struct {
	Identity
	// ClaimedAt is for display only: Unix milliseconds.
	ClaimedAt int64
}

// Topic is one topic. If it is deleted and created again, the new topic has another id.
type Topic struct {
	ID   vtop.TopicID
	Name string
	// Config has the values that were set explicitly. Readers add the defaults.
	Config map[string]string
	// ConfigVersion rises with each change of Config, from 1.
	ConfigVersion uint64
	// Ranges is the number of ranges, 1 or more.
	Ranges int32
	// CreatedAt is for display only: Unix milliseconds by the proposer's clock.
	CreatedAt int64
}

// Role says whether a replica counts in the quorum.
type Role uint8

const (
	// Voter counts in the quorum.
	Voter Role = iota + 1
	// Learner is still being copied or catching up, and does not count.
	Learner
)

// String returns the name that operators see.
func (r Role) String() string {
	switch r {
	case Voter:
		return "voter"
	case Learner:
		return "learner"
	}
	return "unknown"
}

// Replica is one replica of a range. A node can have two of the same range: a lost voter, and the learner that will
// replace it. So identify replicas by id, never by node.
type Replica struct {
	vtop.Replica
	Role Role
	// Lost says why this replica may have lost data (I10); empty if it has not. A lost voter still counts in the size of
	// the quorum, but it cannot hold the lease, and its acknowledgements do not count.
	Lost string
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

// String returns the name that operators see.
func (e LeaseEvent) String() string {
	switch e {
	case LeaseGranted:
		return "granted"
	case LeaseStarted:
		return "started"
	case LeaseReleased:
		return "released"
	case LeaseRevoked:
		return "revoked"
	}
	return "unknown"
}

// LeaseChange is one entry in the lease history of a range. The last MaxLeaseChanges are kept, oldest first.
type LeaseChange struct {
	Event       LeaseEvent
	Epoch       vtop.Epoch
	Holder      vtop.NodeName
	Incarnation vtop.Incarnation
	Reason      string
	// Index is the Raft index of the change. At is for display only: Unix milliseconds.
	Index uint64
	At    int64
}

// Loss is one replica that was marked lost. The last MaxLosses are kept, oldest first.
type Loss struct {
	Replica vtop.Replica
	Reason  string
	Index   uint64
	At      int64
}

// LostOffsets is one recovery from a lost majority (RecoverRange). [From, To) are offsets whose records existed, or
// may have existed, and that the range no longer has. The last MaxLostOffsets are kept, oldest first.
type LostOffsets struct {
	// From is the log end of the kept replica. To is not below From or the floor at that time. If they are equal, no
	// record is known to be lost.
	From, To vtop.Offset
	// Epoch is the last epoch in which a lost record can have been written.
	Epoch vtop.Epoch
	// Kept is the replica from which the range continued.
	Kept vtop.Replica
	// Floor is the floor before the recovery: records in [From, Floor) had been acknowledged.
	Floor  vtop.Offset
	Reason string
	// Index is the Raft index of the recovery. At is for display only: Unix milliseconds.
	Index uint64
	At    int64
}

// Range is the metadata of one range.
type Range struct {
	ID vtop.Range
	// Replicas are in order of their ids.
	Replicas []Replica
	// Target lists the nodes that should have a replica; the first one is the preferred leader. Only SetTargets changes
	// it. The leader of the range then changes Replicas, one at a time, until each node of the target has a voter and no
	// other node has one.
	Target []vtop.NodeName
	// TargetReason says why Target was last changed; empty if it was not changed since the range was created. It is for
	// display only.
	TargetReason string
	// Factor is the replication factor. Target has fewer nodes while the cluster does not have enough.
	Factor int32
	// ConfigVersion rises with each change of the replicas or their roles, and when a replica is marked lost. It starts
	// at 1.
	ConfigVersion uint64

	// Lease is the present lease; zero if no node holds the range.
	Lease vtop.Lease
	// Started says that the epoch of the lease has started to serve: StartEpochs was applied.
	Started bool
	// GrantIndex is the Raft index at which the present lease was granted; fences include it. It is 0 without a lease.
	GrantIndex uint64
	// GrantedAt (Unix milliseconds) and GrantReason are for display only.
	GrantedAt   int64
	GrantReason string
	// LastEpoch is the last epoch of this range. If no lease was ever granted, it is the number above which its epochs
	// begin.
	LastEpoch vtop.Epoch

	// Epochs is the epoch table. Entries that the log start has made unnecessary are removed.
	Epochs vtop.EpochTable
	// Floor is the offset below which all records are committed permanently (I1). Only RecoverRange can lower it.
	Floor vtop.Offset
	// LogStart is at or below Floor, and never falls.
	LogStart vtop.Offset
	// SettleMark is the offset that QuorumPosition must reach before the voters may change again: the leader's log end
	// when it proposed the last change, or the start of the present epoch.
	SettleMark vtop.Offset
	// QuorumPosition is the offset below which a majority of the present voters has all records durable, as reported
	// under the present epoch and configuration; NoOffset before the first report.
	QuorumPosition vtop.Offset
	// LogEnd is the leader's log end as last reported; for display only.
	LogEnd vtop.Offset
	// CatalogueEnd is the end of the last segment that was added to the catalogue; 0 if there was none. Only RecoverRange
	// can lower it.
	CatalogueEnd vtop.Offset
	Compaction   Compaction
	// Acked lists how far voters have acknowledged the log, by replica id: see AckedBy.
	Acked []ReplicaEnd

	Changes []LeaseChange
	Losses  []Loss
	// LostOffsets are the recoveries from a lost majority.
	LostOffsets []LostOffsets
}

// ReplicaEnd is an offset of one replica's log.
type ReplicaEnd struct {
	ID  vtop.ReplicaID
	End vtop.Offset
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
// above the start of a later epoch, those were never committed, and are cut before the replica leads (I8).
func (r *Range) ProvenEnd(end vtop.Offset, last vtop.Epoch) vtop.Offset {
	for _, e := range r.Epochs {
		if e.Epoch > last {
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

// Segment is one entry of the catalogue of sealed segments. It never changes, and its bytes are the same on every
// replica (I9). Compaction replaces it by a segment of a higher generation.
type Segment struct {
	Range vtop.Range
	// Base is the offset of its first record, End the one after its last.
	Base, End vtop.Offset
	// Bytes is the length of its file.
	Bytes int64
	// Root is the BLAKE3 root of its manifest.
	Root [32]byte
	// Generation is 0 unless compaction wrote the segment.
	Generation uint32
	// Epoch is the epoch in which it was registered.
	Epoch vtop.Epoch
	// SealedAt is the time from which retention counts, in Unix milliseconds.
	SealedAt int64
}

// Tombstone remains of a deleted topic. It proves that the topic's directories may be deleted.
type Tombstone struct {
	Topic vtop.TopicID
	Name  string
	// Index is the Raft index of the deletion. DeletedAt is for display only: Unix milliseconds.
	Index     uint64
	DeletedAt int64
}

// Limits (I13). A command that would exceed one is refused with CodeLimit. Histories drop their oldest entry instead.
const (
	MaxNodes          = 1000
	MaxTopics         = 50_000
	MaxRanges         = 200_000
	MaxRangesPerTopic = 10_000
	MaxReplicas       = 16
	MaxConfigKeys     = 128
	MaxLeaseChanges   = 16
	MaxLosses         = 16
	MaxLostOffsets    = 64
	// MaxTombstones is the number of tombstones that are kept; the oldest is removed first. If a node finds directories
	// of a topic whose tombstone was removed, it sets them aside instead of deleting them.
	MaxTombstones = 65_536
	// MaxEpochs limits the epoch table of one range. It has one entry for each leader of which records still exist.
	MaxEpochs = 500_000
	// MaxActiveRepairs limits the number of active repair jobs. New ones are refused until some have ended.
	MaxActiveRepairs = 10_000
	// MaxEndedRepairs is the number of ended repair jobs that are kept; the one that ended first is removed first.
	MaxEndedRepairs = 1000
	// MaxRepairAttempts is how often one job may start before it fails.
	MaxRepairAttempts = 100
	// MaxRepairSources limits each list of sources of one job.
	MaxRepairSources = 16
	// MaxItems is the number of items that one command can have.
	MaxItems = 20_000
	// MaxName limits names and addresses, MaxText reasons, and MaxValue configuration values, in bytes.
	MaxName  = 255
	MaxText  = 1024
	MaxValue = 32 << 10
	// MaxProducerBlock is the largest block of producer ids.
	MaxProducerBlock = 1_000_000
)
