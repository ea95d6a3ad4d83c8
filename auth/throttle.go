package auth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/wait"
)

// DefaultFailureRate is how many wrong passwords one address may try each second.
const DefaultFailureRate = 10

const (
	// A line allows freeFailures without waiting, and then DefaultFailureRate each second.
	freeFailures = 10
	// A crowded line of SCRAM logins moves up to maxSpeedup times as fast, so that it takes crowdWait.
	maxSpeedup = 10
	crowdWait  = 4 * time.Second
	// maxLines limits the remembered lines (I13). Lines in use are kept, so the number of connections adds to it.
	maxLines = 16384
)

// throttle limits how fast one address can guess passwords. Logins wait in a queue, called a line, before they are
// checked. Delaying only the responses to wrong passwords would not work: a client could treat every slow response as a
// failure, and try the next password on another connection.
//
// Each address has a line, and so has each user name at an address. A login waits in the line of its name first, so a
// client that repeats one wrong password takes only one place in the line of its address. A name that has logged in
// from the address before skips that second line.
//
// After a change of password, many clients may repeat the old one, and the new one waits behind them. With PLAIN, a
// repeated password is recognized and costs nothing, because it is not a new guess. SCRAM does not show the password,
// so there a crowded line moves faster instead.
//
// The zero value is ready to use.
type throttle struct {
	rate int // 0 means DefaultFailureRate

	mu    sync.Mutex
	lines map[lineKey]*line
}

// lineKey names a line. user is empty for the line of the whole network.
type lineKey struct {
	network netip.Prefix
	user    string
}

type line struct {
	turn chan struct{} // has a token while a login is at the head of the line
	// clearAt is the time when all earlier failures have been forgiven. Only the login at the head of the line may use
	// it, or wrong.
	clearAt time.Time
	// wrong has the fingerprints of the latest wrong passwords, newest first.
	wrong [4]uint64
	// Guarded by throttle.mu.
	logins    int
	succeeded bool
}

// networkOf returns the addresses that count as one. A host with IPv6 usually controls a /64.
func networkOf(from netip.Addr) netip.Prefix {
	from = from.Unmap()
	network, _ := from.Prefix(min(from.BitLen(), 64))
	return network
}

// guessProof calls check when it is the turn of a SCRAM login, and returns its result. A *Failure delays later logins.
func (t *throttle) guessProof(ctx context.Context, from netip.Addr, name string, check func() error) error {
	return t.attempt(ctx, from, name, func(l *line) (time.Duration, error) {
		t.mu.Lock()
		share := crowdWait / time.Duration(l.logins)
		t.mu.Unlock()
		return max(min(share, t.interval()), t.interval()/maxSpeedup), check()
	})
}

// guessPassword is like guessProof, for PLAIN. fingerprint must change with the password and the user's credentials.
func (t *throttle) guessPassword(ctx context.Context, from netip.Addr, name string, fingerprint func() uint64,
	check func() error) error {
	return t.attempt(ctx, from, name, func(l *line) (time.Duration, error) {
		id := fingerprint() | 1 // an unused entry is 0
		if slices.Contains(l.wrong[:], id) {
			return 0, failure(name, wrongPassword)
		}
		err := check()
		if _, failed := errors.AsType[*Failure](err); failed && id == fingerprint()|1 {
			copy(l.wrong[1:], l.wrong[:])
			l.wrong[0] = id
		}
		return t.interval(), err
	})
}

// interval is the usual cost of a failure.
func (t *throttle) interval() time.Duration {
	return time.Second / time.Duration(cmp.Or(t.rate, DefaultFailureRate))
}

// checkFunc checks a login at the head of a line. If the error is a *Failure, later logins wait for cost.
type checkFunc func(*line) (cost time.Duration, err error)

// attempt calls check with the line of the name.
func (t *throttle) attempt(ctx context.Context, from netip.Addr, name string, check checkFunc) error {
	// The "=" distinguishes an empty name from the whole network. Adding it also copies the name, so that the key does
	// not keep the client's message in memory.
	key := lineKey{networkOf(from), "=" + name[:min(len(name), fsm.MaxName)]}
	_, err := t.inLine(ctx, key, func(own *line) (time.Duration, error) {
		t.mu.Lock()
		known := own.succeeded
		t.mu.Unlock()
		if known {
			return check(own)
		}
		return t.inLine(ctx, lineKey{network: key.network}, func(*line) (time.Duration, error) { return check(own) })
	})
	return err
}

// delay counts a failure against an address, waits as a password would, and returns the failure. It is for tokens: they
// cannot be guessed, so they are checked before they wait.
func (t *throttle) delay(ctx context.Context, from netip.Addr, f *Failure) *Failure {
	_, _ = t.inLine(ctx, lineKey{network: networkOf(from)}, func(*line) (time.Duration, error) { return t.interval(), f })
	return f
}

// inLine calls check at the head of a line, and returns its results.
func (t *throttle) inLine(ctx context.Context, key lineKey, check checkFunc) (cost time.Duration, err error) {
	l := t.join(key)
	defer func() { t.leave(l, err == nil) }()
	select {
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
	case <-ctx.Done():
		return 0, throttled(ctx)
	}
	if left := time.Until(l.clearAt) - (freeFailures-1)*t.interval(); left > 0 && wait.Sleep(ctx, left) != nil {
		return 0, throttled(ctx)
	}
	cost, err = check(l)
	if _, failed := errors.AsType[*Failure](err); failed {
		l.clearAt = time.Now().Add(max(time.Until(l.clearAt), 0) + cost)
	}
	return cost, err
}

// ErrThrottled means that a login was not checked, because it waited too long behind others from its address.
var ErrThrottled = errors.New("too many logins from this address are failing or waiting")

func throttled(ctx context.Context) error {
	return fmt.Errorf("%w: %w", ErrThrottled, context.Cause(ctx))
}

func (t *throttle) join(key lineKey) (l *line) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if l = t.lines[key]; l == nil {
		if t.lines == nil {
			t.lines = map[lineKey]*line{}
		}
		if len(t.lines) >= maxLines {
			t.forgetOne()
		}
		l = &line{turn: make(chan struct{}, 1), clearAt: time.Now()}
		t.lines[key] = l
	}
	l.logins++
	return l
}

func (t *throttle) leave(l *line, succeeded bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	l.logins--
	l.succeeded = l.succeeded || succeeded
}

// forgetOne removes a random line that is not in use. Among the first few it prefers one without a successful login.
func (t *throttle) forgetOne() {
	spare := 16
	for key, l := range t.lines {
		if l.logins > 0 {
			continue
		}
		if spare--; !l.succeeded || spare == 0 {
			delete(t.lines, key)
			return
		}
	}
}
