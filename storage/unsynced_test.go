package storage

import (
	"testing"
	"testing/synctest"
)

// If the ranges of a topic sync their files at the same moment, all small writes wait behind that burst.
func TestUnsynced_RangesThatGrowTogetherSyncApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ranges, size = 12, 4 << 10
		j := newJournaled(t, ranges, func(o *Options) { o.JournalBytes, o.SegmentBytes = 8<<20, 4<<20 })
		syncs, total := countOps(j.fs, segmentSync), int64(0)
		for turn := range maxUnsynced / size {
			for i := range ranges {
				ok(t, j.write(i, 1, size))
			}
			synctest.Wait()
			now := syncs.Swap(0)
			if total += now; now > 2 {
				t.Errorf("%d of %d ranges synced in turn %d", now, ranges, turn)
			}
		}
		if total < ranges {
			t.Errorf("only %d of %d ranges have synced", total, ranges)
		}
	})
}
