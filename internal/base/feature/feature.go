// Package feature lists everything that an older build cannot read, with the feature level that enables it.
//
// A cluster has one level, which is stored in its metadata and only ever rises. Below a feature's level, a node writes
// nothing of that feature, so every node can still go back to the older build. docs/upgrade.md has the rules.
package feature

import (
	"fmt"
	"slices"
)

// Feature is a change of a command, a rule of the state machine, a file or a frame.
type Feature int

// The features. Their numbers are never stored.
const (
	// Base is everything that the builds of level 1 read.
	Base Feature = iota
	// RecordedLevel is version 2 of the file store/identity.
	RecordedLevel
	// ValidationSetting is the topic setting vtop.validate.records.
	ValidationSetting
	// SubnetACLs are ACLs whose host is a subnet.
	SubnetACLs
	// SilentSince is the time in the metadata since which a node has been unreachable.
	SilentSince
	// KafkaListeners are the addresses in the metadata of a node's Kafka listeners after the first.
	KafkaListeners
	// UnreadRecords is the list in the metadata of the records that were deleted before a group read them.
	UnreadRecords
	// LargeBatches are batches of more than 16 MiB.
	LargeBatches
	// ShownOffsetsTopic is the command ShowOffsetsTopic.
	ShownOffsetsTopic
	// LogComparison is the excerpt of Raft's log in Identify, and the files forked-raft-* in store/aside.
	LogComparison
	// Transactions are transactional ids, due markers and pending offsets in the metadata, and transactional batches and
	// markers in logs.
	Transactions
	// ManifestIndex is version 3 of the manifest.
	ManifestIndex
	// EmptyOffsets are the counts in the metadata of deleted offsets that held nothing for a reader.
	EmptyOffsets
	// ClusterDefaults are the command AlterDefaults and its values in the metadata.
	ClusterDefaults
	// LaggingReplicas is the list in the metadata of the voters that are not up to date.
	LaggingReplicas
	// SharedSubscriptions are the parts of its members' subscriptions that a group stores once.
	SharedSubscriptions
	// UnsubscribedOffsets is the expiry of offsets in groups that have members.
	UnsubscribedOffsets
	// Backups are the commands about points, their list in the metadata, their calls, and version 1 of a store.
	Backups
	// Restore are the commands of a restore, its records in the metadata, and its call.
	Restore
	// Undelete are hidden topics, their commands, and the points that are kept for them.
	Undelete
	// DeletionProtection is the topic setting vtop.deletion.protection.
	DeletionProtection
	// Tiering are tiered segments in the metadata, their commands, and version 2 of a point.
	Tiering
	// PackedFloors is the field Packed of the command ReportFloors.
	PackedFloors
	// HeldPoints is the list in the metadata of the points that stay because records were lost after them.
	HeldPoints
	// StoreViews is the list in the metadata of the nodes that have found a point in their store, and its call.
	StoreViews
	// OutlivedPurges is the list in a point of the purges that don't apply to it.
	OutlivedPurges
	// HiddenPendingOffsets is the rule that the offsets of an open transaction stay with a hidden topic.
	HiddenPendingOffsets
	// FinalPointID is the id of a deleted topic's last point in its tombstone.
	FinalPointID
	// CopyEpochs is the rule that a restore from a copy of the cluster skips epochs, like one from another cluster.
	CopyEpochs
	// PausedMoves is the call PauseWrites.
	PausedMoves
	// Imports are the commands of an import, closed topics, appended batches that lack records, and version 4 of a point.
	Imports
	// ImportMoves are the commands that move groups and open copies, and their records in the metadata.
	ImportMoves
	// Packs are the objects with the slices of several ranges, their order, and version 5 of a point.
	Packs
	// RoutinePoints is the request for a point that need not list the store.
	RoutinePoints
	// ShareGroups are groups of that kind, their settings, their progress in the metadata, and version 6 of a point.
	ShareGroups
	// DeadLetters are their settings, the records in the progress that wait for one, their call, and version 7 of a point.
	DeadLetters
	// ShareResets are the changes of a share group's progress by its coordinator.
	ShareResets
	// CoveredChanges is the field Covered of the command ChangeReplicas.
	CoveredChanges
	// RoomInBeats is the space in a heartbeat that the node has left for records.
	RoomInBeats
	// UnreachedInBeats is the report in a heartbeat that the node receives nothing from the Raft leader.
	UnreachedInBeats
	// AsideNotes are the lines after the cause in the notes in store/aside, and the notes in its folder write-journal.
	AsideNotes
	// GroupMemory is the rule that memory limits groups and their settings, instead of their number.
	GroupMemory
	// SlowDisks is the sync time in a heartbeat, and the call AnnounceGrants.
	SlowDisks
	// JoinedSlices is the field JoinSlices of a restore's plan, and the order that joins slices.
	JoinedSlices
	// UnreadInRecoveries is the rule that a recovery notes the lost records that groups have not read.
	UnreadInRecoveries
	// FixedStarts are the command BeginShares, the call FindStarts, and the rule that a new topic starts its subscribers.
	FixedStarts
	// CutOverPoints are the bounds of a cut-over in a restored range, and version 8 of a point.
	CutOverPoints
	// GrowingJournal is version 2 of the write journal's state, with a size for each file.
	GrowingJournal
	// OffsetGaps are the gaps in a range's offsets after a recovery or a restore, wide batches, and version 9 of a point.
	OffsetGaps
	// GivenUpRecords are the offsets that a share group has given up without a dead letter, in its progress.
	GivenUpRecords
	// AwaitedTopics are the names of a share group's deleted topics, and the rule that it begins at 0 if they return.
	AwaitedTopics
	// InitialACLMode is the mode in the first command of a cluster, and the rule that a full restore replaces it.
	InitialACLMode
	// PointPasswords are the fields that say which points lack the passwords of their users.
	PointPasswords
)

// The levels of this build.
const (
	// First is the lowest level.
	First = 1
	// Max is the highest level. A new cluster starts at it.
	Max = 19
)

// table has one row for each feature, ordered by level. The rows of a released level never change.
var table = [...]struct {
	level   uint32
	name    string
	summary string
}{
	Base:              {1, "base", "the commands, files and frames of data format 2"},
	RecordedLevel:     {2, "recorded-level", "the data directory records the level, so that an older vtopd refuses it"},
	ValidationSetting: {2, "validation-setting", "topics may have the setting vtop.validate.records"},
	SubnetACLs:        {2, "subnet-acls", "the host of an ACL may be a subnet"},
	SilentSince:       {3, "silent-since", "restarts of other nodes don't delay the healing of an unreachable node"},
	KafkaListeners:    {3, "kafka-listeners", "a node may have several Kafka listeners"},
	UnreadRecords:     {3, "unread-records", "a group's description lists the records that were deleted unread"},
	LargeBatches:      {3, "large-batches", "a batch may have 64 MiB instead of 16 MiB"},
	ShownOffsetsTopic: {3, "shown-offsets-topic", "the first search for a coordinator lists __consumer_offsets"},
	LogComparison:     {3, "log-comparison", "a starting node finds out if the others have another history than it has"},
	Transactions:      {3, "transactions", "producers may use transactions"},
	ManifestIndex:     {3, "manifest-index", "the manifest of a new segment has the offset and time of each chunk"},
	EmptyOffsets:      {4, "empty-offsets", "markers, aborted records and compacted offsets don't count as never read"},

	ClusterDefaults:     {5, "cluster-defaults", "topic settings may have defaults for the cluster"},
	LaggingReplicas:     {5, "lagging-replicas", "Kafka's list of in-sync replicas omits those that are behind"},
	SharedSubscriptions: {5, "shared-subscriptions", "a group stores equal lists of topics once"},
	UnsubscribedOffsets: {5, "unsubscribed-offsets", "offsets expire for topics that a running group no longer reads"},

	Backups: {6, "backups", "nodes with a store take backups"},

	Restore:            {7, "restore", "backups can be restored into the cluster"},
	Undelete:           {7, "undelete", "a deleted topic gets a last backup, from which it can be undeleted"},
	DeletionProtection: {7, "deletion-protection", "topics may have the setting vtop.deletion.protection"},

	Tiering: {8, "tiering", "with remote.storage.enable=true, old segments leave the disks for the store"},

	PackedFloors: {9, "packed-floors", "busy ranges cause less traffic in Raft"},

	HeldPoints:           {10, "held-points", "the last backup before a loss is not thinned"},
	StoreViews:           {10, "store-views", "a segment is tiered only if all its nodes have seen the store"},
	OutlivedPurges:       {10, "outlived-purges", "a purge that a recovery has undone leaves new backups alone"},
	HiddenPendingOffsets: {10, "hidden-pending-offsets", "an undelete brings back the offsets of open transactions"},
	FinalPointID:         {10, "final-point-id", "an undelete uses only the backup that was taken for its topic"},
	CopyEpochs:           {10, "copy-epochs", "a topic that is restored from a copy of the cluster skips its epochs"},
	PausedMoves:          {10, "paused-moves", "a leader finishes its writes before every planned move of its lease"},

	Imports: {11, "imports", "topics can be imported from another cluster, with their offsets"},

	ImportMoves: {12, "import-moves", "groups wait for their move from an import's source, and copies can be opened"},

	Packs:         {13, "packs", "a backup uploads the new records of many ranges as one object"},
	RoutinePoints: {13, "routine-points", "a backup that tiering asks for does not list the store"},

	ShareGroups: {14, "share-groups", "a topic can be read as a queue, by Kafka's share consumers"},

	DeadLetters: {15, "dead-letters", "a share group writes a letter about each record that it gives up"},
	ShareResets: {15, "share-resets", "the offsets of a share group can be reset and deleted"},

	CoveredChanges:   {16, "covered-changes", "a replica can move while full disks keep its range from committing"},
	RoomInBeats:      {16, "room-in-beats", "balancing moves a replica only to a disk on which it fits"},
	UnreachedInBeats: {16, "unreached-in-beats", "a node whose peer port is blocked gives up its leases sooner"},
	AsideNotes:       {16, "aside-notes", "a node also deletes the replicas that it set aside before its last restart"},
	GroupMemory:      {16, "group-memory", "memory limits groups and their settings, instead of their number"},
	SlowDisks:        {16, "slow-disks", "leases and groups leave a node whose disk is much slower than the others"},
	JoinedSlices:     {16, "joined-slices", "a restore makes one segment of a range's small slices"},

	UnreadInRecoveries: {16, "unread-in-recoveries", "records that a recovery gives up count as never read"},
	FixedStarts:        {16, "fixed-starts", "a share group begins in all its topics together, and at 0 in a new one"},
	CutOverPoints:      {16, "cut-over-points", "a backup keeps the offsets at which an import had its cut-over"},
	GrowingJournal:     {16, "growing-journal", "the write journal grows with the number of busy ranges"},

	OffsetGaps: {17, "offset-gaps", "after a recovery or a restore, new records begin after a gap in the offsets"},

	GivenUpRecords: {18, "given-up-records", "a share group lists the records that it gave up without a dead letter"},
	AwaitedTopics:  {18, "awaited-topics", "a share group without members begins at 0 in a topic that is created again"},

	InitialACLMode: {19, "initial-acl-mode", "a new cluster can enforce ACLs, and a full restore sets the backup's mode"},
	PointPasswords: {19, "point-passwords", "the list of backups remembers which ones lack the passwords"},
}

// All returns the features, ordered by level.
func All() []Feature {
	all := make([]Feature, len(table))
	for i := range all {
		all[i] = Feature(i)
	}
	return all
}

// Named returns the feature with the given name.
func Named(name string) (f Feature, ok bool) {
	i := slices.IndexFunc(All(), func(f Feature) bool { return f.String() == name })
	return Feature(i), i >= 0
}

// String returns the name that operators see.
func (f Feature) String() string { return table[f].name }

// Summary says in one line what the feature is.
func (f Feature) Summary() string { return table[f].summary }

// Level returns the lowest level that has the feature.
func (f Feature) Level() uint32 { return table[f].level }

// Enabled reports whether a cluster at the given level may use the feature.
func Enabled[L ~uint32](f Feature, level L) bool { return uint32(level) >= f.Level() }

// Require returns nil if a cluster at the given level may use the feature. Otherwise the error starts with what, which
// names the thing that was asked for, and ends with the command that enables it.
func Require[L ~uint32](f Feature, level L, what string) error {
	if Enabled(f, level) {
		return nil
	}
	return fmt.Errorf("%s needs feature level %d, but the cluster is at %d: upgrade every node, then run "+
		`"vtopctl upgrade finalize"`, what, f.Level(), level)
}
