package importer

import (
	"cmp"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/gap"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/wait"
)

const (
	firstPause, longestPause = 100 * time.Millisecond, 3 * time.Second
	// storeFreshness is the shortest time between two Raft entries that only renew RangeCopy.FreshAt.
	storeFreshness = 10 * time.Second
	unlimited      = math.MaxInt64
)

// moment is an end of the source's log, and a time at which the log was no longer.
type moment struct {
	end vtop.Offset
	at  time.Time
}

// goal is a moment that the copy has yet to reach. Its log must then begin at start. The zero value is none.
type goal struct {
	moment
	start vtop.Offset
}

// renew sets a goal, or gives a later time to the same one.
func (g *goal) renew(m moment, sourceStart vtop.Offset) {
	if g.at.IsZero() || g.end == m.end {
		*g = goal{m, min(sourceStart, m.end)}
	}
}

// sourceGaps are the gaps that the source has named. A loss there begins an epoch, so the cursor asks again whenever it
// is routed.
type sourceGaps struct {
	gap.List
	current bool
}

// cursor copies one range during one epoch. Its position is the end of its log. While it is routed, only the fetcher of
// that broker appends or fails it.
type cursor struct {
	id    vtop.Range
	topic string
	epoch vtop.Epoch
	log   Log
	// slowest is imports.Slowest for the range.
	slowest func() (group string, offset vtop.Offset)

	mu     sync.Mutex
	source *fsm.TopicSource
	stored fsm.RangeCopy
	// tombstones is the source's delete.retention.ms, or unlimited if it does not compact.
	tombstones int64

	// routed is set with leader, and compared once checkHistory has passed there.
	routed, compared bool
	leader           imports.SourcePartition
	retry            wait.Retry
	// served is when the range last got records. stuck is set while they wait long for a majority.
	served time.Time
	stuck  bool

	// The source's bounds, from its last answer. sourceEnd is -1 before the first.
	sourceStart, sourceStable, sourceEnd vtop.Offset
	gaps                                 sourceGaps
	// moved is when the copy last advanced, or had nothing to wait for.
	moved time.Time
	// reached is the last moment whose end is committed here. goal becomes the next one, and freshGoal the next fresh.
	reached         moment
	goal, freshGoal goal
	// fresh and freshFor have the meanings of RangeCopy.FreshAt, FreshEnd and FreshFor.
	fresh    moment
	freshFor int64
	first    firstCopy

	// err has kept the range from being copied since errSince.
	err      error
	errSince time.Time
}

func newCursor(rg *fsm.Range, topic string, log Log) *cursor {
	c := &cursor{id: rg.ID, topic: topic, epoch: rg.Lease.Epoch, log: log, stored: rg.Copy, sourceEnd: -1,
		moved: time.Now(), freshFor: unlimited, slowest: func() (string, vtop.Offset) { return "", unlimited }}
	if rg.Copy.FreshAt != 0 {
		c.freshFor = rg.Copy.FreshFor
	}
	if rg.Copy.FreshAt != 0 && log.End() >= rg.Copy.FreshEnd { // a recovery or a restore can have shortened the log
		c.fresh = moment{rg.Copy.FreshEnd, time.UnixMilli(rg.Copy.FreshAt)}
	}
	c.first.complete = c.hasValuesBelow(rg.Copy.FreshEnd)
	c.first.doubted = !c.first.complete && c.hasValuesBelow(log.End()) // it is not known what the source was
	return c
}

// hasValuesBelow reports whether the log can have a record below an offset. The cursor is locked, or not shared yet.
func (c *cursor) hasValuesBelow(offset vtop.Offset) bool {
	return offset > max(c.log.Start(), c.stored.SkippedTo)
}

// partition returns where the range was last found at the source.
func (c *cursor) partition() imports.SourcePartition {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.leader
}

// applied takes note of the metadata.
func (c *cursor) applied(from *fsm.TopicSource, stored fsm.RangeCopy) {
	c.noteStored(stored)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.source == from {
		return
	}
	c.source, c.tombstones = from, unlimited
	if cfg := topicconfig.Parse(from.Settings); cfg.Compact {
		c.tombstones = cfg.DeleteRetention.Milliseconds()
	}
	c.freshFor = min(c.freshFor, c.tombstones) // a higher value brings no tombstone back
}

func (c *cursor) noteStored(stored fsm.RangeCopy) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if stored.Version > c.stored.Version {
		c.stored = stored
	}
}

func (c *cursor) needsRoute() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.routed && c.retry.Left() == 0 && c.stored.Stopped == ""
}

// routeTo returns the broker that serves the cursor from now on. err is that of the request for the metadata.
func (c *cursor) routeTo(t imports.SourceTopic, err error) (broker int32, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p, noLeader := t.Partition(c.id.Index)
	err = cmp.Or(err, t.CheckID(c.source.ID), noLeader)
	if last := c.stored.NextEpoch - 1; err == nil && p.Leader.Epoch >= 0 && p.Leader.Epoch < last {
		err = imports.Refuse("if this lasts, the source has lost its history: "+imports.CopyAgain,
			fmt.Sprintf("the source is at leader epoch %d, but records of epoch %d were copied", p.Leader.Epoch, last))
	}
	if err != nil {
		c.failLocked(err)
		return 0, false
	}
	c.routed, c.compared, c.gaps.current, c.leader = true, false, false, p
	return p.Leader.Broker, true
}

func (c *cursor) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failLocked(err)
}

func (c *cursor) failLocked(err error) {
	if c.err == nil {
		c.errSince = time.Now()
	}
	c.err, c.routed = err, false
	c.retry.Failed(firstPause, longestPause)
}

// next returns the cursor's part in a fetch from a broker, or nil if it has none.
func (c *cursor) next(broker int32) *step {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.routed || c.leader.Leader.Broker != broker || c.stored.Stopped != "" {
		return nil
	}
	end := c.log.End()
	if c.stuck = c.stuck && c.log.Committed() < end; c.stuck {
		return nil
	}
	return &step{cursor: c, served: c.served, compared: c.compared, gaps: c.gaps, before: c.stored, after: c.stored,
		at: imports.FetchPosition{SourcePartition: c.leader, Offset: end, LastEpoch: c.stored.NextEpoch - 1}}
}

// pause keeps the cursor out of the fetches until its log is committed.
func (c *cursor) pause() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stuck = true
}

// excuse leaves a wait for the import's own rate out of the time in which the source has returned nothing.
func (c *cursor) excuse(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.log.End() < c.sourceStable || c.sourceStable >= c.sourceEnd { // but not out of the age of a transaction
		c.moved = c.moved.Add(d)
	}
}

// admit decides what the metadata must say before the step's run is appended, or stops the copy. The fetch was sent at
// sent, and is answered now.
func (c *cursor) admit(s *step, sent, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.noteCommittedLocked()
	if !c.hasValuesBelow(s.at.Offset) {
		c.fresh, c.freshFor = moment{s.at.Offset, sent}, c.tombstones
		c.first = firstCopy{restarts: c.first.restarts + 1}
	} else if c.first.stale != "" {
		s.stop(c.first.stale)
		return
	} else if s.run.Compacted && now.Sub(c.fresh.at).Milliseconds() > c.freshFor {
		s.stop(fmt.Sprintf("the copy was behind for longer than the source's delete.retention.ms=%d, so it may have "+
			"missed tombstones above offset %d. If a new copy takes longer, raise that setting there first", c.freshFor,
			s.at.Offset))
		return
	}
	s.after.NextEpoch, s.after.FreshFor = max(s.after.NextEpoch, s.run.Epoch+1), c.freshFor
	if !c.first.complete && s.run.End > s.at.Offset && (s.oldSource || s.run.Converted) {
		c.first.doubted = true
	}
	// The next leader takes a FreshEnd with values below it for the proof that the first copy is sound.
	due := c.fresh.at.UnixMilli()-s.before.FreshAt > max(c.freshFor/4, storeFreshness.Milliseconds()) ||
		c.freshFor != unlimited && c.hasValuesBelow(c.fresh.end) && !c.hasValuesBelow(s.before.FreshEnd)
	if !c.fresh.at.IsZero() && (due || s.after != s.before) && !(c.first.complete && c.first.doubted) {
		s.after.FreshEnd, s.after.FreshAt = c.fresh.end, c.fresh.at.UnixMilli()
	}
}

// answered records a fetch whose records are appended. crowded says that other ranges may have filled the response.
func (c *cursor) answered(s *step, p *kmsg.FetchResponseTopicPartition, sent time.Time, crowded bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.err, c.retry, c.compared, c.gaps = nil, wait.Retry{}, s.compared, s.gaps
	if s.run.End > s.at.Offset {
		c.served, c.moved = sent, sent
	}
	if p.ErrorCode != 0 || p.HighWatermark < 0 || p.LastStableOffset < 0 { // a new leader may not know its end yet
		return
	}
	c.sourceStart = max(c.sourceStart, vtop.Offset(p.LogStartOffset))
	c.sourceStable, c.sourceEnd = vtop.Offset(p.LastStableOffset), vtop.Offset(p.HighWatermark)
	if s.at.Offset >= c.sourceEnd || crowded && s.at.Offset < c.sourceStable {
		c.moved = sent
	}
	c.noteCommittedLocked()
	c.goal.renew(moment{c.sourceStable, sent}, c.sourceStart)
	if s.oldSource || c.first.doubted { // the time of the tombstones behind an open transaction is running already
		c.freshGoal.renew(moment{c.sourceEnd, sent}, min(c.sourceStart, c.sourceStable))
	} else {
		c.freshGoal.renew(moment{c.sourceStable, sent}, c.sourceStart)
	}
}

func (c *cursor) noteCommittedLocked() {
	met := func(g goal) bool {
		return !g.at.IsZero() && c.log.Committed() >= g.end && c.log.Start() >= c.unread(g.start)
	}
	if met(c.freshGoal) {
		if !c.first.complete && c.freshFor == unlimited { // the source has not compacted
			c.first.doubted = false
		}
		c.first.complete, c.fresh, c.freshFor, c.freshGoal = true, c.freshGoal.moment, c.tombstones, goal{}
	}
	if met(c.goal) {
		if !c.awaitsRecheckLocked() {
			c.reached = c.goal.moment
		}
		c.goal = goal{}
	}
}

// dueStart returns the offset below which the source has deleted the records, as far as they are committed here.
func (c *cursor) dueStart() vtop.Offset {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stored.Stopped != "" {
		return 0
	}
	return c.unread(min(max(c.sourceStart, c.stored.SkippedTo), c.log.Committed()))
}

// unread lowers a new log start to the offset of the slowest group here. The source does not know of that group.
func (c *cursor) unread(start vtop.Offset) vtop.Offset {
	if start <= c.log.Start() {
		return start
	}
	_, offset := c.slowest()
	return min(start, offset)
}

// step is the part of one cursor in one fetch.
type step struct {
	cursor *cursor
	served time.Time
	at     imports.FetchPosition
	// oldSource says that the source may be older than Kafka 3.1. compared is that of the cursor, after the step.
	oldSource, compared bool
	gaps                sourceGaps
	// run is appended once the metadata has changed from before to after.
	run           imports.Run
	before, after fsm.RangeCopy
	// err fails the cursor after the run.
	err error
}

// stop ends the copy permanently, because any later record would hide that it differs from the source.
func (s *step) stop(why string) { s.run, s.after.Stopped = imports.Run{}, fsm.Clip(why) }

// stopAtLoss is for a source whose log matches the copy only up to end.
func (s *step) stopAtLoss(end vtop.Offset) {
	s.stop(fmt.Sprintf("the source has lost records that were copied, as after an unclean leader election: the copy "+
		"ends at offset %d, and differs from offset %d or earlier", s.at.Offset, min(end, s.at.Offset)))
}

// skipTo covers the offsets that the source has deleted. Those from before its first answer were never to be copied.
func (s *step) skipTo(start vtop.Offset) {
	if s.run, s.err = imports.Gap(s.at.Offset, start); s.err != nil {
		s.err = unstorable(s.at.Offset, s.err)
		return
	}
	if s.before.Version > 0 {
		s.after.Missed += int64(max(start-max(s.at.Offset, s.before.SkippedTo), 0))
	}
	s.after.SkippedTo, s.after.NextEpoch = max(start, s.before.SkippedTo), 0
}

func unstorable(at vtop.Offset, err error) error {
	return imports.Refuse("the copy continues once the source has repaired or deleted that batch",
		fmt.Sprintf("cannot copy the batch at offset %d: %v", at, err))
}
