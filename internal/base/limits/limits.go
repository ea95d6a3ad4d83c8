// Package limits has the limits that several packages share.
package limits

import "time"

// These are rules of the state machine (I13). Another value needs a feature level.
const (
	// Points limits the finished points that the state lists.
	Points = 2000
	// ExpiredPoints limits those that wait for their deletion.
	ExpiredPoints = 50_000
	// TieredSegments limits those of the cluster. Further segments stay on the disks.
	TieredSegments = 500_000
	// Lenders limits a chain of restores, each of a point whose cluster had not copied its objects yet.
	Lenders = 8
	// EmptyCounts limits the counts of one fsm.EmptyOffsets.
	EmptyCounts = 1000
	// SkippedEpochs is how far the epochs skip ahead in a recovery of the metadata, and in a restore of another history.
	SkippedEpochs = 1_000_000
	// GroupSettingsBytes limits the memory for the settings of all group ids. They never expire, so they must not use up
	// the memory of the groups themselves.
	GroupSettingsBytes = 128 << 20
)

// GroupsRemedy says how to make room at a limit of all groups together.
const GroupsRemedy = `delete unused groups with "vtopctl group delete --idle-for 24h"`

const (
	// BackupKeep is the highest value of --backup-keep. It keeps the number of points below Points.
	BackupKeep = 400 * 24 * time.Hour
	// DrillSyncDelay limits how much longer a drill makes each sync of a slow disk.
	DrillSyncDelay = 2 * time.Second
	// LongCall limits the calls between nodes that can move gigabytes to or from a store.
	LongCall = 12 * time.Hour
	// ProducerExpiry is how long a range remembers an idempotent producer that sends nothing.
	ProducerExpiry = 7 * 24 * time.Hour
)

// CutOverGap is the largest gap of a forced cut-over below level 17, in offsets. It takes a few hundred batches.
const CutOverGap = 1 << 40
