// Package auth decides who a Kafka client is. It implements the SASL mechanisms, verifies JSON Web Tokens, maps
// certificates to principals, and slows down failed logins. It does not know the Kafka protocol.
package auth

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"errors"
	"fmt"
	"net/netip"
	"runtime"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/credential"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/wait"
)

// Mechanism is the name of a SASL mechanism.
type Mechanism string

// The mechanisms.
const (
	ScramSHA256 Mechanism = "SCRAM-SHA-256"
	ScramSHA512 Mechanism = "SCRAM-SHA-512"
	Plain       Mechanism = "PLAIN"
	OAuthBearer Mechanism = "OAUTHBEARER"
)

// Mechanisms lists all mechanisms.
var Mechanisms = []Mechanism{ScramSHA256, ScramSHA512, Plain, OAuthBearer}

// SendsSecret reports whether an eavesdropper could log in with what the client sends.
func (m Mechanism) SendsSecret() bool { return m == Plain || m == OAuthBearer }

// Identity is the result of a login.
type Identity struct {
	Principal string
	// Expires is the expiry time of the token. It is zero after other logins.
	Expires time.Time

	// After a login with a password, user names the user, and verifier is the credential that accepted the password.
	user     string
	verifier credential.Credential
}

// Revoked reports whether the credential that accepted the password has been deleted or replaced.
func (id *Identity) Revoked(access *fsm.Access) bool {
	if id.user == "" {
		return false
	}
	now, ok := stored(access, id.user, id.verifier.Mechanism)
	return !ok || !hmac.Equal(now.StoredKey, id.verifier.StoredKey)
}

// principalOf returns the principal with the given name. It refuses the names that have a special meaning in ACLs.
func principalOf(name string) (string, error) {
	principal := acl.UserPrefix + name
	switch {
	case principal == acl.Everyone || principal == acl.Anonymous:
		return "", fmt.Errorf("the principal %s is reserved", principal)
	case name == "" || len(principal) > acl.MaxText || !utf8.ValidString(name) ||
		strings.ContainsFunc(name, unicode.IsControl):
		return "", fmt.Errorf("principal name %.60q: want 1 to %d bytes of UTF-8 without control characters", name,
			acl.MaxText-len(acl.UserPrefix))
	}
	return principal, nil
}

// Failure is a refused login. It contains no secret.
type Failure struct {
	// Claimed is the principal that the client claimed to be, or empty if that is unknown.
	Claimed string
	// Reason is for the client and the audit trail. It is the same for an unknown user and a wrong password.
	Reason string
	// Challenge is set if the mechanism reports the failure in a message of its own (RFC 7628, section 3.2.2). Send it
	// as a normal reply. The next step returns the Failure again, without a challenge.
	Challenge []byte
}

// Error returns the reason.
func (f *Failure) Error() string { return f.Reason }

func failure(name, reason string) *Failure {
	if name == "" {
		return &Failure{Reason: reason}
	}
	name = strings.ToValidUTF8(name[:min(len(name), fsm.MaxName)], "?")
	return &Failure{Claimed: acl.UserPrefix + name, Reason: reason}
}

const (
	wrongPassword = "invalid user name or password"
	wrongAuthzID  = "the authorization id must be empty or equal to the user name"
)

// failureTime is the minimum duration of a step that fails. It is much longer than any check, so the response time
// does not reveal why a login failed.
const failureTime = 100 * time.Millisecond

// Authenticator runs the SASL logins of one node. It is safe for concurrent use.
type Authenticator struct {
	metadata func() (*fsm.State, error)
	tokens   *Tokens
	throttle throttle
	secret   []byte // the key of fingerprint
	// cpu limits the concurrent password hashes and signature checks to half of the processors.
	cpu chan struct{}
}

// New returns an Authenticator. metadata returns the current state, or an error if this node must not rely on it.
// tokens may be nil if OAUTHBEARER is not used.
func New(metadata func() (*fsm.State, error), tokens *Tokens) *Authenticator {
	return &Authenticator{metadata: metadata, tokens: tokens, secret: []byte(rand.Text()),
		cpu: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2))}
}

// SetFailureRate replaces DefaultFailureRate, unless perSecond is 0. Call it before the first login.
func (a *Authenticator) SetFailureRate(perSecond int) { a.throttle.rate = perSecond }

// compute runs an expensive check once a processor is available for it.
func (a *Authenticator) compute(ctx context.Context, check func()) error {
	select {
	case a.cpu <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	defer func() { <-a.cpu }()
	check()
	return nil
}

// Exchange is one login in progress. It belongs to one goroutine.
type Exchange struct {
	*Authenticator
	from   netip.Addr
	tokens *Tokens
	// next handles the client's next message.
	next step
}

type step func(ctx context.Context, message string) (reply string, id *Identity, err error)

// Begin starts a login from an address. It panics if the mechanism is not in Mechanisms.
func (a *Authenticator) Begin(m Mechanism, from netip.Addr) *Exchange {
	return a.BeginWith(m, from, a.tokens)
}

// BeginWith is Begin for a listener that has its own identity provider.
func (a *Authenticator) BeginWith(m Mechanism, from netip.Addr, tokens *Tokens) *Exchange {
	e := &Exchange{Authenticator: a, from: from, tokens: tokens}
	e.next = []step{e.scramFirst(credential.SHA256), e.scramFirst(credential.SHA512), e.plain,
		e.bearer}[slices.Index(Mechanisms, m)]
	return e
}

// Step handles one message of the client, and may wait until ctx ends. It returns the reply, and the identity once the
// login has succeeded. A *Failure means that the login is refused. Any other error means that this node cannot decide
// now, and the client should try again. Both end the exchange, except for a Failure with a challenge.
func (e *Exchange) Step(ctx context.Context, message []byte) (reply []byte, id *Identity, err error) {
	began, run := time.Now(), e.next
	e.next = failWith(failure("", "the SASL exchange has already ended"))
	text, id, err := run(ctx, string(message))
	if _, failed := errors.AsType[*Failure](err); failed {
		_ = wait.Sleep(ctx, failureTime-time.Since(began))
	}
	if err != nil {
		return nil, nil, err
	}
	return []byte(text), id, nil
}

func failWith(f *Failure) step {
	return func(context.Context, string) (string, *Identity, error) { return "", nil, f }
}
