package adminapi

import "time"

// Backups describes the cluster's backups, from the metadata and from the settings of the responding node.
type Backups struct {
	// Store is the URL of the node's store, or empty if it has none.
	Store      string `json:"store"`
	ClusterID  string `json:"cluster_id"`
	IntervalMS int64  `json:"interval_ms"`
	KeepMS     int64  `json:"keep_ms"`
	// Off says why the node takes no backups; empty if it does.
	Off string `json:"off,omitempty"`
	// UsersWithoutPassword counts the users whose passwords a restore may lack, because a node has no key or another one.
	UsersWithoutPassword int `json:"users_without_password"`
	// Points are the kept points, oldest first. Last is the one that was finished last, and LastComplete the last one
	// that is not partial.
	Points       []Point `json:"points"`
	Last         *Point  `json:"last,omitempty"`
	LastComplete *Point  `json:"last_complete,omitempty"`
	// BeforeLosses has the last and the last complete point before each recent loss of records, the latest loss first.
	BeforeLosses []Point `json:"before_losses,omitempty"`
	// OtherStores has the nodes that have not found the last point in their own store.
	OtherStores []NodeStoreCheck `json:"other_stores,omitempty"`
	// Running says that a backup is being taken. It has uploaded UploadedBytes, and at least WaitingBytes are left.
	Running       bool  `json:"running"`
	UploadedBytes int64 `json:"uploaded_bytes"`
	WaitingBytes  int64 `json:"waiting_bytes"`
	// Failure says why the last attempt failed or is partial. FailedIndex is the Raft index at which it started.
	Failure     string `json:"failure,omitempty"`
	FailedIndex uint64 `json:"failed_index,omitempty"`
	// Stuck says why expired points are not deleted.
	Stuck string `json:"stuck,omitempty"`
	// ExpiredPoints counts the points that have expired but are not deleted yet, usually because the bucket locks them.
	ExpiredPoints int `json:"expired_points,omitempty"`
	// Undelete says that a topic that is deleted through this node gets a last point. DeletedTopics wait for theirs.
	Undelete      bool     `json:"undelete"`
	DeletedTopics []string `json:"deleted_topics,omitempty"`
}

// Point is one backup of a cluster.
type Point struct {
	Name      string `json:"name"`
	ClusterID string `json:"cluster_id"`
	// The point has all records that were acknowledged until Time. Index is the Raft index at which it began.
	Time   time.Time `json:"time"`
	Index  uint64    `json:"index"`
	Topics int32     `json:"topics"`
	Bytes  int64     `json:"bytes"`
	// State is complete or partial. A point with all records is no-passwords instead if the nodes have no backup key for
	// their users, and keys-differ if they don't all have the same. StaleRanges counts the ranges that make the
	// point partial.
	State       string `json:"state"`
	StaleRanges int32  `json:"stale_ranges"`
	// Hold is set while the point is kept because it may have the only copy of records.
	Hold *PointHold `json:"hold,omitempty"`
}

// PointHold says that a point is not deleted before Until. Reason is what happened at the time Since.
type PointHold struct {
	Since  time.Time `json:"since"`
	Until  time.Time `json:"until"`
	Reason string    `json:"reason"`
}

// RangeBackup names a point that has the offsets of a range from From (inclusive) to To (exclusive). Both are Unknown
// if the store has not answered.
type RangeBackup struct {
	Point Point `json:"point"`
	From  int64 `json:"from"`
	To    int64 `json:"to"`
}

// PointRequested is the response to RequestPoint. The requested point is the first with a higher index.
type PointRequested struct {
	Index uint64 `json:"index"`
}

// StoreCheck is the result of testing the store.
type StoreCheck struct {
	Nodes []NodeStoreCheck `json:"nodes"`
	// Disagreement says that the store has unknown points of this cluster, or none of its points.
	Disagreement string `json:"disagreement,omitempty"`
	// ExpiringRules has the ids of the bucket's lifecycle rules that delete or archive the cluster's objects.
	ExpiringRules []string `json:"expiring_rules,omitempty"`
	// Unchecked says what could not be checked, and why. Notes describe settings of the bucket that are no fault.
	Unchecked []string `json:"unchecked,omitempty"`
	Notes     []string `json:"notes,omitempty"`
}

// NodeStoreCheck is the result of one node.
type NodeStoreCheck struct {
	Node  string `json:"node"`
	Error string `json:"error,omitempty"`
}

// StoreClaim counts the points that a cluster has made its own, and those of its own that the store lacks.
type StoreClaim struct {
	Claimed   int `json:"claimed"`
	Forgotten int `json:"forgotten"`
	// Expired counts the claimed points that are not kept, because they were too many.
	Expired int `json:"expired,omitempty"`
	// Ends is set if a point was claimed.
	Ends *ClaimedEnds `json:"ends,omitempty"`
}

// ClaimedEnds names the claimed points that have the most records.
type ClaimedEnds struct {
	// Last is the newest claimed point, and LastComplete the newest of its history that is not partial.
	Last         Point  `json:"last"`
	LastComplete *Point `json:"last_complete,omitempty"`
	// Earlier has the same for each earlier history, the latest first.
	Earlier []Point `json:"earlier,omitempty"`
}

// Purged counts the objects that a purge has deleted.
type Purged struct {
	Objects int   `json:"objects"`
	Bytes   int64 `json:"bytes"`
}
