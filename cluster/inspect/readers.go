package inspect

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/survey"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/gap"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

const (
	readersEvery = 10 * time.Second
	// Above manyOffsets, a look takes too long for a status or a scrape, and they get the result of the last one. Each
	// such number also adds readersEvery to the time between two looks, up to readersSeldom.
	manyOffsets, readersSeldom = 100_000, time.Minute
)

// readerWatch follows the committed offsets in the ranges that this node leads. It has one entry for each of them.
type readerWatch struct {
	mu     sync.Mutex
	ranges map[vtop.Range]*watchedRange
	// found is the result of the last look, which was at lookedAt.
	found    atomic.Pointer[[]adminapi.Forecast]
	lookedAt time.Time
	search   recordSearch
}

type watchedRange struct {
	end     trend
	readers map[string]*reader
}

// WatchReaders observes how consumer groups advance, until ctx ends. The status needs that to predict which groups will
// lose unread records. It also observes a disk that fills because tiering is stuck.
func (a *Admin) WatchReaders(ctx context.Context) {
	for wait.Sleep(ctx, wait.UntilTick(readersEvery)) == nil {
		if n, err := a.ready(); err == nil {
			a.lookAtReaders(n, min(readersEvery*time.Duration(n.State().OffsetCount()/manyOffsets), readersSeldom))
			a.filling.observe(n)
		}
	}
}

// forecasts returns for each group and topic the earliest expected loss in the ranges that this node leads, in order
// of time. It looks again unless the last result is younger than maxAge, or there are many offsets.
func (a *Admin) forecasts(maxAge time.Duration) []adminapi.Forecast {
	n, err := a.ready()
	if err != nil {
		return nil
	}
	if n.State().OffsetCount() <= manyOffsets {
		a.lookAtReaders(n, maxAge)
	}
	if found := a.readers.found.Load(); found != nil {
		return *found
	}
	return nil
}

func (a *Admin) lookAtReaders(n *cluster.Node, maxAge time.Duration) {
	w := &a.readers
	w.mu.Lock()
	defer w.mu.Unlock()
	state, now := n.State(), time.Now()
	if now.Sub(w.lookedAt) < maxAge {
		return
	}
	var found []adminapi.Forecast
	w.search.nextRecord, w.search.left = n.Engine().NextRecord, searchTime
	before := w.ranges
	w.ranges = map[vtop.Range]*watchedRange{}
	for t := range state.Topics() {
		for index := range t.Ranges {
			r, _ := state.Range(vtop.Range{Topic: t.ID, Index: index})
			end, leads := leaderEnd(n, r)
			if !leads {
				continue
			}
			if offsets := offsetsOn(state, r.ID); offsets != nil {
				w.ranges[r.ID] = cmp.Or(before[r.ID], new(watchedRange))
				w.ranges[r.ID].observe(offsets, r.Start(), end, r.AllGaps(), now)
				found = append(found, w.ranges[r.ID].forecasts(n, state, r, offsets, &w.search, now)...)
			}
		}
	}
	w.found.Store(new(survey.MergeForecasts(found)))
	w.lookedAt = now
}

// offsetsOn returns the committed offsets in a range, and the start offsets of share groups, by group; nil if none.
func offsetsOn(state *fsm.State, r vtop.Range) (out map[string]*fsm.GroupOffset) {
	add := func(id string, o *fsm.GroupOffset) {
		if out == nil {
			out = map[string]*fsm.GroupOffset{}
		}
		out[id] = o
	}
	for id, o := range state.OffsetsOn(r) {
		if o.Offset >= 0 {
			add(id, o)
		}
	}
	for p := range state.Shares().On(r) {
		add(p.Group, p.Position())
	}
	return out
}

func (w *watchedRange) observe(offsets map[string]*fsm.GroupOffset, start, end vtop.Offset, gaps gap.List,
	now time.Time) {
	w.end.last += gaps.Skipped(vtop.Offset(w.end.last), end) // a gap is no growth
	w.end.observe(int64(end), now)
	before := w.readers
	w.readers = make(map[string]*reader, len(offsets))
	for id, o := range offsets {
		r := cmp.Or(before[id], new(reader))
		if r.offset != o.Offset || r.position.next < start || r.position.next > end {
			r.position = position{next: max(o.Offset, start)}
		}
		r.observe(o.Offset, survey.LagOf(int64(o.Offset), int64(start), int64(end), gaps), now)
		w.readers[id] = r
	}
}

func (w *watchedRange) forecasts(n *cluster.Node, state *fsm.State, r *fsm.Range, offsets map[string]*fsm.GroupOffset,
	search *recordSearch, now time.Time) (out []adminapi.Forecast) {
	t, _ := state.Topic(r.ID.Topic)
	var log *retained
	for id, o := range offsets {
		if w.readers[id].lag.last == 0 {
			continue
		}
		if log == nil {
			log = retainedOf(n, state, t, r, now)
			log.growth = w.end.perSecond()
		}
		g, _ := state.Group(id)
		advance := func(from position) position { return search.advance(r.ID, from) }
		if e, why := w.readers[id].forecast(g, o, log, advance, now); why != "" {
			out = append(out, adminapi.Forecast{Group: id, Topic: t.Name, LeftMS: e.left.Milliseconds(), Setting: e.setting,
				Reason: why, Lag: w.readers[id].lag.last})
		}
	}
	return out
}

func retainedOf(n *cluster.Node, state *fsm.State, t *fsm.Topic, r *fsm.Range, now time.Time) *retained {
	log := &retained{gaps: r.AllGaps()}
	log.config, _ = imports.Deletion(t)
	if r.Start() < r.CutOver.Copied {
		log.copied = r.CutOver.Copied
	}
	log.segments, _ = n.Segments(r.ID) // a replica that was just deleted has none
	log.segments = withTiered(state, r, log.segments)
	log.sealedAt = func(s storage.SegmentInfo) time.Time {
		if tiered, ok := state.TieredAt(r.ID, s.Base); ok {
			return time.UnixMilli(tiered.SealedAt)
		}
		if sealed, ok := state.SegmentAt(r.ID, s.End-1); ok {
			return time.UnixMilli(sealed.SealedAt)
		}
		opened := n.TailSince(r.ID)
		if s.State != storage.SegmentTail || opened.IsZero() {
			return now
		}
		if len(r.Epochs) > 0 && s.Base < r.Epochs[len(r.Epochs)-1].Start { // an earlier leader has opened it
			opened = time.UnixMilli(t.CreatedAt)
			if last, ok := state.LastSegment(r.ID); ok {
				opened = time.UnixMilli(last.SealedAt)
			}
		}
		return opened.Add(log.config.RollAge())
	}
	return log
}

// searchTime is how long one look at the readers may read logs. The next look continues the search.
const searchTime = 500 * time.Millisecond

// recordSearch finds the first record that a group has not read. The status waits for it, so it reads in a goroutine
// that it can leave behind if the disk hangs.
type recordSearch struct {
	// nextRecord is replica.Engine.NextRecord.
	nextRecord func(context.Context, vtop.Range, vtop.Offset) (vtop.Offset, bool)
	// left is the rest of searchTime.
	left    time.Duration
	reading atomic.Bool
}

// advance moves a position past empty offsets, as far as the time allows.
func (s *recordSearch) advance(r vtop.Range, from position) position {
	if from.atRecord || s.left <= 0 || s.reading.Swap(true) {
		return from
	}
	ctx, cancel := context.WithTimeout(context.Background(), s.left)
	defer cancel()
	defer func(began time.Time) { s.left -= time.Since(began) }(time.Now())
	result, nextRecord := make(chan position, 1), s.nextRecord
	go func() {
		next, found := nextRecord(ctx, r, from.next)
		s.reading.Store(false)
		result <- position{next, found}
	}()
	select {
	case to := <-result:
		return to
	case <-time.After(s.left + searchTime): // the last read may begin just before ctx ends
		return from
	}
}
