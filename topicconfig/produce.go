package topicconfig

import "strings"

// Produce has the settings that apply to each batch of a producer.
type Produce struct {
	// MaxBatch limits the size of a batch, and MaxRecord that of one record in a compressed batch.
	MaxBatch, MaxRecord int
	// Keyed requires every record to have a key, because the topic is compacted.
	Keyed bool
	// AppendTime gives the records the leader's time. Otherwise their timestamps may be at most BeforeMs before and
	// AfterMs after that time.
	AppendTime        bool
	BeforeMs, AfterMs int64
	// Compression is compression.type, and Level the level for that codec.
	Compression string
	Level       int
	// trusted is set if the topic has opted out with ValidateRecords.
	trusted bool
}

var defaultProduce = Produce{
	MaxBatch: int(number(nil, MaxMessageBytes)), MaxRecord: int(number(nil, MaxDecompressedBytes)),
	BeforeMs: number(nil, TimestampBeforeMaxMs), AfterMs: number(nil, TimestampAfterMaxMs),
	Compression: text(nil, CompressionType),
}

var levelKeys = map[string]string{"gzip": GzipLevel, "lz4": LZ4Level, "zstd": ZstdLevel}

// ParseProduce is like Parse. It is called for every request, so it parses only the keys that are set and does not
// allocate.
func ParseProduce(config map[string]string) Produce {
	p := defaultProduce
	for name, value := range config {
		switch name {
		case MaxMessageBytes:
			p.MaxBatch = int(min(number(config, name), MaxBatchBytes))
		case MaxDecompressedBytes:
			p.MaxRecord = int(number(config, name))
		case CleanupPolicy:
			p.Keyed = strings.Contains(value, "compact")
		case MessageTimestampType:
			p.AppendTime = text(config, name) == "LogAppendTime"
		case TimestampBeforeMaxMs:
			p.BeforeMs = number(config, name)
		case TimestampAfterMaxMs:
			p.AfterMs = number(config, name)
		case ValidateRecords:
			p.trusted = text(config, name) == "false"
		case CompressionType:
			p.Compression = text(config, name)
			if key, ok := levelKeys[p.Compression]; ok {
				p.Level = int(number(config, key))
			}
		}
	}
	return p
}

// ChecksRecords reports whether the settings require a look at every record. They do, unless the topic has opted out
// and has no other rule that needs the records.
func (p Produce) ChecksRecords() bool {
	d := &defaultProduce
	return !p.trusted || p.Keyed || p.MaxRecord < d.MaxRecord || p.Compression != d.Compression ||
		!p.AppendTime && (p.BeforeMs < d.BeforeMs || p.AfterMs < d.AfterMs)
}
