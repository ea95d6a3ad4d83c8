package fsm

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
