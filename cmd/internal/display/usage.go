package display

import (
	"fmt"

	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// UpperLimit reports whether a topic may have fewer records than it counts.
func UpperLimit(u *adminapi.Usage) bool { return u.Compacted || u.Gaps }

// TotalBytes is the size of one replica and of what only the store has. It is unknown if the former is.
func TotalBytes(u *adminapi.Usage) int64 {
	if u.Bytes < 0 {
		return adminapi.Unknown
	}
	return u.Bytes + u.TieredBytes
}

// UpTo marks a count above 0 as an upper limit, if it is one.
func UpTo(n int64, upperLimit bool) string {
	if upperLimit && n > 0 {
		return "up to "
	}
	return ""
}

// Unread says how many of some deleted records a group has not read.
func Unread(group string, n int64, upperLimit bool) string {
	return fmt.Sprintf("group %s has not read %s%d of them", plain.Text(group), UpTo(n, upperLimit), n)
}
