package imports

import (
	"testing"

	"github.com/vtop-log/vtop"
)

// Each segment has 10 offsets and 100 bytes. The copy ends at offset 30, and segment.bytes is 200.
func TestBacklog_WaitsForTheSlowestGroupWithinItsRoom(t *testing.T) {
	nextRecord := func(from vtop.Offset) vtop.Offset { return from + 2*(from%10/8) } // markers end each segment
	for name, c := range map[string]struct {
		group                  string
		offset, expired, start vtop.Offset
	}{
		"no group":                         {"", 0, 20, 20},
		"it has read what has expired":     {"g", 20, 20, 20},
		"only markers are left":            {"g", 28, 30, 30},
		"it has read a part":               {"g", 15, 30, 10},
		"later records have expired too":   {"g", 5, 50, 0},
		"it has passed the copy, but lags": {"g", 35, 50, 20},
		"it has caught up":                 {"g", 50, 50, 50},
		"too many later ones have expired": {"g", 5, 60, 60},
	} {
		b := Backlog{group: c.group, offset: c.offset, copied: 30, room: 200}
		for end := vtop.Offset(10); end <= c.expired; end += 10 {
			b.Expire(end, 100)
		}
		if got := b.Limit(c.expired, nextRecord); got != c.start {
			t.Errorf("%s: the log starts at %d, want %d", name, got, c.start)
		}
	}
}
