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

// Moves reports whether any segment leaves the disks before retention deletes it.
func (t Tiering) Moves() bool { return t.LocalTime >= 0 || t.LocalBytes >= 0 }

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

// CheckTiering returns why the tiering that valid settings ask for cannot work, by Kafka's rules. Validate
// accepts such settings, because a topic may keep those that it has.
func CheckTiering(config map[string]string) error {
	if !isTrue(config, RemoteStorageEnable) {
		return nil
	}
	if Parse(config).Compact {
		return fmt.Errorf("a compacted topic cannot be tiered: remove compact from %s, or set %s=false", CleanupPolicy,
			RemoteStorageEnable)
	}
	for _, key := range [][2]string{{LocalRetentionMs, RetentionMs}, {LocalRetentionBytes, RetentionBytes}} {
		switch local, total := number(config, key[0]), number(config, key[1]); {
		case local == likeTotal || local == total:
		case isTrue(config, RemoteCopyDisable):
			return fmt.Errorf("%s=%d has no effect with %s=true: set it to %d", key[0], local, RemoteCopyDisable, likeTotal)
		case total >= 0 && (local < 0 || local > total):
			return fmt.Errorf("%s=%d exceeds %s=%d, which limits the disks and the store together: lower the local "+
				"limit", key[0], local, key[1], total)
		}
	}
	return nil
}

// ValidateTiered checks a change of the settings of a topic that has tiered records. It does not refuse a change for a
// fault that the settings had before.
func ValidateTiered(before, after map[string]string) error {
	switch was, will := ParseTiering(before), ParseTiering(after); {
	case will.Drop:
	case was.Enabled && !will.Enabled:
		return fmt.Errorf("%w: %s=false deletes the records that only the store has: confirm that with %s=true, or keep "+
			"them with %s=true instead", ErrInvalid, RemoteStorageEnable, RemoteDeleteOnDisable, RemoteCopyDisable)
	case Parse(after).Compact && !Parse(before).Compact:
		return fmt.Errorf("%w: a topic with tiered records cannot be compacted", ErrInvalid)
	case CheckTiering(after) != nil && CheckTiering(before) == nil:
		return fmt.Errorf("%w: %w", ErrInvalid, CheckTiering(after))
	}
	return nil
}

func isTrue(config map[string]string, name string) bool { return text(config, name) == "true" }
