package queues

import (
	"context"
	"math"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/share"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// TimestampsTime is how long one request or scrape reads logs for the timestamps of unfinished records.
const TimestampsTime = 300 * time.Millisecond

// Oldest describes the oldest unfinished record of a group in a range.
type Oldest struct {
	Range vtop.Range
	share.Head
	// Member holds it, unless it is empty.
	Member string
	// Time is the record's timestamp, or zero if unknown. For a tiered record, it is when its segment was sealed.
	Time time.Time
}

// Oldest returns an entry for each range that this node leads, and in which the group has a backlog. It reads the log
// only until ctx ends; later entries have no time.
func (s *Service) Oldest(ctx context.Context, group string) (all []Oldest) {
	st, members := s.cfg.State(), s.membersOf(group)
	for p := range st.Shares().Of(group) {
		epoch, err := s.leaseOf(st, p.Range)
		if _, visible := st.ReadableTopic(p.Range.Topic); err != nil || !visible {
			continue
		}
		o := Oldest{Range: p.Range, Head: s.headOf(st, p)}
		if end, err := s.cfg.Ranges.EndOffset(p.Range, epoch); err != nil || end.Offset <= o.Offset {
			continue
		}
		if tiered, ok := st.TieredAt(p.Range, o.Offset); ok {
			o.Time = time.UnixMilli(tiered.SealedAt)
		} else if ctx.Err() == nil {
			o.Time = s.timeAt(p.Range, epoch, o.Offset)
		}
		o.Member = members[o.Holder]
		all = append(all, o)
	}
	return all
}

// Unfinished describes the oldest unfinished records of a share group, in the ranges that this node leads.
func (s *Service) Unfinished(ctx context.Context, group string) []adminapi.LocalUnfinished {
	ctx, cancel := context.WithTimeout(ctx, TimestampsTime)
	defer cancel()
	st, out := s.cfg.State(), []adminapi.LocalUnfinished{}
	for _, o := range s.Oldest(ctx, group) {
		out = append(out, adminapi.LocalUnfinished{Range: st.RangeName(o.Range), Offset: int64(o.Offset),
			Unfinished: adminapi.Unfinished{Time: o.Time.UTC(), Deliveries: o.Deliveries, Member: o.Member,
				LockEnds: o.Expires.UTC(), DeadLetter: o.Letter, InProgress: o.Held}})
	}
	return out
}

// Backlog is what one node knows about the unfinished records of a group in a topic.
type Backlog struct {
	Held   int64
	Oldest Oldest
}

// Backlogs adds up the results of Oldest by topic.
func (s *Service) Backlogs(ctx context.Context, group string) map[vtop.TopicID]Backlog {
	topics := map[vtop.TopicID]Backlog{}
	for _, o := range s.Oldest(ctx, group) {
		b, known := topics[o.Range.Topic]
		if !known || !o.Time.IsZero() && (b.Oldest.Time.IsZero() || o.Time.Before(b.Oldest.Time)) {
			b.Oldest = o
		}
		b.Held += o.Held
		topics[o.Range.Topic] = b
	}
	return topics
}

func (s *Service) membersOf(group string) map[share.Holder]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	members := map[share.Holder]string{}
	for key, se := range s.sessions {
		if key.group == group {
			members[se.holder] = key.member
		}
	}
	return members
}

// headOf loads no queue: without one, nobody has a lock.
func (s *Service) headOf(st *fsm.State, p *fsm.ShareProgress) share.Head {
	s.mu.Lock()
	q := s.queues[queueKey{p.Group, p.Range}]
	s.mu.Unlock()
	if q == nil || q.checkCurrent(st) != nil {
		return share.NewQueue(p.Progress).Head()
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.rules.Trim(p.Start)
	return q.rules.Head()
}

// timeAt returns the timestamp of the first record at or above an offset, or zero if a short read does not find it.
func (s *Service) timeAt(r vtop.Range, epoch vtop.Epoch, at vtop.Offset) time.Time {
	const shortRead = 4 << 10
	got, err := s.cfg.Ranges.Fetch(r, vtop.FetchSpec{Offset: at, MaxBytes: shortRead, AtLeastOne: true, ClientEpoch: epoch,
		LastFetchedEpoch: -1}, nil)
	if err != nil {
		return time.Time{}
	}
	for b := range batch.All(got.Dst) { // Fetch has verified them
		if first, found, _ := b.Find(at, math.MinInt64); found && !b.IsControl() && first.Timestamp > 0 {
			return time.UnixMilli(first.Timestamp)
		}
	}
	return time.Time{}
}
