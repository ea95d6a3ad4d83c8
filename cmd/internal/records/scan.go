package records

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/internal/base/waiting"
)

const (
	fetchBytes = 4 << 20
	rangeBytes = 1 << 20
	fetchWait  = 500 * time.Millisecond
	// layoutEvery is how often a scan that follows a topic looks for new ranges.
	layoutEvery = 5 * time.Second
)

// scan reads spans of ranges, with one Fetch request at a time for each leader. It does not use the consumer of the
// Kafka library, which reports only records: after compaction, the last offsets of a range may hold none, and only the
// batches show that the end is reached.
//
// One goroutine calls its methods.
type scan struct {
	tracker
	portion
	// visit receives each record. If it returns an error, the record counts as not read.
	visit func(*Record) error
	note  func(string)
	// follow keeps retrying a range without a leader. stopAt, if positive, ends a range at that time in milliseconds.
	follow bool
	stopAt int64
	// onlyCommitted is Query.Committed.
	onlyCommitted bool

	cursors map[int32]*cursor
	// passed counts the offsets that the cursors have moved, and read the records among them.
	passed, read int64

	results chan *fetched
	busy    map[int32]bool // by leader
	fetches sync.WaitGroup
	rounds  int
	// turns has, by leader, the range with which the visit of a response begins. It moves on with each errYield.
	turns map[int32]int32
	// postponedAt is when a note last named a Postponed.
	postponedAt time.Time
	decoder     Decoder
}

// cursor is the position of a scan in one range.
type cursor struct {
	span
	// matched counts the records that were written to a sink.
	matched int64
	// flushed is the position at the last flush of a group's sink, and aged what that was at the last periodic commit.
	flushed, aged position
	fetching      bool
	// failingSince is zero unless the last attempt failed. The next one waits for retryAt.
	failingSince, retryAt time.Time
	reported              bool
}

// fetched is the result of one request.
type fetched struct {
	leader  int32
	cursors map[int32]*cursor
	sentAt  time.Time
	resp    *kmsg.FetchResponse
	err     error
	// large says that it holds a part of the Budget.
	large bool
}

func (s *session) newScan(l layout, visit func(*Record) error, note func(string)) *scan {
	return &scan{tracker: s.track(l, "read"), visit: visit, note: note, cursors: map[int32]*cursor{},
		results: make(chan *fetched), busy: map[int32]bool{}, turns: map[int32]int32{},
		portion: portion{hasLarge: map[int32]bool{}}}
}

// add starts to read spans. One that begins beyond the end of its range begins at the end.
func (s *scan) add(spans ...span) {
	for _, sp := range spans {
		sp.next = min(sp.next, sp.end)
		c := &cursor{span: sp}
		s.cursors[sp.index] = c
		s.skipDeleted(c)
	}
}

func (s *scan) skipDeleted(c *cursor) {
	if c.next >= c.start {
		return
	}
	if c.next < c.stop && c.count(c.next, c.start) > 0 {
		s.note(fmt.Sprintf("%s/%d: offsets %d to %d are deleted; continuing at offset %d", s.topic, c.index, c.next,
			c.start-1, c.start))
	}
	c.next = c.start
}

// remaining returns the number of offsets that exist and are not read yet, and whether all spans are complete.
func (s *scan) remaining() (offsets int64, done bool) {
	done = true
	for _, c := range s.cursors {
		offsets += c.count(c.next, min(c.stop, c.end))
		done = done && c.next >= c.stop
	}
	return offsets, done
}

// run reads until all spans are complete. It calls step after each response, and a few times a second. If step returns
// true, the scan goes on even without open spans.
func (s *scan) run(ctx context.Context, step func() (more bool, err error)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer s.fetches.Wait()
	defer cancel()
	clear(s.busy)
	tick := time.NewTicker(retryPause / 2)
	defer tick.Stop()
	maxAge := time.Duration(endless)
	if s.follow {
		maxAge = layoutEvery
	}
	for {
		more, err := step()
		if _, done := s.remaining(); err != nil || done && !more {
			return err
		}
		if err := s.refresh(ctx, maxAge); err != nil {
			return err
		}
		if err := s.dispatch(ctx); err != nil {
			return err
		}
		select {
		case f := <-s.results:
			err = s.receive(ctx, f)
		case <-tick.C:
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return ctx.Err()
		} else if err != nil {
			return err
		}
	}
}

// dispatch sends a request to each leader that has open spans and no request in flight.
func (s *scan) dispatch(ctx context.Context) error {
	due, now := map[int32]map[int32]*cursor{}, time.Now()
	for index, c := range s.cursors {
		if c.fetching || c.next >= c.stop || now.Before(c.retryAt) {
			continue
		}
		if leader := s.layout.leader(index); leader < 0 {
			if err := s.failed(ctx, c, kerr.LeaderNotAvailable); err != nil {
				return err
			}
		} else if !s.busy[leader] {
			if due[leader] == nil {
				due[leader] = map[int32]*cursor{}
			}
			due[leader][index], c.fetching = c, true
		}
	}
	for leader, cursors := range due {
		s.busy[leader] = true
		req, expectLarge := s.request(cursors), s.hasLarge[leader]
		if s.budget != nil {
			req.MaxBytes = int32(min(fetchBytes, max(minFetchBytes, sharedFetchBytes/max(len(due), len(s.busy)))))
		}
		s.fetches.Go(func() {
			f := &fetched{leader: leader, cursors: cursors, sentAt: now}
			ended := waiting.For(ctx, fmt.Sprintf("a response from the leader of %s/%d", s.topic,
				req.Topics[0].Partitions[0].Partition))
			s.fetch(ctx, req, f, expectLarge)
			ended(f.err == nil)
			select {
			case s.results <- f:
			case <-ctx.Done():
				s.drop(f)
			}
		})
	}
	return nil
}

// request puts another range first each time, because the first ranges can fill the response.
func (s *scan) request(cursors map[int32]*cursor) *kmsg.FetchRequest {
	req, topic := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopic()
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = int32(fetchWait.Milliseconds()), 1, fetchBytes
	req.IsolationLevel = isolation(s.onlyCommitted)
	topic.Topic, topic.TopicID = s.topic, s.layout.id
	indexes := slices.Sorted(maps.Keys(cursors))
	s.rounds++
	for i := range indexes {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.PartitionMaxBytes = indexes[(i+s.rounds)%len(indexes)], rangeBytes
		p.FetchOffset = cursors[p.Partition].next
		topic.Partitions = append(topic.Partitions, p)
	}
	req.Topics = append(req.Topics, topic)
	return req
}

func (s *scan) receive(ctx context.Context, f *fetched) error {
	defer func() {
		if f.large {
			s.decoder = Decoder{} // it refers to the response
		}
		s.hasLarge[f.leader] = s.drop(f) > smallResponse
	}()
	return s.advanceAll(ctx, f)
}

func (s *scan) advanceAll(ctx context.Context, f *fetched) error {
	s.busy[f.leader] = false
	if f.err == nil {
		f.err = kerr.ErrorForCode(f.resp.ErrorCode)
		s.throttled(ctx, false, time.Duration(f.resp.ThrottleMillis)*time.Millisecond)
	}
	parts := map[int32]*kmsg.FetchResponseTopicPartition{}
	if f.err == nil {
		for _, t := range f.resp.Topics {
			for i := range t.Partitions {
				parts[t.Partitions[i].Partition] = &t.Partitions[i]
			}
		}
	}
	indexes, yielded := slices.Sorted(maps.Keys(f.cursors)), false
	first, _ := slices.BinarySearch(indexes, s.turns[f.leader])
	for _, index := range slices.Concat(indexes[first:], indexes[:first]) {
		c, p := f.cursors[index], parts[index]
		c.fetching = false
		var err error
		switch {
		case s.cursors[index] != c, yielded: // in the first case, the group has taken the range away
		case f.err != nil:
			err = s.failed(ctx, c, f.err)
		case p == nil:
		case p.ErrorCode == kerr.OffsetOutOfRange.Code:
			err = s.outOfRange(ctx, c)
		case p.ErrorCode != 0:
			err = s.failed(ctx, c, kerr.ErrorForCode(p.ErrorCode))
		case !s.follow && f.resp.ThrottleMillis == 0 && p.HighWatermark <= c.next: // briefly after a failover
			err = s.failed(ctx, c, fmt.Errorf("it ends at offset %d, and no longer at %d", p.HighWatermark, c.end))
		default:
			err = s.postpone(c, s.advance(ctx, c, p, f.sentAt))
		}
		if errors.Is(err, errYield) {
			s.turns[f.leader], yielded = index+1, true
		} else if err != nil {
			return err
		}
	}
	return nil
}

// advance visits the records of one range in a response.
func (s *scan) advance(ctx context.Context, c *cursor, p *kmsg.FetchResponseTopicPartition, sentAt time.Time) error {
	if c.reported {
		s.note(fmt.Sprintf("%s/%d can be read again", s.topic, c.index))
	}
	c.failingSince, c.reported, c.end = time.Time{}, false, max(c.end, p.HighWatermark)
	from := c.next
	err := s.visitBatches(ctx, c, p)
	s.passed += c.count(from, c.next)
	if s.timed(c) && c.next >= c.end && sentAt.UnixMilli() >= s.stopAt {
		c.stop = c.next
	}
	return err
}

// postpone lets a scan that follows return to a record later. Meanwhile it flushes its sink, and stays in its group.
func (s *scan) postpone(c *cursor, err error) error {
	if err == nil || !s.follow || !errors.As(err, new(Postponed)) {
		return err
	}
	if c.retryAt = time.Now().Add(time.Second); time.Since(s.postponedAt) > time.Minute {
		s.postponedAt = time.Now()
		s.note(err.Error() + "; retrying")
	}
	return nil
}

// timed reports whether a cursor waits for the time at which it ends.
func (s *scan) timed(c *cursor) bool { return s.stopAt > 0 && c.stop == endless }

// outOfRange moves a cursor past records that were deleted during the scan.
func (s *scan) outOfRange(ctx context.Context, c *cursor) error {
	starts, err := s.offsetsAt(ctx, []int32{c.index}, atStart)
	if err != nil {
		return s.failed(ctx, c, err)
	}
	if c.start = starts[c.index]; c.next >= c.start {
		return fmt.Errorf("offset %d %w in %s/%d: the range has become shorter", c.next, ErrNotFound, s.topic, c.index)
	}
	s.skipDeleted(c)
	return nil
}

// failed schedules another attempt, or returns the error that ends the scan.
func (s *scan) failed(ctx context.Context, c *cursor, cause error) error {
	err, now := explain(cause, fmt.Sprintf("read %s/%d", s.topic, c.index)), time.Now()
	if c.failingSince.IsZero() {
		c.failingSince = now
	}
	c.retryAt, s.stale = now.Add(retryPause), true
	switch failing := now.Sub(c.failingSince); {
	case final(err), failing > s.patience && !s.follow:
		return s.withOutage(ctx, err, "read", c.index)
	case failing > noteAfter && !c.reported && now.Sub(s.outageAt) > noteAfter:
		waiting.Explained(ctx)
		s.note(s.withOutage(ctx, err, "read", c.index).Error() + "; retrying")
		c.reported, s.outageAt = true, time.Now()
	}
	return nil
}
