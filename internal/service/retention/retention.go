// Package retention has the rules by which the segments of a range leave the disks. The leader applies them, and the
// preview of a change predicts with them.
//
// Segments go oldest first, and the first one that must stay keeps all later ones. A negative limit means none.
package retention

import (
	"math"
	"time"

	"github.com/vtop-log/vtop/topicconfig"
)

// NoOversize is the value of Limits.Oversize that no segment exceeds.
const NoOversize = math.MaxInt64

// Limits are those of retention, or the local ones of a tiered topic.
type Limits struct {
	Time  time.Duration
	Bytes int64
	// Oversize is the size above which a segment goes regardless of the bytes that remain.
	Oversize int64
}

// Total returns the limits beyond which records are deleted. oversize is NoOversize or the result of Oversize.
func Total(cfg topicconfig.Config, oversize int64) Limits {
	return Limits{cfg.RetentionTime, cfg.RetentionBytes, oversize}
}

// Local returns the limits beyond which segments leave the disks for the store.
func Local(cfg topicconfig.Tiering) Limits { return Limits{cfg.LocalTime, cfg.LocalBytes, NoOversize} }

// TooOld reports whether a segment goes by time. Its age counts from its seal.
func (l Limits) TooOld(age time.Duration) bool { return l.Time >= 0 && age > l.Time }

// TooMuch reports whether a sealed segment of a size goes by size. left is the size of it and all later ones.
func (l Limits) TooMuch(size, left int64) bool {
	return l.Bytes >= 0 && (left-size >= l.Bytes || size > l.Oversize)
}

// Oversize returns Limits.Oversize for a range whose retention.bytes was lowered while it lacks space. The new limit
// itself allows a range twice its size, and a segment of one batch.
func Oversize(cfg topicconfig.Config) int64 {
	allowed := max(cfg.RetentionBytes, cfg.RollBytes(), int64(cfg.MaxMessageBytes))
	if cfg.RetentionBytes < 0 || allowed >= NoOversize/2 {
		return NoOversize
	}
	return 2 * allowed
}

// LacksSpace reports whether full disks keep a range from taking writes. full counts the voters with a full disk.
func LacksSpace(leaderFull bool, voters, full int) bool { return leaderFull || voters-full <= voters/2 }
