package topicconfig

import (
	"math"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
)

// The keys that vtop acts on, as Kafka names them.
const (
	CleanupPolicy          = "cleanup.policy"
	CompressionType        = "compression.type"
	DeleteRetentionMs      = "delete.retention.ms"
	GzipLevel              = "compression.gzip.level"
	LZ4Level               = "compression.lz4.level"
	MaxCompactionLagMs     = "max.compaction.lag.ms"
	MaxDecompressedBytes   = "max.decompressed.message.bytes"
	MaxMessageBytes        = "max.message.bytes"
	MessageTimestampType   = "message.timestamp.type"
	MinCleanableDirtyRatio = "min.cleanable.dirty.ratio"
	MinCompactionLagMs     = "min.compaction.lag.ms"
	MinInsyncReplicas      = "min.insync.replicas"
	RetentionBytes         = "retention.bytes"
	RetentionMs            = "retention.ms"
	SegmentBytes           = "segment.bytes"
	SegmentJitterMs        = "segment.jitter.ms"
	SegmentMs              = "segment.ms"
	TimestampAfterMaxMs    = "message.timestamp.after.max.ms"
	TimestampBeforeMaxMs   = "message.timestamp.before.max.ms"
	UncleanLeaderElection  = "unclean.leader.election.enable"
	ZstdLevel              = "compression.zstd.level"
)

// ValidateRecords is a key that Kafka does not have.
const ValidateRecords = "vtop.validate.records"

// ownKeys are the keys that Kafka does not have, sorted by name.
var ownKeys = []Key{
	{Name: vtop.DeletionProtection, Type: TypeBoolean, Default: "false", since: feature.DeletionProtection,
		Doc: "With true, the topic cannot be deleted. Retention and trimming still delete its records."},
	{Name: ValidateRecords, Type: TypeBoolean, Default: "true", since: feature.ValidationSetting,
		Doc: "With false, the leader checks only the header and the CRC of a batch. A faulty producer can then store " +
			"records that consumers cannot read. It has no effect with compaction, compression.type, or a lowered " +
			"limit on timestamps or decompressed bytes."},
}

// MaxBatchBytes is the size of the largest batch, even if max.message.bytes is higher. Storage, transport and the Kafka
// server derive their own limits from it.
const MaxBatchBytes = 64 << 20

const (
	maxInt        = math.MaxInt32
	maxLong int64 = math.MaxInt64
	// unlimited is maxLong as a default value.
	unlimited = "9223372036854775807"
)

// The documentation of keys that have no effect for the same reason.
const (
	noFlush    = "No effect: with acks=all, a majority syncs every record to disk before it is acknowledged."
	noIndex    = "No effect: vtop chooses the size of its indexes."
	noThrottle = "No effect: repairs adapt their rate to the client load."
	noCopyLag  = "No effect: backups upload every segment."
)

// keys has the topic settings of Kafka 4.4 with their types and defaults, sorted by name.
var keys = []Key{
	{Name: CleanupPolicy, Type: TypeList, Default: "delete", only: []string{"compact", "delete"},
		Doc: "delete applies the retention limits. compact keeps the latest record of each key. An empty list keeps " +
			"all records."},
	{Name: GzipLevel, Type: TypeInt, Default: "-1", min: 1, max: 9, minusOne: "the codec's default",
		Doc: "Level at which the leader compresses batches for compression.type=gzip."},
	{Name: LZ4Level, Type: TypeInt, Default: "9", min: 1, max: 17,
		Doc: "Level at which the leader compresses batches for compression.type=lz4."},
	{Name: CompressionType, Type: TypeString, Default: "producer",
		only: []string{"producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"},
		Doc:  "Codec of stored batches. The leader converts batches that have another one. producer stores them as sent."},
	{Name: ZstdLevel, Type: TypeInt, Default: "3", min: -131072, max: 22,
		Doc: "Level at which the leader compresses batches for compression.type=zstd."},
	{Name: DeleteRetentionMs, Type: TypeLong, Default: "86400000", max: maxLong,
		Doc: "Milliseconds for which compaction keeps a tombstone after it has removed the key's older records."},
	{Name: "errors.deadletterqueue.group.enable", Type: TypeBoolean, Default: "false",
		Doc: "With true, share groups may write dead letters to the topic, if its name begins with dlq and a dot."},
	{Name: "file.delete.delay.ms", Type: TypeLong, Default: "60000", max: maxLong,
		Doc: "No effect: vtop deletes files as soon as it no longer needs them."},
	{Name: "flush.messages", Type: TypeLong, Default: unlimited, min: 1, max: maxLong, Doc: noFlush},
	{Name: "flush.ms", Type: TypeLong, Default: unlimited, max: maxLong, Doc: noFlush},
	{Name: "follower.replication.throttled.replicas", Type: TypeList, Doc: noThrottle},
	{Name: "index.interval.bytes", Type: TypeInt, Default: "4096", max: maxInt, Doc: noIndex},
	{Name: "leader.replication.throttled.replicas", Type: TypeList, Doc: noThrottle},
	{Name: LocalRetentionBytes, Type: TypeLong, Default: "-2", min: -2, max: maxLong,
		Doc: "Bytes that the disks keep per range of a tiered topic; negative for all that retention keeps."},
	{Name: LocalRetentionMs, Type: TypeLong, Default: "-2", min: -2, max: maxLong,
		Doc: "Milliseconds for which the disks keep a sealed segment of a tiered topic; negative for no limit."},
	{Name: MaxCompactionLagMs, Type: TypeLong, Default: unlimited, min: 1, max: maxLong,
		Doc: "Milliseconds after which a record is due for compaction, regardless of min.cleanable.dirty.ratio."},
	{Name: MaxDecompressedBytes, Type: TypeInt, Default: "2147483639", min: 1, max: maxInt - 8,
		Doc: "Largest record of a compressed batch, in bytes after decompression. " +
			"The limit for a decompressed batch applies too."},
	{Name: MaxMessageBytes, Type: TypeInt, Default: "1048588", max: maxInt,
		Doc: "Largest record batch, in bytes after compression. A value above 64 MiB counts as 64 MiB."},
	{Name: TimestampAfterMaxMs, Type: TypeLong, Default: "3600000", max: maxLong,
		Doc: "With CreateTime, a batch is refused if a timestamp is more than this many milliseconds in the future."},
	{Name: TimestampBeforeMaxMs, Type: TypeLong, Default: unlimited, max: maxLong,
		Doc: "With CreateTime, a batch is refused if a timestamp is more than this many milliseconds in the past."},
	{Name: MessageTimestampType, Type: TypeString, Default: "CreateTime", only: []string{"CreateTime", "LogAppendTime"},
		Doc: "CreateTime keeps the producer's timestamps; LogAppendTime sets the time at which the leader appends a batch."},
	{Name: MinCleanableDirtyRatio, Type: TypeDouble, Default: "0.5", max: 1,
		Doc: "Compaction starts when this share of a range's sealed bytes has not been compacted yet."},
	{Name: MinCompactionLagMs, Type: TypeLong, Default: "0", max: maxLong,
		Doc: "Milliseconds for which a segment is not compacted after it was sealed."},
	{Name: MinInsyncReplicas, Type: TypeInt, Default: "1", min: 1, max: maxInt,
		Doc: "At most the majority of the replicas. acks=all always waits for that majority, whatever the value. " +
			"A topic that does not set it shows the majority."},
	{Name: "preallocate", Type: TypeBoolean, Default: "false",
		Doc: "No effect: vtop reserves space ahead of its writes by itself."},
	{Name: "remote.copy.lag.bytes", Type: TypeLong, Default: "-1", min: -1, max: maxLong, Doc: noCopyLag},
	{Name: "remote.copy.lag.ms", Type: TypeLong, Default: "0", min: -1, max: maxLong, Doc: noCopyLag},
	{Name: RemoteCopyDisable, Type: TypeBoolean, Default: "false",
		Doc: "With true, no more segments leave the disks. Those that have left stay readable."},
	{Name: RemoteDeleteOnDisable, Type: TypeBoolean, Default: "false",
		Doc: "With true, remote.storage.enable=false deletes the records that only the store has."},
	{Name: RemoteStorageEnable, Type: TypeBoolean, Default: "false",
		Doc: "With true, segments beyond the local retention leave the disks for the store. It needs --store."},
	{Name: RetentionBytes, Type: TypeLong, Default: "-1", min: math.MinInt64, max: maxLong,
		Doc: "Bytes kept per range, plus up to one segment; negative for no limit."},
	{Name: RetentionMs, Type: TypeLong, Default: "604800000", max: maxLong, minusOne: "no limit",
		Doc: "Milliseconds for which a segment is kept after it was sealed. Timestamps of records do not matter."},
	{Name: SegmentBytes, Type: TypeInt, Default: "1073741824", min: 1 << 20, max: maxInt,
		Doc: "Size, in bytes, at which a segment is closed. A smaller retention.bytes is used instead, but at least 1 MiB."},
	{Name: "segment.index.bytes", Type: TypeInt, Default: "10485760", min: 4, max: maxInt, Doc: noIndex},
	{Name: SegmentJitterMs, Type: TypeLong, Default: "0", max: maxLong,
		Doc: "Each segment is closed up to this many milliseconds early, so that ranges don't close theirs together."},
	{Name: SegmentMs, Type: TypeLong, Default: "604800000", min: 1, max: maxLong,
		Doc: "Milliseconds after its first append at which a segment is closed. A smaller retention.ms is used instead, " +
			"but at least ten seconds."},
	{Name: UncleanLeaderElection, Type: TypeBoolean, Default: "false",
		Doc: "Must be false: vtop never elects a leader that lacks acknowledged records."},
}
