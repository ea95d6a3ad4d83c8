package fsm

import (
	"strings"

	"github.com/vtop-log/vtop"
)

// Everything in this file is immutable once a State that contains it is published, including slices and maps.

// NoOffset means that an offset is not known.
const NoOffset vtop.Offset = -1

// Cluster has the properties of the cluster. The zero value means that the cluster is not bootstrapped yet.
type Cluster struct {
	ID    vtop.ClusterID `cbor:"1,keyasint,omitempty"`
	Level Level          `cbor:"2,keyasint,omitempty"`
	// Generation counts recoveries from a lost quorum, from 1. Every handshake between nodes includes it.
	Generation uint64 `cbor:"3,keyasint,omitempty"`
	// CreatedAt is for display only: Unix milliseconds by the proposer's clock.
	CreatedAt int64 `cbor:"4,keyasint,omitempty"`
	// Heal says whether healing is paused, Balance whether the balancing of replicas and leases is.
	Heal    Pause `cbor:"5,keyasint,omitempty"`
	Balance Pause `cbor:"6,keyasint,omitempty"`
	// OffsetsShown is set by ShowOffsetsTopic.
	OffsetsShown bool `cbor:"7,keyasint,omitempty" since:"shown-offsets-topic"`
}

// Pause says whether an operator has paused an automatic activity of the cluster. During a pause, existing repair jobs
// continue, but no new ones with that origin start.
type Pause struct {
	Paused bool `cbor:"1,keyasint,omitempty"`
	// Why is displayed to operators.
	Why string `cbor:"2,keyasint,omitempty"`
	// Index is the Raft index of the last change, 0 before the first. At is for display only: Unix milliseconds.
	Index uint64 `cbor:"3,keyasint,omitempty"`
	At    int64  `cbor:"4,keyasint,omitempty"`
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

var nodeStateNames = []string{
	NodeActive:   "active",
	NodeDraining: "draining",
	NodeGone:     "gone",
}

// String returns the name that operators see.
func (s NodeState) String() string { return nameOf(s, nodeStateNames) }

// nameOf returns the name of a value of an enumeration that starts at 1.
func nameOf[T ~uint8](v T, names []string) string {
	if v == 0 || int(v) >= len(names) {
		return "unknown"
	}
	return names[v]
}

// Addresses are the host:port addresses at which others reach a node; empty means that the node has no such port.
type Addresses struct {
	Kafka  string `cbor:"1,keyasint,omitempty"`
	Peer   string `cbor:"2,keyasint,omitempty"`
	Gossip string `cbor:"3,keyasint,omitempty"`
	Admin  string `cbor:"4,keyasint,omitempty"`
}

// Identity describes one start of one data directory.
type Identity struct {
	// Storage is created once with the data directory, RaftID once with raft.db.
	Storage vtop.StorageID `cbor:"1,keyasint,omitempty"`
	RaftID  string         `cbor:"2,keyasint,omitempty"`
	// Incarnation counts the starts of the data directory; BootNonce is random for each start. Two starts of an original
	// disk never have the same incarnation, so an equal incarnation with another nonce proves that one of them is a copy.
	Incarnation vtop.Incarnation `cbor:"3,keyasint,omitempty"`
	BootNonce   vtop.UUID        `cbor:"4,keyasint,omitempty"`
	Addresses   Addresses        `cbor:"5,keyasint,omitempty"`
	Rack        string           `cbor:"6,keyasint,omitempty"`
	// MaxLevel is the highest feature level that the build understands.
	MaxLevel Level `cbor:"7,keyasint,omitempty"`
	// Version is the version of the build, for display only.
	Version string `cbor:"8,keyasint,omitempty"`
}

// Node is one registered node.
type Node struct {
	Name     vtop.NodeName `cbor:"1,keyasint,omitempty"`
	Broker   vtop.BrokerID `cbor:"2,keyasint,omitempty"`
	Identity `cbor:"3,keyasint,omitempty"`
	State    NodeState `cbor:"4,keyasint,omitempty"`
	// Pending is another data directory that claims the name while the process of its owner is not alive; otherwise
	// nil. For how long a claim exists, see RegisterNode and DropClaim.
	Pending *Claim `cbor:"5,keyasint,omitempty"`
	// RegisteredAt is for display only: Unix milliseconds.
	RegisteredAt int64 `cbor:"6,keyasint,omitempty"`
	// SilentSince is the time since which no Raft leader has had a heartbeat from this start of the node, in Unix
	// milliseconds. It is 0 unless a leader has recorded a silence.
	SilentSince int64 `cbor:"7,keyasint,omitempty" since:"silent-since"`
	// MoreKafka has the advertised addresses of the node's Kafka listeners after the first, separated by commas. It stays
	// when the node restarts, so that clients of those listeners find the node immediately.
	MoreKafka string `cbor:"8,keyasint,omitempty" since:"kafka-listeners"`
}

// KafkaAddresses returns the advertised address of each Kafka listener, in order.
func (n *Node) KafkaAddresses() []string {
	if n.MoreKafka == "" {
		return []string{n.Addresses.Kafka}
	}
	return append([]string{n.Addresses.Kafka}, strings.Split(n.MoreKafka, ",")...)
}

// Claim is a request of another data directory to take over a node name.
type Claim struct {
	Identity `cbor:"1,keyasint,omitempty"`
	// ClaimedAt is for display only: Unix milliseconds.
	ClaimedAt int64 `cbor:"2,keyasint,omitempty"`
}

// Topic is one topic. If it is deleted and created again, the new topic has another id.
type Topic struct {
	ID   vtop.TopicID `cbor:"1,keyasint,omitempty"`
	Name string       `cbor:"2,keyasint,omitempty"`
	// Config has the values that were set explicitly. Readers add the defaults.
	Config map[string]string `cbor:"3,keyasint,omitempty"`
	// ConfigVersion rises with each change of Config, from 1.
	ConfigVersion uint64 `cbor:"4,keyasint,omitempty"`
	// Ranges is the number of ranges, 1 or more.
	Ranges int32 `cbor:"5,keyasint,omitempty"`
	// CreatedAt is for display only: Unix milliseconds by the proposer's clock.
	CreatedAt int64 `cbor:"6,keyasint,omitempty"`
}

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
	// Replicas are in order of their ids.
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
	// LogStart is at or below Floor, and never falls.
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
	Range vtop.Range `cbor:"1,keyasint,omitempty"`
	// Base is the offset of its first record, End the one after its last.
	Base vtop.Offset `cbor:"2,keyasint,omitempty"`
	End  vtop.Offset `cbor:"3,keyasint,omitempty"`
	// Bytes is the length of its file.
	Bytes int64 `cbor:"4,keyasint,omitempty"`
	// Root is the BLAKE3 root of its manifest.
	Root [32]byte `cbor:"5,keyasint,omitempty"`
	// Generation is 0 unless compaction wrote the segment.
	Generation uint32 `cbor:"6,keyasint,omitempty"`
	// Epoch is the epoch in which it was registered.
	Epoch vtop.Epoch `cbor:"7,keyasint,omitempty"`
	// SealedAt is the time from which retention counts, in Unix milliseconds.
	SealedAt int64 `cbor:"8,keyasint,omitempty"`
}

// Tombstone remains of a deleted topic. It proves that the topic's directories may be deleted.
type Tombstone struct {
	Topic vtop.TopicID `cbor:"1,keyasint,omitempty"`
	Name  string       `cbor:"2,keyasint,omitempty"`
	// Index is the Raft index of the deletion. DeletedAt is for display only: Unix milliseconds.
	Index     uint64 `cbor:"3,keyasint,omitempty"`
	DeletedAt int64  `cbor:"4,keyasint,omitempty"`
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
