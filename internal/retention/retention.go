// Package retention decides whether the oldest segment of a range is beyond a limit. A leader deletes by these rules,
// and vtopctl predicts by them what a new limit deletes. A negative limit means none.
package retention

import "time"

// TooOld reports whether a segment that was sealed age ago has outlived retention.ms.
func TooOld(age, limit time.Duration) bool { return limit >= 0 && age > limit }

// Surplus reports whether a range of total bytes still holds retention.bytes without its oldest segment.
func Surplus(segment, total, limit int64) bool { return limit >= 0 && total-segment >= limit }
