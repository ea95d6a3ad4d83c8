package inspect

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/plain"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

const (
	kindUnreadExpiring = "unread_records_expiring"
	readersEvery       = 10 * time.Second
)

// readerWatch follows the committed offsets in the ranges that this node leads. It has one entry for each of them.
type readerWatch struct {
	mu     sync.Mutex
	ranges map[vtop.Range]*watchedRange
	// found is the result of the last look, which was at lookedAt.
	found    []adminapi.Forecast
	lookedAt time.Time
}

type watchedRange struct {
	end     trend
	readers map[string]*reader
}

// WatchReaders observes how consumer groups advance, until ctx ends. The status needs that to predict which groups will
// lose unread records.
func (a *Admin) WatchReaders(ctx context.Context) {
	for wait.Sleep(ctx, wait.UntilTick(readersEvery)) == nil {
		a.forecasts(0)
	}
}

// forecasts returns for each group and topic the earliest expected loss in the ranges that this node leads, in order
// of time. It looks again unless the last result is younger than maxAge.
func (a *Admin) forecasts(maxAge time.Duration) []adminapi.Forecast {
	n, err := a.ready()
	if err != nil {
		return nil
	}
	w := &a.readers
	w.mu.Lock()
	defer w.mu.Unlock()
	state, now := n.State(), time.Now()
	if now.Sub(w.lookedAt) < maxAge {
		return w.found
	}
	var found []adminapi.Forecast
	before := w.ranges
	w.ranges = map[vtop.Range]*watchedRange{}
	for t := range state.Topics() {
		for index, offsets := range offsetsByRange(state, t.ID) {
			r, _ := state.Range(vtop.Range{Topic: t.ID, Index: index})
			if end, leads := leaderEnd(n, r); leads {
				w.ranges[r.ID] = cmp.Or(before[r.ID], new(watchedRange))
				w.ranges[r.ID].observe(offsets, r.LogStart, end, now)
				found = append(found, w.ranges[r.ID].forecasts(n, state, r, offsets, now)...)
			}
		}
	}
	w.found, w.lookedAt = mergeForecasts(found), now
	return w.found
}

// offsetsByRange returns the committed offsets of a topic by range and group.
func offsetsByRange(state *fsm.State, topic vtop.TopicID) (out map[int32]map[string]*fsm.GroupOffset) {
	for id, o := range state.OffsetsOf(topic) {
		if o.Offset < 0 {
			continue
		}
		if out == nil {
			out = map[int32]map[string]*fsm.GroupOffset{}
		}
		if out[o.Range.Index] == nil {
			out[o.Range.Index] = map[string]*fsm.GroupOffset{}
		}
		out[o.Range.Index][id] = o
	}
	return out
}

func (w *watchedRange) observe(offsets map[string]*fsm.GroupOffset, start, end vtop.Offset, now time.Time) {
	w.end.observe(int64(end), now)
	before := w.readers
	w.readers = make(map[string]*reader, len(offsets))
	for id, o := range offsets {
		w.readers[id] = cmp.Or(before[id], new(reader))
		w.readers[id].observe(o.Offset, lagOf(int64(o.Offset), int64(start), int64(end)), now)
	}
}

func (w *watchedRange) forecasts(n *cluster.Node, state *fsm.State, r *fsm.Range, offsets map[string]*fsm.GroupOffset,
	now time.Time) (out []adminapi.Forecast) {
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
		e, expires := log.expiryOf(max(o.Offset, r.LogStart), now)
		g, _ := state.Group(id)
		if why := w.readers[id].whyAtRisk(g, o, e, now); expires && why != "" {
			out = append(out, adminapi.Forecast{Group: id, Topic: t.Name, LeftMS: e.left.Milliseconds(), Setting: e.setting,
				Reason: why, Lag: w.readers[id].lag.last})
		}
	}
	return out
}

func retainedOf(n *cluster.Node, state *fsm.State, t *fsm.Topic, r *fsm.Range, now time.Time) *retained {
	log := &retained{config: topicconfig.Parse(t.Config)}
	log.segments, _ = n.Segments(r.ID) // a replica that was just deleted has none
	log.sealedAt = func(s storage.SegmentInfo) time.Time {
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

// mergeForecasts keeps the earliest forecast for each group and topic, with the lag of all of them.
func mergeForecasts(all []adminapi.Forecast) []adminapi.Forecast {
	merged := map[[2]string]adminapi.Forecast{}
	for _, f := range all {
		key := [2]string{f.Group, f.Topic}
		other, ok := merged[key]
		lag := f.Lag + other.Lag
		if ok && other.LeftMS <= f.LeftMS {
			f = other
		}
		f.Lag = lag
		merged[key] = f
	}
	out := slices.SortedFunc(maps.Values(merged), func(a, b adminapi.Forecast) int {
		return cmp.Or(cmp.Compare(a.LeftMS, b.LeftMS), cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic))
	})
	return out[:min(len(out), maxListed)]
}

// forecasts merges those of all nodes.
func (p *picture) forecasts() []adminapi.Forecast {
	var all []adminapi.Forecast
	for _, name := range slices.Sorted(maps.Keys(p.locals)) {
		all = append(all, p.locals[name].Forecasts...)
	}
	return mergeForecasts(all)
}

// checkForecasts reports the groups that will lose unread records.
func (p *picture) checkForecasts(s *adminapi.Status) {
	for _, f := range p.forecasts() {
		s.Problems = append(s.Problems, adminapi.Problem{Kind: kindUnreadExpiring, Subject: plain.Text(f.Group),
			Message: fmt.Sprintf("group %s will lose unread records of %s %s: it is %s behind, and %s", plain.Text(f.Group),
				f.Topic, inAbout(time.Duration(f.LeftMS)*time.Millisecond), counted(int(f.Lag), "record"), f.Reason),
			Hint: fmt.Sprintf("start or speed up its consumers, or keep the records longer with vtopctl topic alter %s "+
				"--config %s=VALUE. If the group is no longer needed, run vtopctl group delete %s", f.Topic, f.Setting,
				groupArgument(f.Group)),
		})
	}
}

// describeUnread returns the spans that a group never read, the newest first.
func describeUnread(g *fsm.Group) (spans []adminapi.UnreadSpan) {
	spans = convert(g.Unread, func(u fsm.UnreadSpan) adminapi.UnreadSpan {
		out := adminapi.UnreadSpan{Topic: u.Topic, Range: u.Index, From: int64(u.From), To: int64(u.To),
			Cause: adminapi.CauseTrim, FirstAt: timeOf(u.FirstAt), LastAt: timeOf(u.LastAt)}
		if u.Retention {
			out.Cause = adminapi.CauseRetention
		}
		return out
	})
	slices.Reverse(spans)
	return spans
}

func neverRead(g *fsm.Group) (total int64) {
	for _, u := range g.UnreadTotals {
		total += u.Records
	}
	return total
}
