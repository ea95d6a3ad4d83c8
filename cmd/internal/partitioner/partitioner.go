// Package partitioner computes the range that each family of Kafka clients chooses for a key by default.
package partitioner

import (
	"fmt"
	"hash/crc32"
	"hash/fnv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/internal/base/input"
)

// Name is that of the best-known client with a partitioner. The empty name behaves as Java.
type Name string

// The partitioners.
const (
	// Java is murmur2, which franz-go, kafka-python and kafkajs use too.
	Java Name = "java"
	// Librdkafka is CRC-32, which kcat and Confluent's clients for Python, Go and .NET use.
	Librdkafka Name = "librdkafka"
	// Sarama is FNV-1a.
	Sarama Name = "sarama"
)

// All lists the partitioners, Java first.
var All = []Name{Java, Librdkafka, Sarama}

// aliases has the names of the hashes, and the values of librdkafka's setting.
var aliases = map[string]Name{"java": Java, "murmur2": Java, "librdkafka": Librdkafka, "kcat": Librdkafka,
	"crc32": Librdkafka, "consistent": Librdkafka, "sarama": Sarama, "fnv1a": Sarama}

// Parse reads a name as people type it.
func Parse(text string) (Name, error) {
	name, ok := aliases[strings.TrimSuffix(strings.ToLower(input.Clean(text)), "_random")]
	if !ok {
		return "", fmt.Errorf("%q: want java, librdkafka or sarama", text)
	}
	return name, nil
}

// murmur2 keeps no state for records with a key.
var murmur2 = kgo.StickyKeyPartitioner(nil).ForTopic("")

// Range returns the range of a key that is not nil, in a topic with that many ranges.
func (n Name) Range(key []byte, ranges int) int32 {
	switch n {
	case Librdkafka:
		return int32(crc32.ChecksumIEEE(key) % uint32(ranges))
	case Sarama:
		hash := fnv.New32a()
		_, _ = hash.Write(key) // it never fails
		index := int32(hash.Sum32()) % int32(ranges)
		return max(index, -index)
	}
	return int32(murmur2.Partition(&kgo.Record{Key: key}, ranges))
}
