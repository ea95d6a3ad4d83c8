package console

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// The history of a lease does not say when a range took writes. It has no time of a failure, and a range can lose and
// regain its majority within one epoch. So the console claims only what its own queries have shown:
//
//  1. A range took writes between two readings if its high watermark rose, and rose again by the next reading. The
//     second rise proves that an outage did not begin in between.
//  2. It took no writes between two readings if both say that it cannot.
//  3. Any other time is unknown. That includes an idle range, and readings that are more than maxReadingGap apart.

const (
	maxReadingGap = 5 * time.Second
	// keptRanges limits the watched ranges, and keptItems the periods and the pauses of each. The oldest are dropped.
	keptRanges = 1000
	keptItems  = 100
)

// period is a time in which a range is known to have taken writes, or to have been unable to.
type period struct {
	from, to time.Time
	wrote    bool
}

// pause bounds the time without writes before an epoch. A bound of 0 is unknown.
type pause struct {
	epoch       int32
	least, most time.Duration
}

// String rounds away from the true value, so that both bounds stay true.
func (p pause) String() string {
	least, most := p.least.Truncate(time.Second), (p.most + time.Second - 1).Truncate(time.Second)
	switch {
	case least > 0 && most > 0:
		return fmt.Sprintf("between %s and %s", least, most)
	case least > 0:
		return fmt.Sprintf("unknown, but over %s", least)
	case most > 0:
		return fmt.Sprintf("at most %s", most)
	}
	return "unknown"
}

// reading is the state of a range at some instant from asked to answered.
type reading struct {
	asked, answered time.Time
	epoch           int32
	highWatermark   int64
	// Neither is set if the responding node cannot know.
	writable, refusing bool
}

// readingOf keeps only the wall clock, because the monotonic clock stands still while this machine sleeps.
func readingOf(l *adminapi.Lease, asked, answered time.Time) reading {
	writable := l.State == "serving" && l.Needs == ""
	return reading{asked.Round(0), answered.Round(0), l.Epoch, l.HighWatermark, writable, !writable && !l.Uncertain}
}

// rangeWrites is what the readings of one range have shown.
type rangeWrites struct {
	periods []period
	pauses  []pause

	last reading
	// rose: the high watermark rose between the last two readings. The last known write happened after wroteAfter.
	rose       bool
	wroteAfter time.Time
	// served is the last epoch that was read as writable, or 0. refused is the longest period without writes since.
	served  int32
	refused time.Duration
}

func (w *rangeWrites) add(now reading) {
	last := w.last
	if now.asked.Before(last.answered) { // the order of overlapping readings is unknown
		return
	}
	rose := last.writable && now.writable && now.epoch == last.epoch && now.highWatermark > last.highWatermark &&
		now.answered.Sub(last.asked) <= maxReadingGap
	switch {
	case rose && w.rose:
		w.extend(period{w.wroteAfter, last.asked, true})
	case now.asked.Sub(last.answered) > maxReadingGap:
		w.refused = 0 // that outage may have ended in an earlier epoch
	case last.refusing && now.refusing:
		p := w.extend(period{last.answered, now.answered, false})
		w.refused = max(w.refused, now.asked.Sub(p.from))
	}
	if w.last, w.rose = now, rose; rose {
		w.wroteAfter = last.asked
	}
	if !now.writable {
		return
	}
	if p := (pause{epoch: now.epoch, least: w.refused}); now.epoch > w.served {
		if !w.wroteAfter.IsZero() {
			p.most = now.answered.Sub(w.wroteAfter)
		}
		w.pauses = append(w.pauses[max(0, len(w.pauses)+1-keptItems):], p)
	}
	w.served, w.refused = now.epoch, 0
}

// extend adds p, or joins it to the last period, and returns the result.
func (w *rangeWrites) extend(p period) period {
	if n := len(w.periods); n > 0 && w.periods[n-1].wrote == p.wrote && w.periods[n-1].to.Equal(p.from) {
		p.from, w.periods = w.periods[n-1].from, w.periods[:n-1]
	}
	w.periods = append(w.periods[max(0, len(w.periods)+1-keptItems):], p)
	return p
}

// pauseBefore returns what is known about the time without writes that ended with the start of an epoch.
func (w *rangeWrites) pauseBefore(epoch int32) pause {
	if i := slices.IndexFunc(w.pauses, func(p pause) bool { return p.epoch == epoch }); i >= 0 {
		return w.pauses[i]
	}
	return pause{}
}

// rangeKey has the topic's id, because a name can be used again.
type rangeKey struct {
	topicID string
	index   int32
}

// writes has the readings of the ranges that open pages have shown. It is safe for concurrent use.
type writes struct {
	mu     sync.Mutex
	ranges map[rangeKey]*rangeWrites
}

func (w *writes) add(l *adminapi.LeaseDetail, asked, answered time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ranges == nil {
		w.ranges = map[rangeKey]*rangeWrites{}
	}
	key := rangeKey{l.TopicID, l.Range}
	if w.ranges[key] == nil {
		if len(w.ranges) >= keptRanges {
			delete(w.ranges, slices.MinFunc(slices.Collect(maps.Keys(w.ranges)), func(a, b rangeKey) int {
				return w.ranges[a].last.answered.Compare(w.ranges[b].last.answered)
			}))
		}
		w.ranges[key] = new(rangeWrites)
	}
	w.ranges[key].add(readingOf(&l.Lease, asked, answered))
}

// of returns a copy of the periods and the pauses of a range.
func (w *writes) of(l *adminapi.LeaseDetail) (out rangeWrites) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if r := w.ranges[rangeKey{l.TopicID, l.Range}]; r != nil {
		out.periods, out.pauses = slices.Clone(r.periods), slices.Clone(r.pauses)
	}
	return out
}

// watchLeases is query for a route that returns leases. Each answer of the cluster is one reading of them.
func watchLeases[Req, Resp any](s *source, route adminapi.Route[Req, Resp], req Req,
	leases func(Resp) []*adminapi.LeaseDetail) (Resp, error) {
	return shared(&s.cache, fmt.Sprintf("watch %s %#v", route.Path, req), func() (Resp, error) {
		asked := time.Now()
		resp, err := fleet.Ask(s.life, s.fleet, fleet.AskTime, route, req)
		if answered := time.Now(); err == nil {
			for _, l := range leases(resp) {
				s.writes.add(l, asked, answered)
			}
		}
		return resp, err
	})
}

// oneLease and allLeases convert a response for watchLeases.
func oneLease(l *adminapi.LeaseDetail) []*adminapi.LeaseDetail { return []*adminapi.LeaseDetail{l} }

func allLeases(l []*adminapi.LeaseDetail) []*adminapi.LeaseDetail { return l }
