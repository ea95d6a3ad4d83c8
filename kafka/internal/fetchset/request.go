package fetchset

import (
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/internal/base/quiet"
)

// Room limits the ranges and topics in all sets of a node (I13). A connection that finds no room gets no session, and
// all its ranges are read for every fetch.
type Room struct {
	Size int64
	used atomic.Int64
}

// Used returns how much of the size is taken.
func (r *Room) Used() int64 { return r.used.Load() }

func (r *Room) take() bool {
	if r.used.Add(1) > r.Size {
		r.used.Add(-1)
		return false
	}
	return true
}

// longestName is that of a valid topic. Longer ones would take more memory than Room allows for.
const longestName = 249

// The first versions of Fetch with sessions, and with topic ids.
const sessionVersion, idVersion = 7, 13

// session is the zero value on a connection without one.
type session struct {
	id, nextEpoch int32
	byID          bool
	// incremental is set if the latest request continues the session.
	incremental bool
}

// Continues reports whether a request continues a session, and so lists only what has changed.
func Continues(req *kmsg.FetchRequest) bool {
	return req.Version >= sessionVersion && req.SessionEpoch > 0
}

// SessionID returns the id for the response, which is 0 without a session.
func (s *Set) SessionID() int32 { return s.session.id }

// Replace applies a full request, which ends any session and may open one. It returns false, and leaves the set empty,
// if there is no room or a range is listed twice.
func (s *Set) Replace(req *kmsg.FetchRequest) bool {
	s.setIsolation(req)
	if !s.list(req) {
		s.Clear()
		return false
	}
	if len(s.listed) < s.ranges {
		for _, t := range s.topics {
			for _, e := range t.entries {
				if e.request != s.request {
					s.remove(e)
				}
			}
		}
		s.dropRemoved()
	}
	previous := s.session.id
	s.session = session{}
	if req.Version >= sessionVersion && req.SessionEpoch == 0 {
		s.session = session{id: otherID(previous, req.SessionID), nextEpoch: 1, byID: req.Version >= idVersion}
	}
	return true
}

// otherID returns a new session id. franz-go restarts its epochs only if the id changes.
func otherID(taken ...int32) int32 {
	for {
		if id := 1 + rand.Int32N(math.MaxInt32); !slices.Contains(taken, id) {
			return id
		}
	}
}

// list enters the ranges of a full request. It compares the marks of the sleeping ones with their leaders', because the
// client may have seen a change that the node has not reported yet (I7).
func (s *Set) list(req *kmsg.FetchRequest) bool {
	s.request++
	clear(s.listed)
	s.listed = s.listed[:0]
	for i := range req.Topics {
		t := &req.Topics[i]
		known := s.topics[Topic{t.Topic, t.TopicID}]
		for j := range t.Partitions {
			e := s.put(known, t, &t.Partitions[j])
			if e == nil || e.request == s.request {
				return false
			}
			if e.asleep && e.leader.Marks() != e.sent {
				s.rouse(e)
			}
			known, e.request, s.listed = e.topic, s.request, append(s.listed, e)
		}
	}
	return true
}

// Continue applies a request that continues a session. After a refusal, the client sends a full request.
func (s *Set) Continue(req *kmsg.FetchRequest) *kerr.Error {
	switch {
	case s.session.id == 0 || req.SessionID != s.session.id:
		return kerr.FetchSessionIDNotFound
	case req.SessionEpoch != s.session.nextEpoch:
		return kerr.InvalidFetchSessionEpoch
	case s.session.byID != (req.Version >= idVersion):
		return kerr.FetchSessionTopicIDError
	}
	s.session.nextEpoch, s.session.incremental = req.SessionEpoch%math.MaxInt32+1, true
	s.setIsolation(req)
	for i := range req.Topics {
		t := &req.Topics[i]
		known := s.topics[Topic{t.Topic, t.TopicID}]
		for j := range t.Partitions {
			e := s.put(known, t, &t.Partitions[j])
			if e == nil {
				s.Clear()
				return kerr.FetchSessionIDNotFound
			}
			s.owe(e)
			known = e.topic
		}
	}
	s.forget(req.ForgottenTopics)
	if e := s.oneEntry(); e != nil {
		s.owe(e)
	}
	return nil
}

// owe puts a range into the next response. The next Settle compares its marks with its leader's (I7).
func (s *Set) owe(e *Entry) {
	s.rouse(e)
	e.owed = true
}

// oneEntry returns one entry, if possible one that is due. It returns nil if the set is empty.
func (s *Set) oneEntry() *Entry {
	if len(s.due) > 0 {
		return s.due[0]
	}
	for _, t := range s.topics {
		for _, e := range t.entries {
			return e
		}
	}
	return nil
}

func (s *Set) forget(topics []kmsg.FetchRequestForgottenTopic) {
	for _, forgotten := range topics {
		t := s.topics[Topic{forgotten.Topic, forgotten.TopicID}]
		for _, index := range forgotten.Partitions {
			if t != nil && t.entries[index] != nil {
				s.remove(t.entries[index])
			}
		}
	}
	if len(topics) > 0 {
		s.dropRemoved()
	}
}

func (s *Set) setIsolation(req *kmsg.FetchRequest) {
	if committed := req.IsolationLevel == 1; committed != s.committed {
		s.committed = committed
		s.Distrust()
	}
}

// put adds or changes a range. t is nil if the set lacks its topic. The result is nil if there is no room.
func (s *Set) put(t *topic, named *kmsg.FetchRequestTopic, p *kmsg.FetchRequestTopicPartition) *Entry {
	if t == nil {
		if len(named.Topic) > longestName || !s.room.take() {
			return nil
		}
		if s.topics == nil {
			s.topics = map[Topic]*topic{}
		}
		t = &topic{Topic: Topic{named.Topic, named.TopicID}, set: s, entries: map[int32]*Entry{}}
		s.topics[t.Topic] = t
	}
	e := t.entries[p.Partition]
	switch {
	case e == nil && !s.room.take():
		return nil
	case e == nil:
		e = &Entry{topic: t, ask: askOf(p), sent: quiet.Unknown, seen: quiet.Unknown, request: s.request - 1}
		t.entries[p.Partition], s.due = e, append(s.due, e)
		s.ranges++
	case e.ask != askOf(p):
		e.ask = askOf(p)
		s.rouse(e)
	}
	return e
}

// remove must be followed by dropRemoved.
func (s *Set) remove(e *Entry) {
	if e.removed = true; e.listening {
		s.node.StopListening(e.heard, e)
	}
	t := e.topic
	delete(t.entries, e.ask.index)
	s.ranges, s.removals = s.ranges-1, s.removals+1
	s.room.used.Add(-1)
	if len(t.entries) == 0 {
		delete(s.topics, t.Topic)
		s.room.used.Add(-1)
	}
}

func (s *Set) dropRemoved() {
	s.due = slices.DeleteFunc(s.due, func(e *Entry) bool { return e.removed })
	s.rouseChanged() // so that it holds no removed entry
	s.shrink()
}

// shrink frees the memory that many removed ranges have left in maps and slices, because Room no longer counts it.
func (s *Set) shrink() {
	if s.removals <= 4*s.ranges+smallSet {
		return
	}
	topics := make(map[Topic]*topic, len(s.topics))
	for key, t := range s.topics {
		t.entries, topics[key] = maps.Collect(maps.All(t.entries)), t
	}
	s.topics, s.removals = topics, 0
	s.due, s.listed = slices.Clone(s.due), slices.Clone(s.listed)
	s.changes.topics, s.changes.ranges = nil, nil
	s.mu.Lock()
	s.rung = slices.Clone(s.rung)
	s.mu.Unlock()
}

// smallSet is the number of ranges whose memory any connection may keep.
const smallSet = 256

// Clear ends the session and removes all ranges.
func (s *Set) Clear() {
	for _, t := range s.topics {
		if len(t.entries) == 0 { // its first range found no room
			s.room.used.Add(-1)
		}
		for _, e := range t.entries {
			s.remove(e)
		}
	}
	clear(s.listed)
	s.topics, s.listed, s.session = nil, s.listed[:0], session{}
	s.dropRemoved()
}
