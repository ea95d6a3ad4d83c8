package kafka

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/auth"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/wait"
)

// sessionCheck is how often the server looks for sessions that have expired or been revoked. Requests do not check
// the session, so a connection still works until the next check. Idle connections and long polls end just as quickly.
const sessionCheck = 250 * time.Millisecond

// serverLogins is the server's state for authentication.
type serverLogins struct {
	sasl *auth.Authenticator
	// ctx ends when the server begins to close.
	ctx  context.Context
	stop context.CancelFunc
	// waiting has the connections that must log in and have not yet, oldest first. Server.mu guards it.
	waiting list.List
}

// startLogins starts the goroutines that authentication needs. Close stops them.
func (s *Server) startLogins() {
	l, cfg := &s.logins, &s.cfg.Logins
	l.sasl = auth.New(s.metadata, cfg.Tokens)
	l.sasl.SetFailureRate(cfg.FailureRate)
	l.ctx, l.stop = context.WithCancel(s.ctx)
	for _, reason := range []string{"expired", "revoked", "login_timeout", "displaced"} {
		s.metrics.closedSessions.WithLabelValues(reason) // a series that starts at 0 shows its first increase
	}
	for _, tokens := range s.cfg.tokens() {
		s.wg.Go(func() { tokens.Run(l.ctx, s.log) })
	}
	if s.cfg.identifiesClients() {
		s.wg.Go(func() {
			for wait.Sleep(l.ctx, sessionCheck) == nil {
				s.closeEndedSessions()
			}
		})
	}
}

// session is who the client of a connection is, and until when. It is safe for concurrent use.
type session struct {
	// client is the sender of all requests, and super is true if it needs no ACLs. The reader sets them before it
	// accepts a request that needs them, and never changes them afterwards.
	client acl.Client
	super  bool
	// identity is the current login, or nil before the first.
	identity atomic.Pointer[auth.Identity]
	// certificateExpires is nil unless the client has presented a verified certificate.
	certificateExpires atomic.Pointer[time.Time]
	// sparedUntil, in nanoseconds after the connection was opened, delays the end of a revoked session: see spare.
	sparedUntil atomic.Int64
}

func (s *session) setPrincipal(principal string, superUsers []string) {
	s.client.Principal, s.super = principal, slices.Contains(superUsers, principal)
}

// beginSession records a successful login. Only the first one sets the principal.
func (l *login) beginSession(id *auth.Identity, method string) {
	l.session.identity.Store(id)
	l.count(method, "ok")
	if l.done {
		return
	}
	l.done = true
	l.session.setPrincipal(id.Principal, l.server.cfg.SuperUsers)
	l.admitted()
}

// stopWaiting exempts the connection from the login timeout, and from being closed to make room.
func (c *conn) stopWaiting() {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	c.waiting.leave()
}

// listPlace is the entry of a connection in a list of the server. Server.mu guards it. The zero value is in no list.
type listPlace struct {
	in *list.List
	at *list.Element
}

func (p *listPlace) leave() {
	if p.in != nil {
		p.in.Remove(p.at)
		*p = listPlace{}
	}
}

// errSession closes a connection that has no valid session.
var errSession = errors.New("no valid session")

// abort closes the connection without waiting for its responses. It does not block.
func (c *conn) abort(label string) {
	c.server.metrics.closedSessions.WithLabelValues(label).Inc()
	c.cancel(asCanceled(fmt.Errorf("%w: %s", errSession, label)))
	c.socket.Close()
}

// makeRoomLocked closes the connection that has waited longest for its login, or else one that has never sent a
// request, and reports whether one exists. So such clients cannot keep others from connecting.
func (s *Server) makeRoomLocked() bool {
	oldest := s.logins.waiting.Front()
	if oldest == nil {
		if oldest = s.silent.Front(); oldest == nil || time.Since(oldest.Value.(*conn).opened) < silentGrace {
			return false
		}
	}
	c := oldest.Value.(*conn)
	c.waiting.leave()
	c.silent.leave()
	c.abort("displaced")
	return true
}

// silentGrace is the time that a new connection has for its first request, even if the server is full.
const silentGrace = time.Second

// closeEndedSessions closes the connections whose login is overdue, or whose session has expired or been revoked.
func (s *Server) closeEndedSessions() {
	now := time.Now()
	s.mu.Lock()
	for e := s.logins.waiting.Front(); e != nil && now.Sub(e.Value.(*conn).opened) > s.cfg.Logins.Timeout; {
		c := e.Value.(*conn)
		e = e.Next()
		c.waiting.leave()
		c.abort("login_timeout")
	}
	conns := slices.Collect(maps.Keys(s.conns))
	s.mu.Unlock()
	for _, c := range conns {
		if label, e := c.session.ended(s.node.State, c.opened, now); label != "" && c.ctx.Err() == nil {
			e.Address = c.ip
			c.abort(label)
			s.audit.Refusal(e)
		}
	}
}

// ended returns the metric's label and the audit event if the certificate or the login is no longer valid. The
// certificate also limits a connection that has no login yet.
func (s *session) ended(state func() *fsm.State, opened, now time.Time) (label string, e audit.Event) {
	id, certificate := s.identity.Load(), s.certificateExpires.Load()
	label, e = "expired", audit.Event{Request: "Session", Result: audit.Expired}
	switch {
	case certificate != nil && now.After(*certificate):
		e.Reason = "the client certificate expired"
	case id == nil:
		return "", e
	case !id.Expires.IsZero() && now.After(id.Expires):
		e.Reason = "the session expired without re-authentication"
	// The state is read after the session, so it is at least as new as the login.
	case id.Revoked(state().Access()) && int64(now.Sub(opened)) > s.sparedUntil.Load():
		label, e.Result, e.Reason = "revoked", audit.Unauthenticated, "the user was deleted, or its password was changed"
	default:
		return "", e
	}
	if id != nil {
		e.Principal = id.Principal
	}
	return label, e
}

// spare keeps a valid session open during a change of users, so that a client that changes its own password still
// gets the response. Call done after the change. It does nothing for a session that is already revoked.
func (s *session) spare(state func() *fsm.State, opened time.Time) (done func()) {
	if id := s.identity.Load(); id == nil || id.Revoked(state().Access()) {
		return func() {}
	}
	s.sparedUntil.Store(math.MaxInt64)
	return func() { s.sparedUntil.Store(int64(time.Since(opened) + sessionCheck)) }
}
