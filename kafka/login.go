package kafka

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/auth"
)

// A connection's principal is set once. If the client uses SASL, the login sets it. Otherwise the first request other
// than ApiVersions sets it, to the name in the client's certificate or to acl.Anonymous.
//
// The reader runs the SASL requests itself, and the writer only sends their responses in order. So no later request is
// read before a login has been decided.

// Logins says how clients prove who they are.
type Logins struct {
	// Mechanisms are the enabled SASL mechanisms. If the list is not empty, a client must log in or present a verified
	// certificate, unless AllowAnonymous is set.
	Mechanisms     []auth.Mechanism
	AllowAnonymous bool
	// AllowPlaintext lets a port with TLS accept plaintext too.
	AllowPlaintext bool
	// SecretsWithoutTLS offers PLAIN and OAUTHBEARER on plaintext connections.
	SecretsWithoutTLS bool
	// Rules map client certificates to principals.
	Rules auth.Rules
	// Tokens is required for OAUTHBEARER. The server keeps its keys up to date, so servers must not share one.
	Tokens *auth.Tokens
	// MaxReauth is the longest SASL session without re-authentication. 0 means no limit.
	MaxReauth time.Duration
	// Timeout is the time from connecting to the end of a required login.
	Timeout time.Duration
	// FailureRate is how many wrong passwords one address may try each second. 0 means auth.DefaultFailureRate.
	FailureRate int
}

func (l *Logins) validate() error {
	for _, m := range l.Mechanisms {
		if !slices.Contains(auth.Mechanisms, m) {
			return fmt.Errorf("kafka: SASL mechanism %q: must be one of %s", m, auth.Mechanisms)
		}
	}
	switch {
	case slices.Contains(l.Mechanisms, auth.OAuthBearer) && l.Tokens == nil:
		return errors.New("kafka: OAUTHBEARER needs Logins.Tokens")
	case l.FailureRate < 0:
		return fmt.Errorf("kafka: Logins.FailureRate %d: must be at least 1, or 0 for the default", l.FailureRate)
	case l.Timeout <= 0 || l.MaxReauth < 0:
		return fmt.Errorf("kafka: Logins.Timeout %s must be above zero, and MaxReauth %s at least zero", l.Timeout,
			l.MaxReauth)
	}
	return nil
}

// offered returns the mechanisms for a connection with or without TLS.
func (l *Logins) offered(secure bool) []auth.Mechanism {
	return slices.DeleteFunc(slices.Clone(l.Mechanisms), func(m auth.Mechanism) bool {
		return m.SendsSecret() && !secure && !l.SecretsWithoutTLS
	})
}

// login is the progress of one connection's authentication. The reader owns it.
type login struct {
	server *Server
	port   *port
	ip     string
	// session receives the result. admitted is called after the first successful login.
	session  *session
	admitted func()

	// done is set once the connection has its principal.
	done   bool
	secure bool // the connection uses TLS
	// certificate is the identity of the verified client certificate. unmapped is set instead if the rules refuse it.
	certificate *auth.Identity
	unmapped    *auth.Failure
	// requests counts the requests before a required login.
	requests int

	// expectSASL is set once the client has asked for SASL. It then cannot fall back to another identity.
	expectSASL bool
	mechanism  auth.Mechanism
	exchange   *auth.Exchange // nil unless an exchange is in progress
	bare       bool           // the messages of the exchange have no request header
	reported   bool           // the failure of the exchange is already in the audit trail
	// failed is set after a refusal. The connection ends once the response is sent.
	failed bool
}

// Limits for a client that has not logged in yet (I13). Those of SASL messages also apply afterwards.
const (
	maxSASLFrame     = 32 << 10
	maxTokenFrame    = 512 << 10 // with OAUTHBEARER; Kafka's sasl.server.max.receive.size
	maxLoginFrame    = 4 << 10   // ApiVersions and SaslHandshake
	maxLoginRequests = 16
	// maxDiscard is how much of an oversized SASL message is read and dropped, so that its sender gets the error.
	maxDiscard = 4 << 20
)

// maxFrame is the limit of the next SASL message. A token that lists many groups is large.
func (l *login) maxFrame() int {
	if l.mechanism == auth.OAuthBearer {
		return maxTokenFrame
	}
	return maxSASLFrame
}

// errLogin closes a connection after a refused login.
var errLogin = errors.New("authentication failed")

func (a *api) isSASL() bool { return a.key == kmsg.SASLHandshake || a.key == kmsg.SASLAuthenticate }

// screen decides whether the reader may read a request of n bytes, before anything is allocated for it.
func (l *login) screen(f *frame, n int) error {
	switch {
	case l.done && l.exchange == nil && !f.api.isSASL():
		return nil
	case f.api.isSASL() || f.api.key == kmsg.ApiVersions:
		return l.screenEarly(f, n)
	case l.expectSASL:
		return l.fail(f, kerr.IllegalSaslState, "sent a request before the SASL exchange was complete")
	case l.certificate != nil:
		l.beginSession(l.certificate, byCertificate)
	case l.unmapped != nil:
		return l.end(f, kerr.IllegalSaslState, l.unmapped)
	case l.port.AdmitsAnonymous():
		l.beginSession(&auth.Identity{Principal: acl.Anonymous}, byNothing)
	default:
		return l.fail(f, kerr.IllegalSaslState,
			"sent a request without logging in: configure SASL or a certificate in the client")
	}
	return nil
}

// screenEarly limits the number and size of ApiVersions and SASL requests until the client has logged in.
func (l *login) screenEarly(f *frame, n int) error {
	needsLogin := l.expectSASL || l.certificate == nil && !l.port.AdmitsAnonymous()
	if l.done || !needsLogin {
		return nil
	}
	if l.requests++; l.requests > maxLoginRequests {
		return l.fail(f, kerr.IllegalSaslState, fmt.Sprintf("sent more than %d requests without logging in",
			maxLoginRequests))
	}
	if f.api.key != kmsg.SASLAuthenticate && n > maxLoginFrame {
		return l.fail(f, kerr.IllegalSaslState, tooLarge(f, n, maxLoginFrame))
	}
	return nil
}

func tooLarge(f *frame, n, limit int) string {
	return fmt.Sprintf("%s has %d bytes; the limit is %d", f.api.name, n, limit)
}

// refuseOversized responds to a SaslAuthenticate request without storing it. It always returns an error.
func (r *frameReader) refuseOversized(f *frame, n int) error {
	c := r.conn
	head, err := r.in.Peek(4 + minFrame)
	if err != nil {
		return err
	}
	f.corr, f.flexible, f.at = int32(binary.BigEndian.Uint32(head[8:])), f.version >= f.api.flexibleMin, time.Now()
	refused := c.login.fail(f, kerr.SaslAuthenticationFailed, tooLarge(f, n, c.login.maxFrame()))
	if n > maxDiscard {
		return refused
	}
	if _, err := r.in.Discard(4 + n); err != nil {
		return err
	}
	resp := kmsg.NewPtrSASLAuthenticateResponse()
	resp.Version, resp.ErrorCode = f.version, kerr.SaslAuthenticationFailed.Code
	resp.ErrorMessage = f.conn.server.text(refused)
	f.response = &buffer{}
	f.response.appendResponse(f, resp)
	if err := c.queue.takeSlot(c.ctx, f); err != nil {
		return err
	}
	c.queue.enqueue(f)
	return refused
}

// answerSASL runs a SASL request, and leaves the response in the frame for the writer.
func (c *conn) answerSASL(f *frame) error {
	defer f.release()
	f.response = &buffer{}
	if f.bare {
		return c.login.answerBare(f, f.response)
	}
	return c.answerOther(f, f.response)
}

// fail calls end with a reason. The audit event names the connection's principal, if it has one.
func (l *login) fail(f *frame, code *kerr.Error, reason string) error {
	failure := &auth.Failure{Reason: reason}
	if l.done {
		failure.Claimed = l.session.client.Principal
	}
	return l.end(f, code, failure)
}

// end reports a refused login, and stops the reader after the current request. It returns the client's error.
func (l *login) end(f *frame, code *kerr.Error, failure *auth.Failure) error {
	if !l.reported {
		l.reportFailure(f.api.name, failure)
	}
	l.failed = true
	return fmt.Errorf("%w: %w", errLogin, refuse(code, failure.Reason))
}

// lingerTime is the longest time that a connection stays open after a refused login.
const lingerTime = 100 * time.Millisecond

// linger lets the client read the refusal before the connection closes. kafka-python drops a response that arrives
// together with the end of the connection, and would never report a wrong password.
func (l *login) linger(socket net.Conn) {
	if l.exchange != nil && socket.SetReadDeadline(time.Now().Add(lingerTime)) == nil {
		_, _ = socket.Read(make([]byte, 1)) // returns early if the client closes the connection
	}
}

func (l *login) reportFailure(request string, failure *auth.Failure) {
	l.count(l.method(), "failed")
	l.server.audit.Refusal(audit.Event{Principal: failure.Claimed, Address: l.ip, Request: request,
		Detail: string(l.mechanism), Result: audit.Unauthenticated, Reason: failure.Reason})
}

// reportUndecided records a login that was neither accepted nor refused.
func (l *login) reportUndecided(f *frame, err error) {
	if errors.Is(err, auth.ErrThrottled) {
		l.count(l.method(), "throttled")
		l.server.audit.Refusal(audit.Event{Address: l.ip, Request: f.api.name, Detail: string(l.mechanism),
			Result: audit.Unauthenticated, Reason: auth.ErrThrottled.Error()})
		return
	}
	l.count(l.method(), "unavailable")
	l.server.remoteLog.Log(hclog.Info, f.conn.socket.RemoteAddr().String(),
		"cannot check a login now; the client will try again", "error", err)
}

// The values of the metrics' label "mechanism" in addition to the SASL mechanisms.
const (
	byCertificate = "certificate"
	byNothing     = "none"
)

// method returns the label for a login that has not succeeded.
func (l *login) method() string {
	switch {
	case l.mechanism != "":
		return string(l.mechanism)
	case l.unmapped != nil && !l.expectSASL:
		return byCertificate
	}
	return byNothing
}

func (l *login) count(method, result string) {
	transport := "plaintext"
	if l.secure {
		transport = "tls"
	}
	l.server.metrics.logins.WithLabelValues(method, transport, result).Inc()
}
