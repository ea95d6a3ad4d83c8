package adminapi

import "time"

// Backups describes the cluster's backups, from the metadata and from the settings of the responding node.
type Backups struct {
	// Store is the URL of the node's store, or empty if it has none.
	Store      string `json:"store"`
	ClusterID  string `json:"cluster_id"`
	IntervalMS int64  `json:"interval_ms"`
	KeepMS     int64  `json:"keep_ms"`
	// Enabled says that the node has a store, and that the cluster's feature level has backups.
	Enabled bool `json:"enabled"`
	// Points are the kept points, oldest first.
	Points []Point `json:"points"`
	// Running says that a point is open. Finished is the Raft index at which the last finished point began.
	Running  bool   `json:"running"`
	Finished uint64 `json:"finished_index"`
	// Failure says why the last attempt failed, and Failed is its Raft index. Failure is empty after a success.
	Failure string `json:"failure,omitempty"`
	Failed  uint64 `json:"failed_index,omitempty"`
	// Stuck says why expired points are not deleted.
	Stuck string `json:"stuck,omitempty"`
	// Deleting names the topics that wait for their last backup.
	Deleting []string `json:"deleting,omitempty"`
	// TieredSegments and TieredBytes count what only the store has.
	TieredSegments int   `json:"tiered_segments"`
	TieredBytes    int64 `json:"tiered_bytes"`
	// Borrowed is set while the cluster still needs the backup that it has restored.
	Borrowed *Borrowed `json:"borrowed,omitempty"`
}

// Borrowed is the progress of copying restored tiered segments from the point From. Waiting says why it makes none.
type Borrowed struct {
	From    string `json:"from"`
	Bytes   int64  `json:"bytes"`
	Total   int64  `json:"total"`
	Waiting string `json:"waiting,omitempty"`
}

// Point is one backup of a cluster.
type Point struct {
	Name      string `json:"name"`
	ClusterID string `json:"cluster_id"`
	// Time: the point has all records that were acknowledged until then.
	Time   time.Time `json:"time"`
	Topics int32     `json:"topics"`
	Bytes  int64     `json:"bytes"`
	// StaleRanges counts the ranges that were unavailable. If it is not 0, the point is partial.
	StaleRanges int32 `json:"stale_ranges"`
	// Deleted names the topics whose last backup this is.
	Deleted []string `json:"deleted,omitempty"`
}

// PointRequested is the response to RequestPoint. The point exists once Backups.Finished is above Index.
type PointRequested struct {
	Index uint64 `json:"index"`
}

// StoreCheck is the result of testing the store from one node.
type StoreCheck struct {
	Node  string `json:"node"`
	Error string `json:"error,omitempty"`
}

// StoreClaim counts the points that a cluster has made its own.
type StoreClaim struct {
	Points int `json:"points"`
}

// Purged counts the objects that a purge has deleted.
type Purged struct {
	Objects int   `json:"objects"`
	Bytes   int64 `json:"bytes"`
}

// RestoreRequest says what to restore. The zero value is everything in the last complete point of the node's store.
type RestoreRequest struct {
	// From is the URL of a store, and Cluster the id of one of its clusters.
	From    string `json:"from,omitempty"`
	Cluster string `json:"cluster,omitempty"`
	// Point names a point. Otherwise the last complete one is used that is not after At.
	Point string    `json:"point,omitempty"`
	At    time.Time `json:"at,omitzero"`
	// Topic restores only one topic, named As if that is set, and with its committed offsets if Groups is true.
	Topic  string `json:"topic,omitempty"`
	As     string `json:"as,omitempty"`
	Groups bool   `json:"groups,omitempty"`
	DryRun bool   `json:"dry_run,omitempty"`
}

func (r RestoreRequest) check() error {
	switch {
	case r.Topic == "" && (r.As != "" || r.Groups):
		return Errorf(CodeInvalid, "a new name and the choice of groups need a topic")
	case r.Point != "" && !r.At.IsZero():
		return Errorf(CodeInvalid, "give a point or a time, not both")
	}
	return nil
}

// changes includes the store only if vtop has accepted it, because a refused URL may contain a password.
func (r RestoreRequest) changes() []change {
	f := fields{"cluster": r.Cluster, "point": r.Point, "at": r.At, "as": r.As, "groups": r.Groups, "dry_run": r.DryRun}
	out := changeOf(topicResource(r.Topic, AllRanges), f)
	f["from"] = r.From
	out[0].detailIfOK = changeOf("", f)[0].detail
	return out
}

// UndeleteRequest names a deleted topic, and optionally the name that it gets.
type UndeleteRequest struct {
	Topic  string `path:"topic" json:"-"`
	As     string `json:"as,omitempty"`
	DryRun bool   `json:"dry_run,omitempty"`
}

func (r UndeleteRequest) changes() []change {
	return changeOf("Topic:"+r.Topic, fields{"as": r.As, "dry_run": r.DryRun})
}

// RestorePlan describes a restore that has begun, or that would after a dry run.
type RestorePlan struct {
	// ID is that of the Restore, and empty after a dry run.
	ID     string          `json:"id,omitempty"`
	Point  Point           `json:"point"`
	Topics []RestoredTopic `json:"topics"`
	// Notes say what the restore does not bring back.
	Notes []string `json:"notes,omitempty"`
}

// RestoredTopic is one topic of a RestorePlan. Offsets counts its offsets, including those of markers and of compacted
// records.
type RestoredTopic struct {
	Name    string `json:"name"`
	Ranges  int    `json:"ranges"`
	Offsets int64  `json:"offsets"`
	Bytes   int64  `json:"bytes"`
	Groups  int    `json:"groups"`
	// TieredBytes are not copied to the disks, and not part of Bytes.
	TieredBytes int64 `json:"tiered_bytes,omitempty"`
}

// The states of a Restore.
const (
	RestoreNone    = "none"
	RestoreRunning = "running"
	RestoreDone    = "done"
	RestoreFailed  = "failed"
)

// Restore is the cluster's running or last restore.
type Restore struct {
	ID    string `json:"id,omitempty"`
	State string `json:"state"`
	// Step is copying, creating, adopting, owning or ended. The topics serve from owning on, so the State is then done.
	Step    string        `json:"step,omitempty"`
	Point   string        `json:"point,omitempty"`
	Began   time.Time     `json:"began,omitzero"`
	Nodes   []RestoreNode `json:"nodes,omitempty"`
	Failure string        `json:"failure,omitempty"`
	// Leaderless counts the restored ranges that have no leader yet.
	Leaderless int `json:"leaderless"`
}

// RestoreNode is the progress of one node: Bytes of Total are on its disk. Waiting says why it makes no progress.
type RestoreNode struct {
	Name    string `json:"name"`
	Bytes   int64  `json:"bytes"`
	Total   int64  `json:"total"`
	Waiting string `json:"waiting,omitempty"`
}
