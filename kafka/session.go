package kafka

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/auth"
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

// beginSession records a successful login. Only the first one sets the principal.
func (c *conn) beginSession(id *auth.Identity, method string) {
	c.session.Store(id)
	c.countLogin(method, "ok")
	if c.login.done {
		return
	}
	c.login.done = true
	c.setPrincipal(id.Principal)
	c.stopWaiting()
}

// stopWaiting exempts the connection from the login timeout, and from being closed to make room.
func (c *conn) stopWaiting() {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	c.stopWaitingLocked()
}

func (c *conn) stopWaitingLocked() {
	if c.waiting != nil {
		c.server.logins.waiting.Remove(c.waiting)
		c.waiting = nil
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
	c.stopWaitingLocked()
	c.endSilenceLocked()
	c.abort("displaced")
	return true
}

// silentGrace is the time that a new connection has for its first request, even if the server is full.
const silentGrace = time.Second

func (c *conn) endSilenceLocked() {
	if c.silent != nil {
		c.server.silent.Remove(c.silent)
		c.silent = nil
	}
}

// closeEndedSessions closes the connections whose login is overdue, or whose session has expired or been revoked.
func (s *Server) closeEndedSessions() {
	now := time.Now()
	s.mu.Lock()
	for e := s.logins.waiting.Front(); e != nil && now.Sub(e.Value.(*conn).opened) > s.cfg.Logins.Timeout; {
		c := e.Value.(*conn)
		e = e.Next()
		c.stopWaitingLocked()
		c.abort("login_timeout")
	}
	conns := slices.Collect(maps.Keys(s.conns))
	s.mu.Unlock()
	for _, c := range conns {
		if c.ctx.Err() == nil {
			c.closeIfEnded(now)
		}
	}
}

// closeIfEnded closes the connection if its certificate or its session is no longer valid, and audits that. The
// certificate also limits a connection that has no session yet.
func (c *conn) closeIfEnded(now time.Time) {
	id, certificate := c.session.Load(), c.certificateExpires.Load()
	label, e := "expired", audit.Event{Address: c.ip, Request: "Session", Result: audit.Expired}
	switch {
	case certificate != nil && now.After(*certificate):
		e.Reason = "the client certificate expired"
	case id == nil:
		return
	case !id.Expires.IsZero() && now.After(id.Expires):
		e.Reason = "the session expired without re-authentication"
	// The state is read after the session, so it is at least as new as the login.
	case id.Revoked(c.server.node.State().Access()) && int64(now.Sub(c.opened)) > c.sparedUntil.Load():
		label, e.Result, e.Reason = "revoked", audit.Unauthenticated, "the user was deleted, or its password was changed"
	default:
		return
	}
	if id != nil {
		e.Principal = id.Principal
	}
	c.abort(label)
	c.server.audit.Refusal(e)
}

// spare keeps a valid session open during a change of users, so that a client that changes its own password still
// gets the response. Call done after the change. It does nothing for a session that is already revoked.
func (c *conn) spare() (done func()) {
	if id := c.session.Load(); id == nil || id.Revoked(c.server.node.State().Access()) {
		return func() {}
	}
	c.sparedUntil.Store(math.MaxInt64)
	return func() { c.sparedUntil.Store(int64(time.Since(c.opened) + sessionCheck)) }
}
