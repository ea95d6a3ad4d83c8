// Package adminapi defines the API of the admin port: a Route for each call (routes.go), the Client, and the JSON
// types. The JSON field names are a stable interface.
//
// Offsets and counts are -1 where the answering node could not learn them: unknown is never shown as 0 (I12).
package adminapi

import (
	"strings"
	"time"
)

// Unknown is the value of an offset, lag or count that could not be determined.
const Unknown = -1

// Status is the state of the cluster as the answering node sees it.
type Status struct {
	// Summary says in one line whether anything is unavailable, and what to do. Its wording may change.
	Summary string `json:"summary"`
	// Causes condenses Problems into root causes, the most urgent first.
	Causes []Cause `json:"causes"`
	// ClusterID is empty on a node that is in no cluster yet.
	ClusterID    string `json:"cluster_id"`
	Generation   uint64 `json:"generation"`
	FeatureLevel uint32 `json:"feature_level"`
	Version      string `json:"version"`
	// Node is the name of the responding node.
	Node string `json:"node"`
	// Ready: caught up with the metadata; if not, Reason says why.
	Ready        bool   `json:"ready"`
	Reason       string `json:"reason,omitempty"`
	RaftLeader   string `json:"raft_leader"`
	RaftTerm     uint64 `json:"raft_term"`
	AppliedIndex uint64 `json:"applied_index"`
	// Health is "ok", "degraded" (something is in Problems) or "unavailable" (some range takes no writes).
	Health   string    `json:"health"`
	Problems []Problem `json:"problems"`
	Counts   Counts    `json:"counts"`
	// Nodes lists all nodes. PendingNodes want to join under a name that belongs to another data directory.
	Nodes        []Node        `json:"nodes"`
	PendingNodes []PendingNode `json:"pending_nodes"`
	// LostReplicas may have lost data, and no longer vote (I10).
	LostReplicas []LostReplica `json:"lost_replicas"`
	// StalledDisks are nodes whose data disk does not finish writes.
	StalledDisks []StalledDisk `json:"stalled_disks"`
	// Recoveries lists the runs of vtopd recover, oldest first.
	Recoveries []Recovery `json:"recoveries"`
	// Access is missing while the node is not ready.
	Access *ACLStatus `json:"access,omitempty"`
	// Upgrade says in one line that versions differ, or that an upgrade can be finalized. Neither is a problem.
	Upgrade string `json:"upgrade,omitempty"`
	// Backup says in one line how old the last complete backup is. It is empty if the cluster never had a store.
	Backup string `json:"backup,omitempty"`
	// Tiering names the settings for tiering that cannot work, and a running copy of restored records. Neither is a
	// problem.
	Tiering []string `json:"tiering,omitempty"`
	// Notes name what an operator should know, but is no problem: a setting without effect, or paused balancing.
	Notes []string `json:"notes,omitempty"`
	// SetAside is missing if the nodes that answered have set nothing aside.
	SetAside *SetAsideSummary `json:"set_aside,omitempty"`
}

// Recovery is one run of vtopd recover.
type Recovery struct {
	// Generation is in text form, such as 2-8f3a01c2.
	Generation string `json:"generation"`
	// Node is the node whose disk the metadata came from, Lost those that were given up.
	Node string    `json:"node"`
	Lost []string  `json:"lost"`
	At   time.Time `json:"at"`
	// Truncated ranges continued from one replica and may lack acknowledged records; Unavailable ones had no usable
	// replica on that disk.
	Truncated   int `json:"truncated"`
	Unavailable int `json:"unavailable"`
}

// Cause is a root cause of one or more problems.
type Cause struct {
	// Kind is one of the kinds of Problem.
	Kind    string `json:"kind"`
	Message string `json:"message"`
	Hint    string `json:"hint,omitempty"`
	// Symptoms are expected to end when the cause is fixed.
	Symptoms []string `json:"symptoms,omitempty"`
}

// Problem is one thing an operator should know.
type Problem struct {
	// Kind is a fixed word, such as node_down, disk_full or range_unavailable.
	Kind    string `json:"kind"`
	Subject string `json:"subject"`
	Message string `json:"message"`
	Hint    string `json:"hint,omitempty"`
	// Node is set if the problem is on one node.
	Node string `json:"node,omitempty"`
	// Range is set if the problem is one of a replica or a repair, whose subject names more than the range.
	Range string `json:"range,omitempty"`
}

// Counts are totals over the cluster.
type Counts struct {
	Nodes             int `json:"nodes"`
	NodesAlive        int `json:"nodes_alive"`
	Topics            int `json:"topics"`
	Ranges            int `json:"ranges"`
	RangesServing     int `json:"ranges_serving"`
	RangesPromoting   int `json:"ranges_promoting"`
	RangesUnavailable int `json:"ranges_unavailable"`
	// RangesUnknown is the part of RangesUnavailable that may take writes: the responding node cannot know.
	RangesUnknown int `json:"ranges_unknown,omitempty"`
}

// Values of Node.Condition.
const (
	NodeUp          = "up"
	NodeStarting    = "starting"    // its process has just started
	NodeDown        = "down"        // its machine refuses connections, so vtopd is not running
	NodeUnreachable = "unreachable" // there is no response at all, so vtopd may or may not be running
	NodeCutOff      = "cut-off"     // vtopd is running, but its heartbeats do not arrive
	NodeUnfit       = "unfit"       // vtopd is running, but may not hold leases
)

// Node is one line of the node list.
type Node struct {
	Name string `json:"name"`
	// ID is the broker id that Kafka clients see.
	ID int32 `json:"id"`
	// State is active, draining or gone.
	State string `json:"state"`
	Alive bool   `json:"alive"`
	// Condition is NodeUp, or the reason why the node is not alive.
	Condition string `json:"condition"`
	// Starting: it is not alive yet because its process has just started, UptimeMS ago.
	Starting bool `json:"starting,omitempty"`
	// UptimeMS is -1 if the node did not answer.
	UptimeMS    int64  `json:"uptime_ms"`
	Incarnation uint64 `json:"incarnation"`
	KafkaAddr   string `json:"kafka_addr"`
	PeerAddr    string `json:"peer_addr"`
	GossipAddr  string `json:"gossip_addr"`
	AdminAddr   string `json:"admin_addr"`
	// MoreKafkaAddrs has the addresses of the Kafka listeners after the first, separated by commas.
	MoreKafkaAddrs string `json:"more_kafka_addrs,omitempty"`
	// RaftRole is leader, voter, nonvoter or none.
	RaftRole string `json:"raft_role"`
	Leases   int    `json:"leases"`
	Replicas int    `json:"replicas"`
	// CoordinatorSlots is the number of consumer group slots that the node holds, out of 64.
	CoordinatorSlots int    `json:"coordinator_slots"`
	Rack             string `json:"rack,omitempty"`
	StorageID        string `json:"storage_id"`
	Version          string `json:"version,omitempty"`
	// LastSeenMS is the time since the responding node or the Raft leader last had contact with the node; -1 if never.
	LastSeenMS int64 `json:"last_seen_ms"`
	// DiskState is ok, stalled, full, failed or unknown.
	DiskState string `json:"disk_state"`
	FreeBytes int64  `json:"free_bytes"`
	// AllowsDrills is true if the node reported that it runs with --allow-drills. ReturnsBy describes how it is
	// restarted.
	AllowsDrills bool   `json:"allows_drills"`
	ReturnsBy    string `json:"returns_by,omitempty"`
}

// PendingNode wants to join under a name that belongs to another data directory.
type PendingNode struct {
	Name            string `json:"name"`
	StorageID       string `json:"storage_id"`
	HolderStorageID string `json:"holder_storage_id"`
	PeerAddr        string `json:"peer_addr"`
	Reason          string `json:"reason"`
	Hint            string `json:"hint"`
}

// LostReplica is a replica that does not vote.
type LostReplica struct {
	Topic     string `json:"topic"`
	Range     int32  `json:"range"`
	Node      string `json:"node"`
	ReplicaID uint64 `json:"replica_id"`
	Reason    string `json:"reason"`
}

// StalledDisk is a data disk that does not finish writes.
type StalledDisk struct {
	Node      string `json:"node"`
	StalledMS int64  `json:"stalled_ms"`
	Reason    string `json:"reason"`
}

// Topic is one topic.
type Topic struct {
	Name   string `json:"name"`
	ID     string `json:"id"`
	Ranges int    `json:"ranges"`
	// Replicas is the current number of replicas of range 0. ReplicationFactor is the target for each range.
	Replicas          int               `json:"replicas"`
	ReplicationFactor int               `json:"replication_factor"`
	Config            map[string]string `json:"config"`
	// Defaults are the cluster defaults. They apply to the settings that Config does not have.
	Defaults map[string]string `json:"defaults,omitempty"`
	// SourceCluster is set for an imported topic, which is closed to producers. Import is set while one copies it.
	SourceCluster string `json:"source_cluster,omitempty"`
	Import        string `json:"import,omitempty"`
	// BacklogOf lists the slowest groups of a topic that was imported, as long as retention waits for them.
	BacklogOf []string `json:"backlog_of,omitempty"`
}

// TopicDetail is a topic with its ranges.
type TopicDetail struct {
	Topic
	Leases []Lease `json:"leases"`
	// Changing lists the ranges whose replicas differ from their target.
	Changing []ChangingRange `json:"changing"`
	// Compaction has one entry per range if the topic is compacted.
	Compaction []Compaction `json:"compaction,omitempty"`
	// Settings has every value in effect, with its source.
	Settings []Setting `json:"settings,omitempty"`
	// DeadLettersOf lists the groups that name the topic for their dead letters.
	DeadLettersOf []string `json:"dead_letters_of,omitempty"`
	// Usage and RangeUsage are set by GetTopic only.
	*Usage
	RangeUsage []RangeUsage `json:"range_usage,omitempty"`
}

// Compaction describes the sealed segments of a compacted range. Sizes are those of one replica.
type Compaction struct {
	Range string `json:"range"`
	// Below the offset CompactedTo, each key has at most one record.
	CompactedTo    int64 `json:"compacted_to"`
	CompactedBytes int64 `json:"compacted_bytes"`
	DirtyBytes     int64 `json:"dirty_bytes"`
	// SavedBytes is the total that all passes have removed.
	SavedBytes int64 `json:"saved_bytes"`
	// Due reports whether a pass is running or waiting for its turn.
	Due bool `json:"due"`
	// NextPass is when a pass is or was due, and Reason says why. It is nil if more data must be sealed first.
	NextPass *time.Time `json:"next_pass"`
	Reason   string     `json:"reason"`
}

// ChangingRange compares the replicas of a range with its target.
type ChangingRange struct {
	Range             string `json:"range"`
	ReplicationFactor int    `json:"replication_factor"`
	// Replicas lists the nodes that have a voting replica. Target lists the nodes that should have one.
	Replicas []string `json:"replicas"`
	Target   []string `json:"target"`
	// Reason says how far the change is, or why it has to wait.
	Reason string `json:"reason"`
}

// AlterTopicRequest changes a topic.
type AlterTopicRequest struct {
	TopicRequest
	// ReplicationFactor is the desired number of replicas of each range.
	ReplicationFactor int `json:"replication_factor"`
}

// ConfigureTopicRequest changes settings of a topic. Settings that it does not name keep their values.
type ConfigureTopicRequest struct {
	TopicRequest
	// Set has the new values, under Kafka's names, such as retention.ms.
	Set map[string]string `json:"set,omitempty"`
	// Delete lists the settings to reset to their defaults.
	Delete []string `json:"delete,omitempty"`
}

func (req *ConfigureTopicRequest) check() error {
	for _, name := range req.Delete {
		if _, ok := req.Set[name]; ok {
			return Errorf(CodeInvalid, "can't both set and delete %s: choose one", name)
		}
	}
	return nil
}

// CreateTopicRequest describes a new topic. Ranges and Replicas 0 mean the cluster's defaults.
type CreateTopicRequest struct {
	// Name is the name of the new topic.
	Name string `json:"name"`
	// Ranges is the number of its ranges (Kafka's partitions).
	Ranges int `json:"ranges"`
	// Replicas is the number of replicas of each range.
	Replicas int `json:"replicas"`
	// Config has the topic's own settings, under Kafka's names, such as retention.ms.
	Config map[string]string `json:"config,omitempty"`
}

// LeasesRequest names up to 25 ranges: TOPIC/N with commas between them.
type LeasesRequest struct {
	// Ranges is a list such as orders/0,orders/1.
	Ranges string `query:"ranges"`
}

func (r LeasesRequest) check() error {
	const most = 25 // more long names would not fit into the URL of a call between nodes
	if n := strings.Count(r.Ranges, ",") + 1; n > most {
		return Errorf(CodeInvalid, "%d ranges: want at most %d in one call", n, most)
	}
	return nil
}

// Outage names a range that takes no writes.
type Outage struct {
	Topic string `json:"topic"`
	Range int32  `json:"range"`
}

// Lease is one line of the lease list: one range.
type Lease struct {
	Topic string `json:"topic"`
	Range int32  `json:"range"`
	// Holder is empty while nobody holds the lease.
	Holder string `json:"holder"`
	// Epoch is the number of the lease: Kafka's leader epoch.
	Epoch int32 `json:"epoch"`
	// State is serving, promoting, unavailable or none.
	State  string `json:"state"`
	Reason string `json:"reason,omitempty"`
	// Floor is the high watermark as last recorded in the metadata.
	Floor int64 `json:"floor"`
	// HighWatermark is the offset below which a majority has synced all records.
	HighWatermark int64 `json:"high_watermark"`
	// LogEnd is the next offset that the leader will write.
	LogEnd int64 `json:"log_end"`
	// LogStart is the oldest offset that the range still has.
	LogStart int64 `json:"log_start"`
	// Gaps are the offsets that the range has skipped after a loss. They are neither records nor lag.
	Gaps []OffsetSpan `json:"gaps,omitempty"`
	// Needs says what the range needs to take writes again, for example "n2 or n4"; empty if it takes writes. A range
	// whose leader still serves reads has the state serving.
	Needs string `json:"needs,omitempty"`
	// Uncertain is set with Needs if the range may take writes nevertheless: the responding node cannot know.
	Uncertain bool `json:"uncertain,omitempty"`
	// Replicas are voters first, in preferred order, then learners.
	Replicas []Replica `json:"replicas"`
}

// Replica is one node's copy of a range.
type Replica struct {
	Node string `json:"node"`
	// Role is voter or learner.
	Role string `json:"role"`
	// State is leading, following, catching-up, receiving (a repair is copying its segments), damaged (a sealed segment
	// is unusable), lost, offline or unknown.
	State string `json:"state"`
	// LogEnd is the next offset that the replica will write.
	LogEnd    int64  `json:"log_end"`
	Lag       int64  `json:"lag"`
	ReplicaID uint64 `json:"replica_id"`
	// DurableEnd is the offset below which the replica has synced all records.
	DurableEnd int64  `json:"durable_end"`
	Reason     string `json:"reason,omitempty"`
}

// LeaseDetail is what `vtopctl lease show` prints.
type LeaseDetail struct {
	Lease
	TopicID     string `json:"topic_id"`
	Incarnation uint64 `json:"incarnation"`
	// Since is when the lease was granted, by the granting node's clock; Why says for what reason.
	Since time.Time `json:"since"`
	Why   string    `json:"why"`
	// TimeLeftMS is by the holder's own clock; -1 if the holder could not be asked.
	TimeLeftMS    int64         `json:"time_left_ms"`
	ConfigVersion uint64        `json:"config_version"`
	Epochs        []EpochStart  `json:"epochs"`
	Changes       []LeaseChange `json:"changes"`
	// Losses are the recoveries from a lost majority, oldest first.
	Losses []Loss `json:"losses,omitempty"`
}

// Loss records a recovery of a range from one replica. The offsets in [From, To) were lost.
type Loss struct {
	From int64 `json:"from"`
	To   int64 `json:"to"`
	// Floor is the committed floor before the recovery.
	Floor int64 `json:"floor"`
	// Epoch is the last under which a lost record can have been written.
	Epoch int32 `json:"epoch"`
	// Kept is the node whose replica was kept.
	Kept   string    `json:"kept"`
	Reason string    `json:"reason"`
	At     time.Time `json:"at"`
}

// EpochStart is one entry of the epoch table.
type EpochStart struct {
	Epoch int32 `json:"epoch"`
	Start int64 `json:"start"`
}

// LeaseChange is one of the last changes of a lease, newest first.
type LeaseChange struct {
	Epoch  int32     `json:"epoch"`
	Holder string    `json:"holder"`
	At     time.Time `json:"at"`
	Why    string    `json:"why"`
	// Start is the offset at which the epoch began to serve; -1 if it never did.
	Start int64 `json:"start"`
}

// TransferRequest names the new holder of a lease.
type TransferRequest struct {
	RangeRequest
	// To is the name of a node that has a voting replica of the range.
	To string `json:"to"`
}

func (req *TransferRequest) check() error {
	if req.To == "" {
		return Errorf(CodeInvalid, "no node to transfer to").WithHint("add --to NODE")
	}
	return nil
}

// SegmentsRequest asks for the segments of a range on a node, or on the holder of the lease if Node is empty.
type SegmentsRequest struct {
	RangeRequest
	// Node is the name of a node that has a replica of the range.
	Node string `query:"node"`
}

// SegmentTiered is the state of a segment that only the store has.
const SegmentTiered = "tiered"

// Segment is one line of the segment list of one replica.
type Segment struct {
	Node      string `json:"node"`
	Base      int64  `json:"base"`
	End       int64  `json:"end"`
	SizeBytes int64  `json:"size_bytes"`
	// State is tail, closed, sealed or damaged; or SegmentTiered, without a Node, and with the key of its object as File.
	State string `json:"state"`
	// Root is the BLAKE3 root in hexadecimal; empty before sealing.
	Root string `json:"root,omitempty"`
	// Catalogued is true if the cluster's metadata lists the segment.
	Catalogued bool      `json:"catalogued"`
	SealEpoch  int32     `json:"seal_epoch,omitempty"`
	SealedAt   time.Time `json:"sealed_at,omitzero"`
	File       string    `json:"file,omitempty"`
	Reason     string    `json:"reason,omitempty"`
}
