package importer

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// memoryLog commits only when a test does.
type memoryLog struct{ start, committed, end vtop.Offset }

func (l *memoryLog) Start() vtop.Offset     { return l.start }
func (l *memoryLog) Committed() vtop.Offset { return l.committed }
func (l *memoryLog) End() vtop.Offset       { return l.end }

func (l *memoryLog) Append(b batch.Batch) error {
	l.end = b.LastOffset() + 1
	return nil
}

func (l *memoryLog) Read(vtop.Offset, int) ([]byte, error) { return nil, vtop.ErrStorage }

func (l *memoryLog) DeleteBefore(_ context.Context, offset vtop.Offset) error {
	l.start = offset
	return nil
}

var noon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

// routed returns a cursor of a compacted topic, whose source keeps tombstones for an hour.
func routed(log *memoryLog, stored fsm.RangeCopy) *cursor {
	c := newCursor(&fsm.Range{Copy: stored}, "orders", log)
	c.applied(&fsm.TopicSource{Settings: map[string]string{"cleanup.policy": "compact", "delete.retention.ms": "3600000"}},
		stored)
	c.routeTo(imports.SourceTopic{Leaders: []imports.SourceLeader{{Broker: 1, Epoch: 9}}}, nil)
	return c
}

func TestCursor_StopsOnlyIfATombstoneMayBeGone(t *testing.T) {
	for name, c := range map[string]struct {
		log              memoryLog
		after            time.Duration
		compacted, stops bool
	}{
		"in time":                         {memoryLog{end: 10}, 59 * time.Minute, true, false},
		"late":                            {memoryLog{end: 10}, 61 * time.Minute, true, true},
		"late, but nothing was compacted": {memoryLog{end: 10}, 61 * time.Minute, false, false},
		"late, but the copy is empty":     {memoryLog{start: 10, end: 10}, 61 * time.Minute, true, false},
		"a recovery has cut the copy":     {memoryLog{end: 9}, time.Minute, true, true},
	} {
		s := routed(&c.log, fsm.RangeCopy{Version: 1, FreshAt: noon.UnixMilli(), FreshEnd: 10, FreshFor: unlimited}).next(1)
		s.run = imports.Run{End: 20, Compacted: c.compacted}
		s.cursor.admit(s, noon.Add(c.after), noon.Add(c.after))
		if stops := s.after.Stopped != ""; stops != c.stops || stops == (s.run.End == 20) {
			t.Errorf("%s: got %+v with a run up to %d", name, s.after, s.run.End)
		}
	}
}

// The source's setting is raised, or compaction is turned off, when the tombstone is gone already.
func TestCursor_ALaterSettingBringsNoTombstoneBack(t *testing.T) {
	first := routed(&memoryLog{}, fsm.RangeCopy{}).next(1)
	first.cursor.admit(first, noon, noon)
	for _, settings := range []map[string]string{nil, {"cleanup.policy": "compact"}} {
		c, s := newCursor(&fsm.Range{Copy: first.after}, "orders", &memoryLog{end: 10}), new(step)
		c.applied(&fsm.TopicSource{Settings: settings}, first.after)
		s.at.Offset, s.run.Compacted = 10, true
		if c.admit(s, noon.Add(2*time.Hour), noon.Add(2*time.Hour)); s.after.Stopped == "" {
			t.Errorf("with %v, the copy continues", settings)
		}
	}
}

// The next leader cannot know what the source was, so the metadata must not call a doubted copy complete.
func TestCursor_TheFirstCopyFromAnOldSourceWaitsForItsCheck(t *testing.T) {
	for _, old := range []bool{false, true} {
		log := &memoryLog{}
		c := routed(log, fsm.RangeCopy{})
		round := func() {
			s := c.next(1)
			s.run.End, s.oldSource = 10, old
			c.admit(s, noon, noon)
			s.after.Version++
			c.noteStored(s.after)
			log.end, log.committed = 10, 10
			c.answered(s, &kmsg.FetchResponseTopicPartition{LastStableOffset: 10, HighWatermark: 10}, noon, false)
		}
		expect := func(when string, doubted bool) {
			for who, c := range map[string]*cursor{"this leader": c, "the next": routed(log, c.stored)} {
				if got, _ := c.report(noon); (got.Error != "") != doubted || doubted && got.AgeMS != adminapi.Unknown {
					t.Errorf("old: %t, %s: %s reports %+v", old, when, who, got)
				}
			}
		}
		round()
		round()
		if expect("after the copy", old); c.needsRecheck() != old {
			t.Errorf("old: %t, but the check is due: %t", old, !old)
		}
		c.rechecked(c.first.restarts, -1, nil)
		round()
		expect("after the check", false)
	}
}

func TestCursor_ReportsOnlyWhatIsCommitted(t *testing.T) {
	log := &memoryLog{end: 10}
	c := routed(log, fsm.RangeCopy{FreshEnd: 10})
	expect := func(after time.Duration, lag, age int64, problem string) {
		t.Helper()
		if got, err := c.report(noon.Add(after)); got.Lag != lag || got.AgeMS != age ||
			!strings.Contains(fmt.Sprint(err), problem) {
			t.Errorf("got %+v and %v, want the lag %d, the age %d and %q", got, err, lag, age, problem)
		}
	}
	c.answered(&step{run: imports.Run{End: 10}},
		&kmsg.FetchResponseTopicPartition{LogStartOffset: 4, LastStableOffset: 10, HighWatermark: 12}, noon, false)
	if expect(time.Second, 12, adminapi.Unknown, "<nil>"); c.dueStart() != 0 {
		t.Errorf("the log start would pass the high watermark: %d", c.dueStart())
	}
	log.committed = 10
	expect(time.Second, 2, adminapi.Unknown, "<nil>")
	log.start = c.dueStart()
	expect(time.Second, 2, 1000, "<nil>")
	expect(time.Hour, 2, 3_600_000, "open transaction at offset 10")
	c.fail(kerr.NotLeaderForPartition)
	expect(time.Second, adminapi.Unknown, 1000, "<nil>")
}

// A leader dies between the entry and the append, so its successor skips the same offsets again.
func TestStep_CountsMissedOffsetsOnce(t *testing.T) {
	stored := fsm.RangeCopy{Version: 1, NextEpoch: 4}
	for _, start := range []vtop.Offset{30, 30, 35} {
		s := routed(&memoryLog{end: 10}, stored).next(1)
		s.skipTo(start)
		if stored = s.after; stored.Missed != int64(start-10) || stored.NextEpoch != 0 || s.run.End != start {
			t.Errorf("up to %d: got %+v", start, stored)
		}
	}
}

func TestFetcher_AppendsNothingOfAnEpochThatIsNotStored(t *testing.T) {
	log, raftErr := &memoryLog{}, vtop.ErrTimeout
	c := routed(log, fsm.RangeCopy{})
	propose := func(context.Context, fsm.Command) (fsm.Outcome, error) {
		return fsm.Outcome{Items: make([]fsm.Item, 1)}, raftErr
	}
	f := &fetcher{job: &job{service: &Service{cfg: Config{Propose: propose}}}}
	noRoom, cancel := context.WithCancel(t.Context())
	cancel()
	round := func() error {
		s, p := c.next(1), kmsg.NewFetchResponseTopicPartition()
		p.HighWatermark, p.RecordBatches = 9, batch.Build(batch.Spec{Base: log.end, Epoch: 7, Records: []batch.Record{{}}})
		s.compared = true
		f.decide(t.Context(), s, &p, noon)
		f.store(t.Context(), []*step{s})
		return cmp.Or(f.append(noRoom, s), s.err)
	}
	if err := round(); err == nil || log.end != 0 {
		t.Errorf("without Raft, the log ends at %d: %v", log.end, err)
	}
	raftErr = nil
	if err := round(); err != nil || log.end != 1 || c.next(1).at.LastEpoch != 7 {
		t.Errorf("the next fetch is at %+v: %v", c.next(1).at, err)
	}
	if err := round(); err == nil || log.end != 1 || c.next(1) != nil {
		t.Errorf("without a majority, the log ends at %d: %v", log.end, err)
	}
	if log.committed = 1; round() != nil || log.end != 2 {
		t.Errorf("with a majority, the log ends at %d", log.end)
	}
}
