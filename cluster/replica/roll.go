package replica

import (
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/wallclock"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/topicconfig"
)

// roll closes the tail, which begins at base and has size bytes, if it is too old or too large. The result says when to
// call it again.
//
// The log measures a tail's age only while this process leads. So a tail with records of an earlier epoch counts as
// written when it was opened. That is never late, however often the leader changes. It is early if the tail was empty
// for a while, but that deletes nothing early, because retention and compaction count from the seal.
func (e *Engine) roll(st *fsm.State, ld *leadership, cfg topicconfig.Config, base vtop.Offset,
	size int64) (next alarm) {
	age := cfg.RollAge() - cfg.RollJitter(ld.r, base)
	if opened, known := tailOpened(st, ld.r); known && base < ld.start {
		next.expiry = opened.Add(age)
		// A time in the future comes from a wrong clock, and says nothing about the age.
		if clock, doubt := e.cfg.Expiry(); doubt == nil &&
			(!clock.Now.Before(next.expiry) || opened.Sub(clock.Now) > wallclock.Tolerance) {
			age = 0
		}
	}
	if size >= cfg.RollBytes() {
		age = 0 // the size limit was lowered, and no append has rolled the tail since
	}
	rolled, err := ld.log.Roll(ld.epoch, time.Now(), age)
	if err != nil {
		e.log.Debug("roll", "range", e.name(ld.r), "error", err)
		return alarm{busy: size > 0}
	}
	if rolled {
		ld.wakeFlows()
		return alarm{}
	}
	if since := ld.log.TailSince(); !since.IsZero() {
		next.roll = since.Add(age)
	}
	return next
}

// tailOpened returns the latest time in the metadata at which the tail of a range was still empty: when the previous
// segment was sealed, or else when the topic was created. Timestamps of records are not used, because clients set them.
func tailOpened(st *fsm.State, r vtop.Range) (at time.Time, known bool) {
	if last, ok := st.LastSegment(r); ok {
		return time.UnixMilli(last.SealedAt), true
	}
	if topic, ok := st.Topic(r.Topic); ok && topic.CreatedAt != 0 {
		return time.UnixMilli(topic.CreatedAt), true
	}
	return at, false
}

// tailOf returns the first offset and the size of the open segment.
func tailOf(log *storage.Log) (base vtop.Offset, size int64) {
	for _, s := range log.Segments() {
		if s.State == storage.SegmentTail {
			base, size = s.Base, s.Bytes
		}
	}
	return base, size
}
