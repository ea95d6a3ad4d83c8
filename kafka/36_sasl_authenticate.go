package kafka

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/auth"
)

// SaslAuthenticate: v0-2
//
//   - Carries one SASL message and its reply. From v1, the last response has the lifetime of the session, or 0.
//   - A refused login gets SASL_AUTHENTICATION_FAILED, and the connection is closed.
//   - Clients treat every error code here as permanent. So a node that cannot decide now closes the connection without
//     a response, and the client tries again. It first waits up to Config.LeaderWait to become ready.
//   - The reader runs this handler: see login.go.

func runSASLAuthenticate(c *call, kreq kmsg.Request) (kmsg.Response, error) {
	req, conn := kreq.(*kmsg.SASLAuthenticateRequest), c.frame.conn
	resp := req.ResponseKind().(*kmsg.SASLAuthenticateResponse)
	var err error
	switch {
	case len(conn.port.Logins.Mechanisms) == 0:
		err = errNoSASL
	case conn.login.exchange == nil:
		err = conn.login.fail(c.frame, kerr.IllegalSaslState, "sent SaslAuthenticate without a SaslHandshake")
	default:
		var lifetime time.Duration
		resp.SASLAuthBytes, lifetime, err = conn.login.stepSASL(c.frame, req.SASLAuthBytes)
		resp.SessionLifetimeMillis = lifetime.Milliseconds()
	}
	if errors.Is(err, errUndecided) {
		return nil, err
	}
	resp.ErrorCode, resp.ErrorMessage = c.adminAnswer(err)
	return resp, nil
}

// errUndecided closes a connection whose login this node can neither accept nor refuse now.
var errUndecided = errors.New("cannot check a login now")

// maxLifetime caps the session lifetime in a response, because clients overflow on very large values.
const maxLifetime = 30 * 24 * time.Hour

// stepSASL handles one SASL message, and erases it. lifetime is set when a session begins that will expire.
func (l *login) stepSASL(f *frame, message []byte) (reply []byte, lifetime time.Duration, err error) {
	cfg := &l.port.Logins
	ctx, cancel := context.WithTimeout(f.conn.ctx, cfg.Timeout)
	defer cancel()
	defer context.AfterFunc(l.server.logins.ctx, cancel)()
	_ = l.server.awaitReady(ctx, f.at.Add(l.server.cfg.LeaderWait)) // Step fails if it needs the metadata
	reply, id, err := l.exchange.Step(ctx, message)
	clear(message)
	if failure, failed := errors.AsType[*auth.Failure](err); failed {
		if failure.Challenge != nil {
			l.reportFailure(f.api.name, failure) // now, because many clients disconnect instead of responding
			l.reported = true
			return failure.Challenge, 0, nil
		}
		return nil, 0, l.end(f, kerr.SaslAuthenticationFailed, failure)
	}
	switch {
	case err != nil:
		l.reportUndecided(f, err)
		return nil, 0, fmt.Errorf("%w: %w", errUndecided, err)
	case id == nil:
		return reply, 0, nil
	case l.done && id.Principal != l.session.client.Principal:
		return nil, 0, l.fail(f, kerr.SaslAuthenticationFailed, fmt.Sprintf(
			"cannot change from %s to %s: open a new connection", l.session.client.Principal, id.Principal))
	}
	if limit := time.Now().Add(cfg.MaxReauth); cfg.MaxReauth > 0 && (id.Expires.IsZero() || limit.Before(id.Expires)) {
		id.Expires = limit
	}
	if !id.Expires.IsZero() {
		lifetime = min(max(time.Until(id.Expires), time.Millisecond), maxLifetime)
	}
	l.exchange, l.bare = nil, false
	l.beginSession(id, string(l.mechanism))
	return reply, lifetime, nil
}

// readBare reads a SASL message that follows SaslHandshake v0, and presents it as a SaslAuthenticate request. n is its
// declared length.
func (r *frameReader) readBare(n int) (*frame, error) {
	c := r.conn
	f := &frame{conn: c, api: c.server.api(kmsg.SASLAuthenticate), size: n, bare: true}
	f.memory.budget = c.server.requests
	if limit := c.login.maxFrame(); n < 0 || n > limit {
		return nil, c.login.fail(f, kerr.SaslAuthenticationFailed, tooLarge(f, n, limit))
	}
	r.extendRead()
	if err := r.receive(f, n); err != nil {
		return nil, err
	}
	f.body = f.buf.b
	return f, nil
}

// answerBare is runSASLAuthenticate for a bare message. That form has no error codes, so a failure has no response.
func (l *login) answerBare(f *frame, out *buffer) error {
	reply, _, err := l.stepSASL(f, f.body)
	if err == nil {
		out.b = append(binary.BigEndian.AppendUint32(out.b, uint32(len(reply))), reply...)
	}
	return err
}
