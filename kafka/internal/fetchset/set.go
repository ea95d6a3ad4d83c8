// Package fetchset remembers the ranges that one connection fetches, so that those without news cost almost nothing.
//
// A range is awake or asleep. A fetch reads only those that are awake. A range falls asleep once its client is at its
// end and has been sent its present marks. It wakes up when the node reports a change, or when the client asks for
// something else. So whatever a response has left out, or a client has dropped, keeps a range awake.
//
// A fetch session (KIP-227) is the permission to leave the sleeping ranges out of requests and responses. It belongs to
// its connection, so no cache of sessions has to evict any. Without a session, a request is compared with the previous
// one, and the response repeats the marks of the sleeping ranges.
//
// A session's response repeats the marks of a sleeping range in two cases, which Java needs. One is a range that the
// request lists, because a seek drops the previous response. The other is a response that would have no range, because
// Java 4.0 and 4.1 with group.protocol=consumer then fetch again only after seconds.
package fetchset

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/quiet"
)

// Recheck is the longest time that a range sleeps. It bounds the delay of a change that the node does not report.
const Recheck = 10 * time.Second

// Topic is a topic as a request names it: by its id or by its name.
type Topic struct {
	Name string
	ID   vtop.TopicID
}

// Set has the ranges of one connection. One goroutine uses it, and must end with Clear.
type Set struct {
	node quiet.Node
	room *Room

	topics map[Topic]*topic
	// ranges counts the entries, and removals those that were removed since shrink.
	ranges, removals int
	// due has the entries that are awake or owed, in the order of an incremental response.
	due []*Entry
	// awake counts the entries that the latest Settle has left awake.
	awake int
	// listed has the entries of a full request, in its order, and request counts those requests.
	listed  []*Entry
	request uint32
	session session
	// committed is the isolation level of the latest request.
	committed bool
	recheckAt time.Time
	// changes is the memory of Changes.
	changes struct {
		topics []kmsg.FetchRequestTopic
		ranges []kmsg.FetchRequestTopicPartition
	}

	wake chan struct{}
	mu   sync.Mutex
	rung []*Entry // changed since the last Settle
}

type topic struct {
	Topic
	set     *Set
	entries map[int32]*Entry
}

// Entry is one range of a Set.
type Entry struct {
	topic *topic
	ask   ask
	// sent is what the client has been sent. seen is what the latest pass has read, and served whether it had records.
	sent, seen quiet.Marks
	served     bool
	// leader is that of the range when it last fell asleep, or nil.
	leader quiet.Leader
	asleep bool
	// owed is set if the next response has the range even while it sleeps.
	owed bool
	// heard is the range that the node reports on, if listening is set.
	heard     vtop.Range
	listening bool
	removed   bool
	request   uint32 // the latest full request that had it
	rung      atomic.Bool
}

// ask is what a request says about a range.
type ask struct {
	offset                            int64
	index, epoch, lastEpoch, maxBytes int32
}

func askOf(p *kmsg.FetchRequestTopicPartition) ask {
	return ask{p.FetchOffset, p.Partition, p.CurrentLeaderEpoch, p.LastFetchedEpoch, p.PartitionMaxBytes}
}

// New returns an empty set.
func New(node quiet.Node, room *Room) *Set {
	return &Set{node: node, room: room, wake: make(chan struct{}, 1)}
}

// Wake gets a signal when a range may have changed since the last Settle.
func (s *Set) Wake() chan struct{} { return s.wake }

// Len returns the number of ranges.
func (s *Set) Len() int { return s.ranges }

// Asleep returns the number of ranges that the latest Settle has left asleep.
func (s *Set) Asleep() int { return s.ranges - s.awake }

// Awake returns the number of the other ranges.
func (s *Set) Awake() int { return s.awake }

// Changed implements quiet.Listener.
func (e *Entry) Changed() {
	if e.rung.Swap(true) {
		return
	}
	s := e.topic.set
	s.mu.Lock()
	s.rung = append(s.rung, e)
	s.mu.Unlock()
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// Sleeps returns the marks of a range that need not be read.
func (e *Entry) Sleeps() (quiet.Marks, bool) { return e.sent, e.asleep }

// Saw notes the result of a pass for a range that is awake. The marks are quiet.Unknown for an error or a referral.
func (e *Entry) Saw(marks quiet.Marks, records bool) { e.seen, e.served = marks, records }

func (e *Entry) isDue() bool { return !e.asleep || e.owed }

func (s *Set) rouse(e *Entry) {
	if !e.isDue() {
		s.due = append(s.due, e)
	}
	e.asleep = false
}

// Distrust keeps every range awake until it has been in a response again.
func (s *Set) Distrust() {
	s.rouseAll()
	for _, e := range s.due {
		e.sent = quiet.Unknown
	}
}

func (s *Set) rouseAll() {
	for _, t := range s.topics {
		for _, e := range t.entries {
			s.rouse(e)
		}
	}
}

// Finder returns the id of a topic, and the number of its ranges whose changes the node can report.
type Finder func(Topic) (id vtop.TopicID, ranges int32)

// Settle wakes the ranges that have changed, and puts to sleep those that may. It reports whether Wake covers all.
func (s *Set) Settle(now time.Time, find Finder) (covered bool) {
	s.rouseChanged()
	if !now.Before(s.recheckAt) {
		s.rouseAll()
		s.recheckAt = now.Add(Recheck)
	}
	covered, s.awake = true, 0
	var found *topic
	var id vtop.TopicID
	var ranges int32
	s.due = slices.DeleteFunc(s.due, func(e *Entry) bool {
		if e.asleep {
			return false
		}
		if e.topic != found {
			found = e.topic
			id, ranges = find(found.Topic)
		}
		if e.ask.index < 0 || e.ask.index >= ranges {
			covered = false
		} else if s.listen(e, vtop.Range{Topic: id, Index: e.ask.index}); s.lull(e) {
			return !e.owed
		}
		s.awake++
		return false
	})
	return covered
}

func (s *Set) rouseChanged() {
	select {
	case <-s.wake:
	default:
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.rung {
		if e.rung.Store(false); !e.removed {
			s.rouse(e)
		}
	}
	clear(s.rung)
	s.rung = s.rung[:0]
}

// listen makes the node report on r. A name can come to mean another topic.
func (s *Set) listen(e *Entry, r vtop.Range) {
	if e.listening && e.heard == r {
		return
	}
	if e.listening {
		s.node.StopListening(e.heard, e)
		e.sent, e.leader = quiet.Unknown, nil
	}
	e.heard, e.listening = r, true
	s.node.Listen(r, e)
}

// lull puts a range to sleep if a read would return nothing new to the client.
func (s *Set) lull(e *Entry) bool {
	spec := vtop.FetchSpec{Offset: vtop.Offset(e.ask.offset), ClientEpoch: vtop.Epoch(e.ask.epoch),
		LastFetchedEpoch: vtop.Epoch(e.ask.lastEpoch), Committed: s.committed}
	if !e.sent.Reached(spec) {
		return false
	}
	if e.leader == nil || e.leader.Marks() != e.sent {
		if e.leader = s.node.Leader(e.heard); e.leader == nil || e.leader.Marks() != e.sent {
			return false
		}
	}
	e.asleep = e.leader.Accepts(spec)
	return e.asleep
}

// Sent notes that the results of the latest pass are on their way to the client. The ranges that had records go to the
// end of the order, so that a limit does not always cut the same ones.
func (s *Set) Sent() {
	s.due = slices.DeleteFunc(s.due, func(e *Entry) bool {
		if e.owed = false; !e.asleep {
			e.sent = e.seen
		}
		return e.asleep
	})
	if s.session.id == 0 {
		return
	}
	waiting, served := s.due[:0], s.listed[:0] // the request that listed describes is over
	for _, e := range s.due {
		if e.served {
			served = append(served, e)
		} else {
			waiting = append(waiting, e)
		}
	}
	s.due = append(waiting, served...)
	clear(served)
	s.listed = served[:0]
}

// Entries returns the entries of a response in its order: all for a full request, else those of Changes.
func (s *Set) Entries() []*Entry {
	if s.session.incremental {
		return s.due
	}
	return s.listed
}

// Changes returns the ranges of an incremental response, in the form of a request. It is valid until the next call.
func (s *Set) Changes() []kmsg.FetchRequestTopic {
	c := &s.changes
	c.topics, c.ranges = c.topics[:0], slices.Grow(c.ranges[:0], len(s.due))
	first := 0
	for i, e := range s.due {
		if i == 0 || e.topic != s.due[i-1].topic {
			c.topics, first = append(c.topics, kmsg.FetchRequestTopic{Topic: e.topic.Name, TopicID: e.topic.ID}), i
		}
		c.ranges = append(c.ranges, kmsg.FetchRequestTopicPartition{Partition: e.ask.index, FetchOffset: e.ask.offset,
			CurrentLeaderEpoch: e.ask.epoch, LastFetchedEpoch: e.ask.lastEpoch, PartitionMaxBytes: e.ask.maxBytes})
		c.topics[len(c.topics)-1].Partitions = c.ranges[first:]
	}
	return c.topics
}
