package queues

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/share"
)

// Limits of the sessions of one node (I13).
const (
	MaxSessions = 2000
	// MaxSessionRanges limits the ranges of one session, and maxAllRanges those of all.
	MaxSessionRanges, maxAllRanges = 10_000, 1_000_000
)

// The epochs of a session that have a special meaning.
const (
	// Opens starts a session, or starts it again. The member keeps its locks.
	Opens = 0
	// Closes ends a session after its last acknowledgements.
	Closes = -1
)

type sessionKey struct{ group, member string }

// session is what a node knows about one member: the ranges that it fetches here, and the queues in which it may hold
// locks.
type session struct {
	// Set once.
	sessionKey
	holder share.Holder

	// Service.mu guards these. epoch is that of the next request, and ranges is sorted and never modified.
	conn   *Connection
	epoch  int32
	ranges []vtop.Range

	mu sync.Mutex
	// latest is the only request that may lock records. The member has given up on earlier ones.
	latest *Request
	ended  bool
	// first is the range that had the first records of the last response. The next one begins after it.
	first  vtop.Range
	queues map[vtop.Range]*queue
	// servedAt is when the member last got records.
	servedAt time.Time
	suspects suspects
	// assigned has the member's ranges on all nodes, in order. It is the decoded form of assignment.
	assigned   []vtop.Range
	assignment []byte
}

// Connection has the sessions that end with one connection of a client. The zero value is ready to use.
type Connection struct {
	// Service.mu guards these. handsBack is set by HandBack.
	sessions  map[*session]struct{}
	handsBack bool
}

// Step is what a request says about its session.
type Step struct {
	Group, Member string
	Epoch         int32
	// Fetches is false for a request that only acknowledges. Add and Forget change the ranges of the session.
	Fetches     bool
	Add, Forget []vtop.Range
}

// Request is one request in a session. It is not safe for concurrent use.
type Request struct {
	service *Service
	session *session
	// Settings are those of the group when the request began, so that a lock has the time that the response states.
	Settings share.Settings
	// Ranges are those of the session. They take turns at being the first.
	Ranges []vtop.Range
	// Wake gets a signal when a range that Read has visited may have more records for the member.
	Wake chan struct{}
	// unsent has the queues in which Read has locked records.
	unsent []*queue
	// blocks says that a pass has found other records waiting for an acknowledgement of this member.
	blocks bool
	// closes says that the request ends its session, and handsBack that the deliveries of its records then don't count.
	closes, handsBack bool
}

// Enter checks the epoch of a request, and updates its session.
//
// Errors: ErrNoSession, ErrSessionEpoch, ErrSessionLimit.
func (s *Service) Enter(conn *Connection, step Step) (*Request, error) {
	r, err := s.advance(conn, step)
	if err != nil {
		return nil, err
	}
	if r.Settings = settingsOf(s.cfg.State(), step.Group); !step.Fetches {
		return r, nil
	}
	r.session.mu.Lock()
	defer r.session.mu.Unlock()
	next, found := slices.BinarySearchFunc(r.Ranges, r.session.first, vtop.Range.Compare)
	if found {
		next++
	}
	r.session.latest, r.Ranges, r.Wake = r, slices.Concat(r.Ranges[next:], r.Ranges[:next]), make(chan struct{}, 1)
	return r, nil
}

func (s *Service) advance(conn *Connection, step Step) (*Request, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := sessionKey{step.Group, step.Member}
	se, opens := s.sessions[key], step.Epoch == Opens
	switch {
	case opens && !step.Fetches:
		return nil, fmt.Errorf("%w: only a fetch can open a session", ErrSessionEpoch)
	case se == nil && !opens:
		return nil, fmt.Errorf("%w: member %q has none on this node", ErrNoSession, step.Member)
	case se == nil && len(s.sessions) >= MaxSessions:
		return nil, fmt.Errorf("%w: %d are open: use fewer members, or more nodes", ErrSessionLimit, MaxSessions)
	case se == nil:
		s.lastHolder++
		se = &session{sessionKey: key, holder: s.lastHolder, queues: map[vtop.Range]*queue{}}
	case step.Epoch == Closes:
		return &Request{service: s, session: se, closes: true, handsBack: se.conn.handsBack}, nil
	case !opens && step.Epoch != se.epoch:
		return nil, fmt.Errorf("%w: got %d, want %d", ErrSessionEpoch, step.Epoch, se.epoch)
	}
	ranges := step.changed(se.ranges)
	all := s.sessionRanges + len(ranges) - len(se.ranges)
	if len(ranges) > MaxSessionRanges || all > maxAllRanges {
		return nil, fmt.Errorf("%w: the session would have %d ranges, and all together %d; the limits are %d and %d",
			ErrSessionLimit, len(ranges), all, MaxSessionRanges, maxAllRanges)
	}
	s.sessions[key], s.sessionRanges = se, all
	if se.ranges, se.epoch = ranges, step.Epoch%math.MaxInt32+1; opens {
		se.attach(conn)
	}
	return &Request{service: s, session: se, Ranges: ranges}, nil
}

// changed returns the ranges of a session after the step.
func (step Step) changed(old []vtop.Range) []vtop.Range {
	if step.Epoch == Opens {
		old = nil
	}
	if len(step.Add)+len(step.Forget) == 0 {
		return old
	}
	all := slices.Concat(old, step.Add)
	slices.SortFunc(all, vtop.Range.Compare)
	slices.SortFunc(step.Forget, vtop.Range.Compare)
	return slices.Clone(slices.DeleteFunc(slices.Compact(all), func(r vtop.Range) bool {
		_, forgotten := slices.BinarySearchFunc(step.Forget, r, vtop.Range.Compare)
		return forgotten
	}))
}

// attach moves the session to a connection, which may be nil.
func (se *session) attach(conn *Connection) {
	if se.conn != nil {
		delete(se.conn.sessions, se)
	}
	if se.conn = conn; conn == nil {
		return
	}
	if conn.sessions == nil {
		conn.sessions = map[*session]struct{}{}
	}
	conn.sessions[se] = struct{}{}
}

// HandBack says that the members of a connection stop for a reason of their own. When their sessions end, the
// deliveries of the records that they still hold don't count.
func (s *Service) HandBack(conn *Connection) {
	s.mu.Lock()
	defer s.mu.Unlock()
	conn.handsBack = true
}

// Close ends the session. The deliveries of the records that the member still holds count, except after HandBack.
func (r *Request) Close() {
	r.service.mu.Lock()
	r.service.removeLocked(r.session)
	r.service.mu.Unlock()
	r.service.release(r.session, !r.handsBack)
}

// Disconnect ends the sessions of a connection. Their deliveries count only if the client has ended it. Otherwise a few
// such ends would use up records that no application has seen.
func (s *Service) Disconnect(conn *Connection, byClient bool) {
	var ended []*session
	s.mu.Lock()
	for se := range conn.sessions {
		ended = append(ended, se)
		s.removeLocked(se)
	}
	counts := byClient && !conn.handsBack
	s.mu.Unlock()
	for _, se := range ended {
		s.release(se, counts)
	}
}

// Holds reports whether a member of the connection has a lock. It may work that long without sending a request.
func (s *Service) Holds(conn *Connection) bool {
	s.mu.Lock()
	sessions := slices.Collect(maps.Keys(conn.sessions))
	s.mu.Unlock()
	return slices.ContainsFunc(sessions, (*session).holds)
}

func (se *session) holds() bool {
	se.mu.Lock()
	defer se.mu.Unlock()
	return se.holdsLocked((*share.Queue).Holds)
}

func (se *session) holdsLocked(holds func(*share.Queue, share.Holder) bool) bool {
	for _, q := range se.queues {
		if q.sees(func(rules *share.Queue) bool { return holds(rules, se.holder) }) {
			return true
		}
	}
	return false
}

func (s *Service) removeLocked(se *session) {
	if se.attach(nil); s.sessions[se.sessionKey] == se {
		delete(s.sessions, se.sessionKey)
		s.sessionRanges -= len(se.ranges)
	}
}

// release ends the locks of a session that was removed.
func (s *Service) release(se *session, counts bool) {
	se.mu.Lock()
	defer se.mu.Unlock()
	settings := settingsOf(s.cfg.State(), se.group)
	for _, q := range se.queues {
		_ = q.use(func(rules *share.Queue) error { // a dropped queue has no locks
			rules.Release(se.holder, counts, settings)
			q.wakeFetchesLocked()
			return nil
		})
	}
	se.ended, se.queues, se.suspects = true, nil, suspects{}
}
