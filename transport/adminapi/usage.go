package adminapi

import "time"

// Rates is the traffic per second of Kafka clients over the last ten seconds. Bytes are counted after compression.
type Rates struct {
	ProducedRecords float64 `json:"produced_records_per_second"`
	ProducedBytes   float64 `json:"produced_bytes_per_second"`
	FetchedBytes    float64 `json:"fetched_bytes_per_second"`
}

// Add adds other traffic.
func (r *Rates) Add(more Rates) {
	r.ProducedRecords += more.ProducedRecords
	r.ProducedBytes += more.ProducedBytes
	r.FetchedBytes += more.FetchedBytes
}

// Size is how much a topic or a range holds. A value is Unknown if no replica of some range has reported it.
type Size struct {
	// Bytes is the size of one replica, and DiskBytes that of all replicas whose nodes responded.
	Bytes     int64 `json:"bytes"`
	DiskBytes int64 `json:"disk_bytes"`
	// Records is the number of offsets from the log start to the end. After compaction, fewer records are left.
	Records int64 `json:"records"`
	// TieredBytes is the size of the segments that only the store has. Bytes does not include them.
	TieredBytes int64 `json:"tiered_bytes,omitempty"`
}

// Usage is the size and the traffic of a topic.
type Usage struct {
	Size
	Rates
	// Records is only an upper limit if the topic is Compacted, or has Gaps: offsets that may hold no record for a
	// reader, because of transactions or of earlier compaction.
	Compacted bool `json:"compacted"`
	Gaps      bool `json:"gaps,omitempty"`
	// Silent lists the nodes with replicas of the topic that did not respond. Their traffic is missing.
	Silent []string `json:"silent_nodes,omitempty"`
}

// TopicUsage is a topic with its usage, which is nil if the node that responds is too old to report it.
type TopicUsage struct {
	Topic
	*Usage
}

// RangeUsage is the size and the traffic of one range.
type RangeUsage struct {
	Range int32 `json:"range"`
	Size
	Rates
}

// LocalUsage is one node's part of the usage.
type LocalUsage struct {
	Node string `json:"node"`
	// Topics has the node's replicas by topic id.
	Topics map[string][]LocalReplicaUsage `json:"topics"`
}

// LocalReplicaUsage describes one replica. End is the high watermark, and Unknown unless the node is the leader.
type LocalReplicaUsage struct {
	Range int32 `json:"range"`
	Bytes int64 `json:"bytes"`
	End   int64 `json:"end"`
	Rates Rates `json:"rates,omitzero"`
	// Transactions says that the replica remembers a transactional producer.
	Transactions bool `json:"transactions,omitempty"`
}

// ClientsRequest selects clients.
type ClientsRequest struct {
	// Topic, if set, selects the clients that write or read it, and leaves out their other topics.
	Topic string `query:"topic"`
	// Recent adds the connections with traffic that were closed in the last hour, at most 1,000 for each node.
	Recent bool `query:"recent"`
}

// Clients lists the Kafka clients of the cluster, or of one node.
type Clients struct {
	// Node is the node that responds.
	Node    string        `json:"node"`
	Clients []KafkaClient `json:"clients"`
	// Silent lists the nodes that did not respond. Their connections are missing.
	Silent []string `json:"silent_nodes"`
}

// KafkaClient stands for all connections with the same ClientIdentity.
type KafkaClient struct {
	ClientIdentity
	// Connections counts those that are open. Nodes are where they lead to, including the closed ones.
	Connections int      `json:"connections"`
	Nodes       []string `json:"nodes"`
	// Since is when its oldest connection was opened, and LastRequest when it last sent a request.
	Since       time.Time `json:"since"`
	LastRequest time.Time `json:"last_request"`
	Rates
	Topics []ClientTopic `json:"topics"`
	// TopicsOmitted is true if the client uses more topics than a node keeps track of.
	TopicsOmitted bool `json:"topics_omitted,omitempty"`
}

// ClientIdentity says who a client is. The client chooses its id and the name of its software, and older clients send
// no such name.
type ClientIdentity struct {
	Principal       string `json:"principal"`
	Host            string `json:"host"`
	ClientID        string `json:"client_id"`
	Software        string `json:"software"`
	SoftwareVersion string `json:"software_version"`
}

// ClientTopic is the traffic of a client with one topic. The totals count from the start of its connections.
type ClientTopic struct {
	Topic  string `json:"topic"`
	Writes bool   `json:"writes"`
	Reads  bool   `json:"reads"`
	Rates
	TotalProducedRecords int64 `json:"produced_records"`
	TotalProducedBytes   int64 `json:"produced_bytes"`
	TotalFetchedBytes    int64 `json:"fetched_bytes"`
}
