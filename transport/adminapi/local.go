package adminapi

import "github.com/vtop-log/vtop"

// LocalRequest selects the ranges that a node reports. Without parameters, it selects none.
type LocalRequest struct {
	// Topics asks for Local.Ranges of some topics: their names with commas between them, or AllTopics.
	Topics string `query:"topics"`
	// Only limits Topics to some ranges: TOPIC/N with commas between them. Older nodes ignore it.
	Only string `query:"only"`
	// Bounds asks for only the Local.Leases and Local.Bounds of Topics, which are much smaller. Older nodes ignore it.
	Bounds bool `query:"bounds"`
	// Leases asks for Local.Leases.
	Leases bool `query:"leases"`
	// Readers asks for Local.Forecasts and Local.Rebalances.
	Readers bool `query:"readers"`
	// Producers asks for Local.Producers.
	Producers bool `query:"producers"`
	// SetAside asks for Local.SetAside. Older nodes ignore it.
	SetAside bool `query:"set_aside"`
	// Queue asks for Local.Unfinished of the share group with this id.
	Queue string `query:"queue"`
	// KafkaProbes asks for Local.KafkaProbes. Older nodes ignore it.
	KafkaProbes bool `query:"kafka_probes"`
}

// AllTopics is not a valid topic name.
const AllTopics = "*"

// Local is the state that only one node knows. Nodes request it from each other, so that any node can report on the
// cluster. It is not a stable interface for scripts.
type Local struct {
	// Node is empty while the process has not opened its data directory; then only UptimeMS, Reason, FullDisk and
	// Passwords are set.
	Node string `json:"node"`
	// StorageID and Generation identify the node's disk and its cluster generation.
	StorageID  string `json:"storage_id"`
	Generation uint64 `json:"generation"`
	// RaftServerID changes when the node loses its Raft data. It is empty until that data is open.
	RaftServerID string `json:"raft_server_id,omitempty"`
	// UptimeMS is how long ago the process started. Reason says what it waits for; empty once it serves.
	UptimeMS int64  `json:"uptime_ms"`
	Reason   string `json:"reason,omitempty"`
	// RaftLeader is true on the Raft leader. Only its Verdicts and Stuck are authoritative.
	RaftLeader bool           `json:"raft_leader"`
	Verdicts   []LocalVerdict `json:"verdicts"`
	// RaftLeaderContact is true if the node has just had a message from the Raft leader, or is that leader.
	RaftLeaderContact bool `json:"raft_leader_contact,omitempty"`
	// MovesDrainedVotes is false in the response of an older vtopd, which as the Raft leader leaves a drained node its
	// vote.
	MovesDrainedVotes bool `json:"moves_drained_votes,omitempty"`
	// BootstrapExpect is the node's --bootstrap-expect if it has --throwaway and no --bootstrap-permit, or else 0.
	BootstrapExpect int `json:"bootstrap_expect,omitempty"`
	// Join is the node's --join.
	Join []string `json:"join,omitempty"`
	// Stuck says why ranges have no holder.
	Stuck RangeGroups[string] `json:"stuck"`
	// Ranges are the replicas of this node.
	Ranges []LocalRange `json:"ranges"`
	// Leases summarizes the ranges whose lease this node holds.
	Leases RangeGroups[LocalLease] `json:"leases"`
	// Bounds has the offsets of the ranges in Leases, by topic id.
	Bounds map[string][]LocalBounds `json:"bounds,omitempty"`
	// Problems are those that only this node sees.
	Problems []Problem `json:"problems"`
	// GossipFaults are the gossip ports that this node can't reach.
	GossipFaults []LocalGossipFault `json:"gossip_faults,omitempty"`
	// KafkaProbes are this node's attempts to connect to the Kafka addresses of other nodes.
	KafkaProbes []LocalKafkaProbe `json:"kafka_probes,omitempty"`
	// Healing is the state of automatic repairs. Only the Raft leader sets it.
	Healing *LocalHealing `json:"healing,omitempty"`
	// Drills is set if this process was started with --allow-drills.
	Drills *LocalDrills `json:"drills,omitempty"`
	// FullDisk is set while this node accepts no records because there is no space.
	FullDisk *LocalFullDisk `json:"full_disk,omitempty"`
	// VolatileDirs were in memory when the process started. An older vtopd does not report them.
	VolatileDirs []LocalVolatileDir `json:"volatile_dirs,omitempty"`
	// Passwords is nil in the response of an older vtopd.
	Passwords *LocalPasswords `json:"passwords,omitempty"`
	// LargestTopics use the most space on this node, the largest first. It is set only with FullDisk.
	LargestTopics []LocalTopicSize `json:"largest_topics,omitempty"`
	// SetAside is set if it was asked for, and the node has set something aside.
	SetAside *SetAsideSummary `json:"set_aside,omitempty"`
	// ClusterProblems are those that this node found as the Raft leader, and that belong to no single node.
	ClusterProblems []Problem `json:"cluster_problems,omitempty"`
	// Forecasts are for the ranges that this node leads, and Rebalances are the long ones among the groups that it
	// coordinates. Both are set only if the request has Readers.
	Forecasts  []Forecast   `json:"forecasts,omitempty"`
	Rebalances []LocalGroup `json:"rebalances,omitempty"`
	// Producers are the transactional producers that are connected to this node, or recently were.
	Producers []LocalProducer `json:"producers,omitempty"`
	// Unfinished has the ranges that this node leads, and in which that group has a backlog.
	Unfinished []LocalUnfinished `json:"unfinished,omitempty"`
}

// LocalPasswords says what the settings of a node mean for users with passwords.
type LocalPasswords struct {
	// Accepted is true if a Kafka listener takes SCRAM or PLAIN.
	Accepted bool `json:"accepted"`
	// Omitted is true if the node has a store but no backup key, so that its backups lack the passwords.
	Omitted bool `json:"omitted,omitempty"`
	// NeedsKey is true if they are omitted, and the node does not have --backup-without-passwords.
	NeedsKey bool `json:"needs_key,omitempty"`
	// KeyID is a fingerprint of the backup key, if the node has a key and a store.
	KeyID string `json:"key_id,omitempty"`
}

// LocalBounds has the number of a range, its log start and its high watermark.
type LocalBounds [3]int64

// LocalFullDisk is a data disk without room for records.
type LocalFullDisk struct {
	Path string `json:"path"`
	// FreeBytes are left on the disk, NeededBytes have to be free before records are accepted, or before
	// a process starts that has not opened its data directory.
	FreeBytes   uint64 `json:"free_bytes"`
	NeededBytes uint64 `json:"needed_bytes"`
	// RaftBytes is how much Raft's log can still take on this disk.
	RaftBytes int64 `json:"raft_bytes"`
}

// LocalVolatileDir is a directory whose files a reboot loses. Setting is the flag of vtopd that leads to it.
type LocalVolatileDir struct {
	Setting    string `json:"setting"`
	Path       string `json:"path"`
	FileSystem string `json:"file_system"`
}

// LocalTopicSize is the size of a topic's replicas on one node.
type LocalTopicSize struct {
	Topic string `json:"topic"`
	Bytes int64  `json:"bytes"`
}

// LocalVerdict is the node's view of another node's health.
type LocalVerdict struct {
	// Incarnation is the one that sent the last heartbeat; 0 if no heartbeat has arrived.
	Incarnation uint64 `json:"incarnation"`

	Node          string `json:"node"`
	Alive         bool   `json:"alive"`
	Reason        string `json:"reason,omitempty"`
	SilentMS      int64  `json:"silent_ms"`
	DiskStalledMS int64  `json:"disk_stalled_ms"`
	DiskFailing   bool   `json:"disk_failing"`
	NoSpace       bool   `json:"no_space"`
	FreeBytes     int64  `json:"free_bytes"`
	// Disk is zero unless the node's disk is slow, or recently was.
	Disk LocalDisk `json:"disk,omitzero"`
}

// LocalDisk compares the speed of a node's disk with that of the other nodes.
type LocalDisk struct {
	// SyncUS is its recent sync time in microseconds, and OthersUS the median of the other nodes.
	SyncUS   int64 `json:"sync_us"`
	OthersUS int64 `json:"others_us"`
	// Long: its syncs have been long for a while. Slow: they are also much longer than those of the others.
	Long bool `json:"long"`
	Slow bool `json:"slow"`
	// Demoted: the node gives up its leases and groups, until its disk has been normal for ReturnsMS.
	Demoted   bool  `json:"demoted"`
	ReturnsMS int64 `json:"returns_ms"`
	// FollowsLoad: a slow node keeps its leases, because moving them has only moved the slowness.
	FollowsLoad bool `json:"follows_load"`
}

// LocalGossipFault is a gossip port that does not answer the node, although its owner answers on the peer port.
type LocalGossipFault struct {
	Node    string `json:"node"`
	Address string `json:"address"`
	// UDP and TCP are true if that protocol fails.
	UDP    bool   `json:"udp"`
	TCP    bool   `json:"tcp"`
	Reason string `json:"reason"`
}

// LocalKafkaProbe is an attempt to connect to an advertised Kafka address.
type LocalKafkaProbe struct {
	Node string `json:"node"`
	// Listener is 0 for the first listener.
	Listener int `json:"listener"`
	// Failure is empty if the address accepts connections.
	Failure string `json:"failure,omitempty"`
}

// LocalHealing contains the Raft leader's limit of concurrent repairs, and the ranges that can't get a missing
// replica.
type LocalHealing struct {
	Limit int                 `json:"limit"`
	Stuck RangeGroups[string] `json:"stuck"`
	// Balancing is missing in the response of an older vtopd.
	Balancing *LocalBalancing `json:"balancing,omitempty"`
}

// LocalBalancing says when the Raft leader can start the next move.
type LocalBalancing struct {
	// Blocked is a reason that time alone does not end.
	Blocked string `json:"blocked,omitempty"`
	// NextMS is the time until the next round. Retrying: that is later than usual, because of recent attempts.
	NextMS   int64 `json:"next_ms"`
	Retrying bool  `json:"retrying,omitempty"`
	// SettlingMS has the time until a node can get replicas, if it has not been healthy for HomeAfterMS.
	SettlingMS  map[string]int64 `json:"settling_ms,omitempty"`
	HomeAfterMS int64            `json:"home_after_ms"`
}

// RangeGroups has a value for each of many ranges. It stores each distinct value once, so that a range takes only a
// few bytes, even if all ranges have a problem.
type RangeGroups[T comparable] []rangeGroup[T]

type rangeGroup[T any] struct {
	Value T `json:"value"`
	// Ranges has the range numbers by topic id.
	Ranges map[string][]int32 `json:"ranges"`
}

// GroupRanges groups ranges by their values.
func GroupRanges[T comparable](values map[vtop.Range]T) (out RangeGroups[T]) {
	groups := map[T]map[string][]int32{}
	for r, value := range values {
		if groups[value] == nil {
			groups[value] = map[string][]int32{}
			out = append(out, rangeGroup[T]{value, groups[value]})
		}
		topic := r.Topic.String()
		groups[value][topic] = append(groups[value][topic], r.Index)
	}
	return out
}

// ByRange reverses GroupRanges. It skips invalid topic ids.
func (groups RangeGroups[T]) ByRange() map[vtop.Range]T {
	out := map[vtop.Range]T{}
	for _, g := range groups {
		for topic, indexes := range g.Ranges {
			if id, err := vtop.ParseUUID(topic); err == nil {
				for _, index := range indexes {
					out[vtop.Range{Topic: id, Index: index}] = g.Value
				}
			}
		}
	}
	return out
}

// LocalLease is the part of a holder's LocalRange that decides whether the range is available. It has no offsets, so
// most ranges have the same value.
type LocalLease struct {
	Role       string `json:"role"`
	Epoch      int32  `json:"epoch"`
	TimeLeftMS int64  `json:"time_left_ms"`
	Damaged    bool   `json:"damaged"`
	// NotFollowing names the nodes whose voters do not follow the leader because of an error. Connecting names those
	// that have not answered the leader yet. Each name ends with a newline.
	NotFollowing string `json:"not_following"`
	Connecting   string `json:"connecting"`
}

// LocalRange describes one replica on the node. On the leader it also describes the followers.
type LocalRange struct {
	TopicID   string `json:"topic_id"`
	Range     int32  `json:"range"`
	ReplicaID uint64 `json:"replica_id"`
	// Role is leading, following, promoting, receiving, damaged, lost, failed or idle.
	Role          string `json:"role"`
	Epoch         int32  `json:"epoch"`
	Reason        string `json:"reason,omitempty"`
	HighWatermark int64  `json:"high_watermark"`
	LogEnd        int64  `json:"log_end"`
	DurableEnd    int64  `json:"durable_end"`
	LogStart      int64  `json:"log_start"`
	// TimeLeftMS is the remaining lease time by this node's clock, or -1 if the node is not the leader.
	TimeLeftMS int64          `json:"time_left_ms"`
	Followers  []LocalReplica `json:"followers,omitempty"`
	Holes      []LocalHole    `json:"holes,omitempty"`
}

// LocalHole is a damaged or missing sealed segment. End is the first offset after it.
type LocalHole struct {
	Base int64 `json:"base"`
	End  int64 `json:"end"`
}

// LocalReplica is another replica as its leader sees it.
type LocalReplica struct {
	ReplicaID  uint64 `json:"replica_id"`
	State      string `json:"state"`
	LogEnd     int64  `json:"log_end"`
	DurableEnd int64  `json:"durable_end"`
	Reason     string `json:"reason,omitempty"`
}
