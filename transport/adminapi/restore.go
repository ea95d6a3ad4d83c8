package adminapi

import "time"

// RestoreRequest selects a point, and what to take from it.
type RestoreRequest struct {
	// From is the URL of the store, which the nodes read with their own credentials. Empty means their own store.
	From string `json:"from,omitempty"`
	// Cluster is the id of the cluster whose points count. It is needed if several can be meant.
	Cluster string `json:"cluster,omitempty"`
	// At selects the last complete point up to that time, and Point the one with that name. With neither, it is the
	// last complete one. With Topics, only those must be complete. At must not be in the future.
	At    time.Time `json:"at,omitzero"`
	Point string    `json:"point,omitempty"`
	// Topics is empty for the complete cluster. As is another name for a single topic.
	Topics []string `json:"topics,omitempty"`
	As     string   `json:"as,omitempty"`
	// Topics that keep their names get the offsets of their groups back, unless WithoutGroups is set. Groups brings them
	// for another name too.
	Groups        bool `json:"groups,omitempty"`
	WithoutGroups bool `json:"without_groups,omitempty"`
	// WithoutGap lets new records follow the restored ones directly. They then get offsets that clients may have seen.
	WithoutGap bool `json:"without_gap,omitempty"`
	// Config and Replicas replace settings and the replication factor of every topic.
	Config   map[string]string `json:"config,omitempty"`
	Replicas int               `json:"replicas,omitempty"`
	// WithoutPasswords leaves out the users, so that no key is needed.
	WithoutPasswords bool `json:"without_passwords,omitempty"`
	DryRun           bool `json:"dry_run,omitempty"`
	// JoinSlices asks a node of release 0.6 to make one segment of a range's small uploads, which is faster. Later
	// releases always do.
	JoinSlices bool `json:"join_slices,omitempty"`
}

func (r RestoreRequest) check() error {
	switch {
	case r.Point != "" && !r.At.IsZero():
		return Errorf(CodeInvalid, "give either --at or --point")
	case r.As != "" && len(r.Topics) != 1:
		return Errorf(CodeInvalid, "--as needs exactly one --topic")
	case r.Groups && r.WithoutGroups:
		return Errorf(CodeInvalid, "give either --groups or --without-groups")
	case r.Replicas < 0 || r.Replicas > 16:
		return Errorf(CodeInvalid, "--replicas %d: want 1 to 16", r.Replicas)
	}
	return nil
}

// UndeleteRequest names a deleted topic. As is its new name, or empty for the old one.
type UndeleteRequest struct {
	Topic string `path:"topic" json:"-"`
	// ID selects one of several deleted topics of that name. Empty means the one that was deleted last.
	ID string `json:"id,omitempty"`
	// As gives the topic another name.
	As     string `json:"as,omitempty"`
	DryRun bool   `json:"dry_run,omitempty"`
}

// RestorePlan says what a restore brings.
type RestorePlan struct {
	// ID is that of the Restore. It is empty for a dry run, and for a topic that was undeleted from the nodes' disks.
	// Such a topic needs no Point.
	ID     string          `json:"id,omitempty"`
	Store  string          `json:"store"`
	Point  *Point          `json:"point,omitempty"`
	Topics []RestoredTopic `json:"topics"`
	// Bytes is what the nodes download together.
	Bytes int64 `json:"bytes"`
	// Cluster is set for a restore of the complete cluster.
	Cluster *RestoredCluster `json:"cluster,omitempty"`
	// Notes say what will differ from the point.
	Notes []string `json:"notes"`
	// NewerPoints repeats the note about the points that follow Point, up to the requested time; empty if none does.
	NewerPoints string `json:"newer_points,omitempty"`
}

// RestoredTopic is one topic of a RestorePlan. From is its name in the point.
type RestoredTopic struct {
	Name     string `json:"name"`
	From     string `json:"from"`
	Ranges   int    `json:"ranges"`
	Replicas int    `json:"replicas"`
	// Offsets counts the offsets of all ranges without their gaps, and Bytes is the size of one replica of each. Both may
	// be Unknown.
	Offsets int64 `json:"offsets"`
	Bytes   int64 `json:"bytes"`
	// TieredBytes is the size of the segments that are not downloaded, because only the store is to have them.
	TieredBytes int64 `json:"tiered_bytes,omitempty"`
	// Groups counts the groups that get their offsets back.
	Groups int `json:"groups"`
	// Gap says that new records begin after a gap in the offsets.
	Gap bool `json:"gap,omitempty"`
}

// RestoredCluster counts what a restore brings besides the topics.
type RestoredCluster struct {
	Users    int    `json:"users"`
	ACLs     int    `json:"acls"`
	ACLMode  string `json:"acl_mode"`
	Quotas   int    `json:"quotas"`
	Defaults int    `json:"defaults"`
	// MissingUsers must be created again.
	MissingUsers []string `json:"missing_users"`
}

// The states of a Restore.
const (
	// RestoreNone: the cluster has never had a restore.
	RestoreNone = "none"
	// RestoreCopying: the nodes download the replicas. The topics don't exist yet.
	RestoreCopying = "copying"
	// RestoreStarting: the topics exist, but not all ranges have had a leader.
	RestoreStarting = "starting"
	RestoreDone     = "done"
	// RestoreFailed: it has failed or was cancelled, and has created nothing.
	RestoreFailed = "failed"
)

// Restore is the cluster's running or last restore.
type Restore struct {
	ID     string   `json:"id,omitempty"`
	State  string   `json:"state"`
	Store  string   `json:"store,omitempty"`
	Point  *Point   `json:"point,omitempty"`
	Topics []string `json:"topics"`
	// Bytes is the size of all replicas. CopiedBytes counts the segments that are complete.
	Bytes       int64 `json:"bytes"`
	CopiedBytes int64 `json:"copied_bytes"`
	// Waiting is an error after which the cluster tries again. Failure is the one that has ended the restore.
	Waiting   string    `json:"waiting,omitempty"`
	Failure   string    `json:"failure,omitempty"`
	StartedAt time.Time `json:"started_at,omitzero"`
	EndedAt   time.Time `json:"ended_at,omitzero"`
}
