package share

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/vtop-log/vtop/internal/base/feature"
)

// MaxLocks is the highest value of share.partition.max.record.locks.
const MaxLocks = 10_000

// The names of the settings that other packages read.
const (
	SettingReset     = "share.auto.offset.reset"
	SettingHeartbeat = "share.heartbeat.interval.ms"
	SettingSession   = "share.session.timeout.ms"
)

// The names of the settings for dead letters (KIP-1191).
const (
	SettingLetterTopic = letterPrefix + "topic.name"
	SettingLetterCopy  = letterPrefix + "copy.record.enable"
	letterPrefix       = "errors.deadletterqueue."
)

// SettingRenew says whether members may renew their locks.
const SettingRenew = "share.renew.acknowledge.enable"

// LetterTopicPrefix begins the name of every topic for dead letters.
const LetterTopicPrefix = "dlq."

const (
	settingAssignEvery = "share.assignment.interval.ms"
	settingOffload     = "share.assignor.offload.enable"
	settingDeliveries  = "share.delivery.count.limit"
	settingIsolation   = "share.isolation.level"
	settingLocks       = "share.partition.max.record.locks"
	settingLockTime    = "share.record.lock.duration.ms"
)

// Settings are those of one group.
type Settings struct {
	// Session and Heartbeat are the times of the members.
	Session, Heartbeat time.Duration
	// LockTime is how long a member has for a record. Renew allows it to ask for that time again.
	LockTime time.Duration
	Renew    bool
	// Deliveries is how often a record is delivered, and Locks how many records of a range may be open.
	Deliveries int16
	Locks      int64
	// Committed skips aborted transactions, and waits for open ones.
	Committed bool
	// Earliest and Back choose the first record of a new group: the oldest, or the first of the last Back. Back is
	// negative if it is not set. Without either, the group begins at the end.
	Earliest bool
	Back     time.Duration
	// LetterTopic gets the dead letters, unless it is empty. With LetterCopy, they have the key and the value.
	LetterTopic string
	LetterCopy  bool
}

// Type is the type of a setting's value.
type Type uint8

// The types that Kafka's tools distinguish.
const (
	Number Type = iota
	Bool
	Text
)

// Setting describes one setting under Kafka's name.
type Setting struct {
	Name, Default, Doc string
	Type               Type
	// min and max limit a Number.
	min, max int64
}

// All lists the settings, sorted by name.
func All() []Setting { return table[:] }

var table = [...]Setting{
	{SettingLetterCopy, "false", "Whether a dead letter has the key and the value of its record.", Bool, 0, 0},
	{SettingLetterTopic, "", "Topic that gets a letter about each record that is rejected or given up.", Text, 0, 0},
	{settingAssignEvery, "1000", "No effect: members get their ranges immediately.", Number, 0, math.MaxInt32},
	{settingOffload, "true", "No effect.", Bool, 0, 0},
	{SettingReset, "latest", "Where a new group begins: latest, earliest, or by_duration:PT1H for an hour ago.", Text, 0,
		0},
	{settingDeliveries, "5", "Deliveries after which a record is given up.", Number, 2, 1000},
	{SettingHeartbeat, "5000", "Time between two heartbeats of a member.", Number, 100, 1_800_000},
	{settingIsolation, "read_uncommitted", "With read_committed, members get no records of open or aborted transactions.",
		Text, 0, 0},
	{settingLocks, "2000", "Records of one range that may be in progress or wait for another delivery.", Number, 100,
		MaxLocks},
	{settingLockTime, "30000", "Time after which an unacknowledged record is delivered again.", Number, 1000, 3_600_000},
	{SettingRenew, "true", "Whether a member may extend the time for a record.", Bool, 0, 0},
	{SettingSession, "45000", "Time without heartbeats after which a member is removed.", Number, 6000, 1_800_000},
}

// IsSetting reports whether a name has a prefix of the settings of share groups.
func IsSetting(name string) bool {
	return strings.HasPrefix(name, "share.") || strings.HasPrefix(name, letterPrefix)
}

// FeatureOf returns the feature that a setting belongs to.
func FeatureOf(name string) feature.Feature {
	if strings.HasPrefix(name, letterPrefix) {
		return feature.DeadLetters
	}
	return feature.ShareGroups
}

// Parse returns the settings of a group. An invalid value counts as the default.
func Parse(config map[string]string) Settings {
	s := defaults
	for name, value := range config {
		if IsSetting(name) {
			_ = s.set(name, value) // Check has seen it before it was stored
		}
	}
	return s
}

var defaults = func() (s Settings) {
	for _, row := range table {
		if err := s.set(row.Name, row.Default); err != nil {
			panic(err)
		}
	}
	return s
}()

// Check returns an error if a setting with the prefix of share groups is unknown or invalid.
func Check(config map[string]string) error {
	s := defaults
	for name, value := range config {
		if !IsSetting(name) {
			continue
		}
		if err := s.set(name, value); err != nil {
			return err
		}
	}
	if s.Heartbeat >= s.Session {
		return fmt.Errorf("%s is %d, but must be less than %s, which is %d", SettingHeartbeat, s.Heartbeat.Milliseconds(),
			SettingSession, s.Session.Milliseconds())
	}
	return nil
}

// set changes nothing if it returns an error.
func (s *Settings) set(name, value string) error {
	for _, row := range table {
		if row.Name != name {
			continue
		}
		if want := s.assign(row, strings.TrimSpace(value)); want != "" {
			return fmt.Errorf("%s=%.40q: want %s", name, value, want)
		}
		return nil
	}
	names := make([]string, len(table))
	for i, row := range table {
		names[i] = row.Name
	}
	return fmt.Errorf("unknown name %.80q: want one of %s", name, strings.Join(names, ", "))
}

// assign stores a valid value. For any other, it describes the valid ones.
func (s *Settings) assign(row Setting, value string) (want string) {
	n, err := strconv.ParseInt(value, 10, 64)
	on := strings.EqualFold(value, "true")
	switch {
	case row.Type == Number && (err != nil || n < row.min || n > row.max):
		return fmt.Sprintf("%d to %d", row.min, row.max)
	case row.Type == Bool && !on && !strings.EqualFold(value, "false"):
		return "true or false"
	}
	switch millis := time.Duration(n) * time.Millisecond; row.Name {
	case SettingHeartbeat:
		s.Heartbeat = millis
	case SettingSession:
		s.Session = millis
	case settingLockTime:
		s.LockTime = millis
	case settingDeliveries:
		s.Deliveries = int16(n)
	case settingLocks:
		s.Locks = n
	case SettingRenew:
		s.Renew = on
	case SettingLetterCopy:
		s.LetterCopy = on
	case SettingLetterTopic:
		if value != "" && !strings.HasPrefix(value, LetterTopicPrefix) {
			return "a topic whose name begins with " + LetterTopicPrefix
		}
		s.LetterTopic = value
	case settingIsolation:
		if value != "read_committed" && value != "read_uncommitted" {
			return "read_committed or read_uncommitted"
		}
		s.Committed = value == "read_committed"
	case SettingReset:
		back, ok := parseByDuration(value)
		if !ok && value != "earliest" && value != "latest" {
			return "latest, earliest, or by_duration: and an ISO 8601 duration such as P2D or PT1H30M"
		}
		s.Earliest, s.Back = value == "earliest", back
	}
	return ""
}

var byDuration = regexp.MustCompile(
	`^by_duration:(?i)P(?:(\d{1,15})D)?(?:T(?:(\d{1,15})H)?(?:(\d{1,15})M)?(?:(\d{1,15})(?:[.,]\d{0,9})?S)?)?$`)

// parseByDuration reads the durations that Java's Duration.parse accepts, without signs. It drops the fraction of a
// second, and caps the result at a century. That is -1 if ok is false.
func parseByDuration(value string) (d time.Duration, ok bool) {
	parts := byDuration.FindStringSubmatch(value)
	if parts == nil || strings.Join(parts[1:], "") == "" || strings.HasSuffix(strings.ToUpper(value), "T") {
		return -1, false
	}
	const century = 36500 * 24 * time.Hour
	for i, unit := range []time.Duration{24 * time.Hour, time.Hour, time.Minute, time.Second} {
		n, _ := strconv.ParseInt(parts[i+1], 10, 64) // 0 for a missing part
		d = min(d+min(time.Duration(n), century/unit)*unit, century)
	}
	return d, true
}
