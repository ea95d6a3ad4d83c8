package adminapi

// Local is what one node alone knows. Nodes ask one another for it, so that any of them can answer for the cluster;
// it is no part of what operators' scripts rely on.
type Local struct {
	// Node is empty while the process has not opened its data directory; then only UptimeMS and Reason are set.
	Node string `json:"node"`
	// StorageID and Generation say which disk answers, and for which generation of the cluster.
	StorageID  string `json:"storage_id"`
	Generation uint64 `json:"generation"`
	// UptimeMS is how long ago the process started. Reason says what it waits for; empty once it serves.
	UptimeMS int64  `json:"uptime_ms"`
	Reason   string `json:"reason,omitempty"`
	// RaftLeader: this node is the Raft leader, and its Verdicts and Stuck count.
	RaftLeader bool           `json:"raft_leader"`
	Verdicts   []LocalVerdict `json:"verdicts"`
	// Stuck says why ranges have no holder.
	Stuck []LocalStuck `json:"stuck"`
	// Ranges are the replicas of this node.
	Ranges []LocalRange `json:"ranges"`
	// Problems are those that only this node sees.
	Problems []Problem `json:"problems"`
	// GossipFaults are the gossip ports that this node can't reach.
	GossipFaults []LocalGossipFault `json:"gossip_faults,omitempty"`
	// Healing is what this node, being Raft leader, does about replicas that are missing.
	Healing *LocalHealing `json:"healing,omitempty"`
	// Drills is set if this process was started with --allow-drills.
	Drills *LocalDrills `json:"drills,omitempty"`
	// FullDisk is set while this node accepts no records because there is no space.
	FullDisk *LocalFullDisk `json:"full_disk,omitempty"`
	// ClusterProblems are those that this node found as the Raft leader, and that belong to no single node.
	ClusterProblems []Problem `json:"cluster_problems,omitempty"`
}

// LocalFullDisk is a data disk without room for records.
type LocalFullDisk struct {
	Path string `json:"path"`
	// FreeBytes are left on the disk, NeededBytes have to be free before records are accepted.
	FreeBytes   uint64 `json:"free_bytes"`
	NeededBytes uint64 `json:"needed_bytes"`
	// RaftBytes is how much Raft's log can still take on this disk.
	RaftBytes int64 `json:"raft_bytes"`
}

// LocalVerdict is what the node believes of another.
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
}

// LocalGossipFault is a gossip port that does not answer the node, although its owner answers on the peer port.
type LocalGossipFault struct {
	Node    string `json:"node"`
	Address string `json:"address"`
	// UDP and TCP tell which of the two fails.
	UDP    bool   `json:"udp"`
	TCP    bool   `json:"tcp"`
	Reason string `json:"reason"`
}

// LocalHealing is how many repairs the Raft leader starts at a time, and which ranges want a replica and get none.
type LocalHealing struct {
	Limit int          `json:"limit"`
	Stuck []LocalStuck `json:"stuck"`
}

// LocalStuck is a range that has no holder, or no place for a replica.
type LocalStuck struct {
	TopicID string `json:"topic_id"`
	Range   int32  `json:"range"`
	Reason  string `json:"reason"`
}

// LocalRange is one replica of the node, and if the node leads the range, what it knows of the others.
type LocalRange struct {
	TopicID   string `json:"topic_id"`
	Range     int32  `json:"range"`
	ReplicaID uint64 `json:"replica_id"`
	// Role is the replica's word for what it does: leading, following, promoting, receiving, damaged, lost, failed,
	// idle.
	Role          string `json:"role"`
	Epoch         int32  `json:"epoch"`
	Reason        string `json:"reason,omitempty"`
	HighWatermark int64  `json:"high_watermark"`
	LogEnd        int64  `json:"log_end"`
	DurableEnd    int64  `json:"durable_end"`
	LogStart      int64  `json:"log_start"`
	// TimeLeftMS of the lease by this node's clock; -1 unless it leads.
	TimeLeftMS int64          `json:"time_left_ms"`
	Followers  []LocalReplica `json:"followers,omitempty"`
}

// LocalReplica is another replica as its leader sees it.
type LocalReplica struct {
	ReplicaID  uint64 `json:"replica_id"`
	State      string `json:"state"`
	LogEnd     int64  `json:"log_end"`
	DurableEnd int64  `json:"durable_end"`
	Reason     string `json:"reason,omitempty"`
}
