package topicconfig

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/phrase"
)

// ErrInvalid: a key is unknown or a value is not allowed. Final; the text lists what is allowed.
var ErrInvalid = errors.New("invalid topic configuration")

// Type is the type of a value. The numbers are those of Kafka's DescribeConfigs.
type Type int8

// Types of the supported keys.
const (
	TypeBoolean Type = 1
	TypeString  Type = 2
	TypeInt     Type = 3
	TypeLong    Type = 5
	TypeDouble  Type = 6
	TypeList    Type = 7
)

// Key describes one configuration key.
type Key struct {
	Name    string
	Type    Type
	Default string
	Doc     string

	min, max int64    // for numbers, both inclusive
	minusOne string   // for integers: if set, -1 is allowed too and has this meaning
	only     []string // for strings and the items of lists: the allowed values; nil for a list of replicas
	since    feature.Feature
}

// Keys returns the keys that Kafka has too, sorted by name. The caller must not change them.
func Keys() []Key { return keys }

// Listed returns the keys to show for a topic: those of Keys, and vtop's own if the topic has set them. So tools that
// copy all settings of a topic to Kafka keep working.
func Listed(config map[string]string) []Key {
	listed := slices.Clip(keys)
	for _, key := range ownKeys {
		if _, set := config[key.Name]; set {
			listed = append(listed, key)
		}
	}
	return listed
}

// Lookup finds a key by its name.
func Lookup(name string) (Key, bool) {
	i := sort.Search(len(keys), func(i int) bool { return keys[i].Name >= name })
	if i < len(keys) && keys[i].Name == name {
		return keys[i], true
	}
	if i = slices.IndexFunc(ownKeys, func(k Key) bool { return k.Name == name }); i >= 0 {
		return ownKeys[i], true
	}
	return Key{}, false
}

// Allowed describes the values that the key accepts.
func (k Key) Allowed() string {
	switch {
	case k.Type == TypeBoolean:
		return "true or false"
	case k.Type == TypeString:
		return "only " + strings.Join(k.only, ", ")
	case k.Type == TypeList && k.only == nil:
		return "* or a list of PARTITION:BROKER"
	case k.Type == TypeList:
		return "a list of " + strings.Join(k.only, ", ")
	case k.minusOne != "":
		return fmt.Sprintf("-1 for %s, or %d to %d", k.minusOne, k.min, k.max)
	}
	return fmt.Sprintf("%d to %d", k.min, k.max)
}

// Check refuses a value that the key does not accept, with ErrInvalid and the allowed values.
func (k Key) Check(value string) error {
	if err := k.CheckLength(value); err != nil {
		return err
	}
	if !k.accepts(k.Normalize(value)) {
		return fmt.Errorf("%w: %s=%q: allowed: %s", ErrInvalid, k.Name, value, k.Allowed())
	}
	return nil
}

// CheckLength refuses a value that is longer than Kafka allows. Call it before splitting a client's list.
func (k Key) CheckLength(value string) error {
	if len(value) > math.MaxInt16 {
		return fmt.Errorf("%w: %s has %d bytes: at most %d are allowed", ErrInvalid, k.Name, len(value), math.MaxInt16)
	}
	return nil
}

// Normalize removes the differences that Kafka ignores: spaces, the case of a boolean, and repeated items of a list.
func (k Key) Normalize(value string) string {
	switch value = strings.TrimSpace(value); k.Type {
	case TypeBoolean:
		return strings.ToLower(value)
	case TypeList:
		return strings.Join(Items(value), ",")
	}
	return value
}

var replicaList = regexp.MustCompile(`^(\*|\d+:\d+(,\d+:\d+)*)?$`)

func (k Key) accepts(value string) bool {
	refused := func(item string) bool { return !slices.Contains(k.only, item) }
	switch k.Type {
	case TypeBoolean:
		return value == "true" || value == "false"
	case TypeString:
		return !refused(value)
	case TypeList:
		if k.only == nil {
			return replicaList.MatchString(value)
		}
		return !slices.ContainsFunc(Items(value), refused)
	case TypeDouble:
		f, err := strconv.ParseFloat(value, 64)
		return err == nil && f >= float64(k.min) && f <= float64(k.max)
	}
	n, err := strconv.ParseInt(value, 10, 64)
	return err == nil && (n >= k.min && n <= k.max || n == -1 && k.minusOne != "")
}

// Items returns the distinct items of a comma-separated list, in order.
func Items(list string) []string {
	var items []string
	seen := map[string]bool{"": true}
	for item := range strings.SplitSeq(list, ",") {
		if item = strings.TrimSpace(item); !seen[item] {
			items, seen[item] = append(items, item), true
		}
	}
	return items
}

// Validate checks the configuration of a topic whose ranges have the given number of replicas. If that number is not
// known, pass 0: then limits that depend on it are not checked.
func Validate(config map[string]string, replicas int) error {
	for _, name := range slices.Sorted(maps.Keys(config)) {
		key, ok := Lookup(name)
		if !ok {
			return fmt.Errorf("%w: unknown key %q: supported keys are %s", ErrInvalid, name, strings.Join(Names(), ", "))
		}
		if err := key.Check(config[name]); err != nil {
			return err
		}
	}
	if least, most := number(config, MinCompactionLagMs), number(config, MaxCompactionLagMs); least > most {
		return fmt.Errorf("%w: %s=%d: must not exceed %s=%d", ErrInvalid, MinCompactionLagMs, least, MaxCompactionLagMs, most)
	}
	return checkDurability(config, replicas)
}

// ValidateAt is Validate for a configuration that a cluster at the given feature level is about to store.
func ValidateAt(level uint32, config map[string]string, replicas int) error {
	for _, key := range Listed(config)[len(keys):] {
		if err := feature.Require(key.since, level, key.Name); err != nil {
			return fmt.Errorf("%w: %w", ErrInvalid, err)
		}
	}
	return Validate(config, replicas)
}

// checkDurability refuses the values that Kafka accepts, but that conflict with how vtop acknowledges records (I1).
func checkDurability(config map[string]string, replicas int) error {
	if text(config, UncleanLeaderElection) == "true" {
		return fmt.Errorf("%w: %s=true: a leader that is not up to date would lose acknowledged records; "+
			"to accept such a loss for one range, use 'vtopctl range recover'", ErrInvalid, UncleanLeaderElection)
	}
	if n, majority := number(config, MinInsyncReplicas), int64(replicas/2+1); replicas > 0 && n > majority {
		return fmt.Errorf("%w: %s=%d: must not exceed the majority of %s, which is %d, because acks=all waits only for "+
			"that majority", ErrInvalid, MinInsyncReplicas, n, phrase.Counted(replicas, "replica"), majority)
	}
	return nil
}

// Names returns the names of all keys, sorted.
func Names() []string {
	var out []string
	for _, k := range slices.Concat(keys, ownKeys) {
		out = append(out, k.Name)
	}
	return out
}

// Config is the parsed configuration of a topic. A limit of -1 means none.
type Config struct {
	// Compact and Delete are the items of cleanup.policy.
	Compact, Delete bool
	// RetentionTime and RetentionBytes are -1 unless Delete is set.
	RetentionTime     time.Duration
	RetentionBytes    int64
	SegmentBytes      int64
	SegmentAge        time.Duration
	SegmentJitter     time.Duration
	MaxMessageBytes   int
	MinInsyncReplicas int

	// The settings of compaction. A duration can be as long as 292 years, so adding to it may overflow.
	DeleteRetention, MinCompactionLag, MaxCompactionLag time.Duration
	MinDirtyRatio                                       float64
}

// Parse converts a configuration and fills in the defaults. It ignores keys that this version does not know and values
// that it does not accept, which another version may have set: a node must not stop because of a configuration that
// was already stored.
func Parse(config map[string]string) Config {
	policy := Items(text(config, CleanupPolicy))
	c := Config{
		Compact:           slices.Contains(policy, "compact"),
		Delete:            slices.Contains(policy, "delete"),
		RetentionTime:     -1,
		RetentionBytes:    -1,
		SegmentBytes:      number(config, SegmentBytes),
		SegmentAge:        millis(number(config, SegmentMs)),
		SegmentJitter:     millis(number(config, SegmentJitterMs)),
		MaxMessageBytes:   ParseProduce(config).MaxBatch,
		MinInsyncReplicas: int(number(config, MinInsyncReplicas)),
		DeleteRetention:   millis(number(config, DeleteRetentionMs)),
		MinCompactionLag:  millis(number(config, MinCompactionLagMs)),
		MaxCompactionLag:  millis(number(config, MaxCompactionLagMs)),
	}
	c.MinDirtyRatio, _ = strconv.ParseFloat(text(config, MinCleanableDirtyRatio), 64) // text returns a valid value
	if c.Delete {
		c.RetentionTime, c.RetentionBytes = millis(number(config, RetentionMs)), max(number(config, RetentionBytes), -1)
	}
	return c
}

// A small retention setting closes segments earlier, but not below these limits. segment.bytes and segment.ms
// themselves may be smaller.
const (
	leastRollBytes = 1 << 20
	leastRollAge   = 10 * time.Second
)

// RollBytes is the size at which a segment is closed: segment.bytes, or retention.bytes if that is less. Retention
// deletes only whole segments, so a larger segment would keep far more data than requested. This way a range has less
// than twice retention.bytes plus one batch, unless that limit is below leastRollBytes.
func (c Config) RollBytes() int64 {
	if c.RetentionBytes < 0 {
		return c.SegmentBytes
	}
	return min(c.SegmentBytes, max(c.RetentionBytes, leastRollBytes))
}

// RollAge is the time after its first append at which a segment is closed: segment.ms, or retention.ms if that is
// less. So a record is deleted after twice retention.ms at most, even if the range gets few records.
//
// Only closed segments are compacted, so a compacted topic closes them after half of max.compaction.lag.ms at most.
func (c Config) RollAge() time.Duration {
	age := c.SegmentAge
	if c.RetentionTime >= 0 {
		age = min(age, max(c.RetentionTime, leastRollAge))
	}
	if c.Compact {
		age = min(age, c.MaxCompactionLag/2)
	}
	return age
}

// RollJitter returns how much earlier than RollAge the segment of r that starts at base is closed. The value looks
// random, but is the same in every call.
func (c Config) RollJitter(r vtop.Range, base vtop.Offset) time.Duration {
	most := min(c.SegmentJitter, c.RollAge())
	if most <= 0 {
		return 0
	}
	source := rand.NewPCG(binary.BigEndian.Uint64(r.Topic[:])+uint64(r.Index), uint64(base))
	return time.Duration(source.Uint64() % uint64(most))
}

// text returns the normalized value of a known key, or its default if the value is not set or not valid.
func text(config map[string]string, name string) string {
	key, _ := Lookup(name)
	if value, set := config[name]; set && key.Check(value) == nil {
		return key.Normalize(value)
	}
	return key.Default
}

// number is like text for a key whose values are integers.
func number(config map[string]string, name string) int64 {
	n, _ := strconv.ParseInt(text(config, name), 10, 64) // text returns a valid value
	return n
}

// millis converts n milliseconds without overflow; a negative n means no limit.
func millis(n int64) time.Duration {
	if n < 0 {
		return -1
	}
	const most = maxLong / int64(time.Millisecond)
	return time.Duration(min(n, most)) * time.Millisecond
}
