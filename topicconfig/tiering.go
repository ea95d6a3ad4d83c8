package topicconfig

import (
	"fmt"
	"time"
)

// The keys of tiering.
const (
	LocalRetentionBytes   = "local.retention.bytes"
	LocalRetentionMs      = "local.retention.ms"
	RemoteCopyDisable     = "remote.log.copy.disable"
	RemoteDeleteOnDisable = "remote.log.delete.on.disable"
	RemoteStorageEnable   = "remote.storage.enable"
)

// likeTotal is the local limit that equals the total one.
const likeTotal = -2

// Tiering says when the sealed segments of a topic leave the disks for the object store.
type Tiering struct {
	Enabled bool
	// LocalTime and LocalBytes are what the disks keep, or -1 for all that retention keeps.
	LocalTime  time.Duration
	LocalBytes int64
	// Drop deletes the records that only the store has.
	Drop bool
}

// ParseTiering is like Parse.
func ParseTiering(config map[string]string) Tiering {
	t := Tiering{Enabled: isTrue(config, RemoteStorageEnable), LocalTime: -1, LocalBytes: -1}
	switch {
	case !t.Enabled:
		t.Drop = isTrue(config, RemoteDeleteOnDisable)
	case !isTrue(config, RemoteCopyDisable) && !Parse(config).Compact:
		t.LocalTime, t.LocalBytes = millis(number(config, LocalRetentionMs)), max(number(config, LocalRetentionBytes), -1)
	}
	return t
}

// ValidateTiering checks a change of valid settings by Kafka's rules for tiered storage. before is nil for a new topic.
// Only a cluster with a store has these rules, so it accepts a change of settings that were against them already.
func ValidateTiering(before, after map[string]string) error {
	if isTrue(before, RemoteStorageEnable) && !isTrue(after, RemoteStorageEnable) && checkTiering(before) == nil &&
		!isTrue(after, RemoteDeleteOnDisable) {
		return fmt.Errorf("%w: %s=false deletes the records that only the store has: confirm that with %s=true, or keep "+
			"them with %s=true instead", ErrInvalid, RemoteStorageEnable, RemoteDeleteOnDisable, RemoteCopyDisable)
	}
	if checkTiering(before) != nil {
		return nil
	}
	return checkTiering(after)
}

func checkTiering(config map[string]string) error {
	if !isTrue(config, RemoteStorageEnable) {
		return nil
	}
	if Parse(config).Compact {
		return fmt.Errorf("%w: %s=true: a compacted topic cannot be tiered", ErrInvalid, RemoteStorageEnable)
	}
	for _, key := range [][2]string{{LocalRetentionMs, RetentionMs}, {LocalRetentionBytes, RetentionBytes}} {
		switch local, total := number(config, key[0]), number(config, key[1]); {
		case local == likeTotal || local == total:
		case isTrue(config, RemoteCopyDisable):
			return fmt.Errorf("%w: %s=%d: with %s=true, no more records leave the disks: set it to %d", ErrInvalid, key[0],
				local, RemoteCopyDisable, likeTotal)
		case total >= 0 && (local < 0 || local > total):
			return fmt.Errorf("%w: %s=%d: the disks cannot keep more than %s=%d", ErrInvalid, key[0], local, key[1], total)
		}
	}
	return nil
}

func isTrue(config map[string]string, name string) bool { return text(config, name) == "true" }
