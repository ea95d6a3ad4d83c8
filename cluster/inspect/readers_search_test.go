package inspect

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/topicconfig"
)

// The group waits at a marker for ten minutes. The record that then arrives has its own minute to be read.
func TestReader_DoesNotStallAtAMarker(t *testing.T) {
	const arrival = 10 * time.Minute
	start, o := time.Unix(1e9, 0), &fsm.GroupOffset{Offset: 1}
	var w watchedRange
	for passed := time.Duration(0); passed < 2*arrival; passed += readersEvery {
		now, end := start.Add(passed), 2+vtop.Offset(passed/arrival)
		log := &retained{config: topicconfig.Config{RetentionTime: time.Hour, RetentionBytes: -1},
			segments: []storage.SegmentInfo{{End: end}}, sealedAt: func(storage.SegmentInfo) time.Time { return start }}
		w.observe(map[string]*fsm.GroupOffset{"g": o}, 0, end, nil, now)
		advance := func(position) position { return position{2, end > 2} }
		_, why := w.readers["g"].forecast(&fsm.Group{Members: 1}, o, log, advance, now)
		if (why != "") != (passed >= arrival+stallTime) {
			t.Fatalf("after %s, the warning is %q", passed, why)
		}
	}
}

func TestRecordSearch_LeavesOneReadBehindOnADiskThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := make(chan struct{})
		s := recordSearch{nextRecord: func(context.Context, vtop.Range, vtop.Offset) (vtop.Offset, bool) {
			<-disk
			return 9, true
		}}
		look := func() position {
			s.left = searchTime
			return s.advance(vtop.Range{}, position{next: 3})
		}
		began := time.Now()
		if first, second := look(), look(); first.next != 3 || second.next != 3 || time.Since(began) != 2*searchTime {
			t.Errorf("positions %v and %v after %s", first, second, time.Since(began))
		}
		close(disk)
		synctest.Wait()
		if got := look(); got != (position{9, true}) {
			t.Errorf("position %v after the disk has recovered", got)
		}
	})
}
