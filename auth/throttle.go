package auth

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/wait"
)

const (
	// A line allows freeFailures without waiting, and then one for each failureInterval.
	freeFailures    = 10
	failureInterval = 100 * time.Millisecond
	// maxLines limits the remembered lines (I13). Lines in use are kept, so the number of connections adds to it.
	maxLines = 16384
)

// throttle limits how fast one address can guess passwords. Logins wait in a queue, called a line, before they are
// checked. Delaying only the responses to wrong passwords would not work: a client could treat every slow response as a
// failure, and try the next password on another connection.
//
// Each address has a line, and so has each user name at an address. A login waits in the line of its name first, so a
// client that repeats one wrong password takes only one place in the line of its address. A name that has logged in
// from the address before skips that second line. The zero value is ready to use.
type throttle struct {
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
	// clearAt is the time when all earlier failures have been forgiven. Each failure adds failureInterval. Only the login
	// at the head of the line may use it.
	clearAt time.Time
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

// guess calls check when it is the turn of a login, and returns its result. A *Failure delays later logins.
func (t *throttle) guess(ctx context.Context, from netip.Addr, name string, check func() error) error {
	// The "=" distinguishes an empty name from the whole network. Adding it also copies the name, so that the key does
	// not keep the client's message in memory.
	key := lineKey{networkOf(from), "=" + name[:min(len(name), fsm.MaxName)]}
	return t.inLine(ctx, key, func(known bool) error {
		if known {
			return check()
		}
		return t.inLine(ctx, lineKey{network: key.network}, func(bool) error { return check() })
	})
}

// delay counts a failure against an address, waits as guess would, and returns the failure. It is for tokens: they
// cannot be guessed, so they are checked before they wait.
func (t *throttle) delay(ctx context.Context, from netip.Addr, f *Failure) *Failure {
	_ = t.inLine(ctx, lineKey{network: networkOf(from)}, func(bool) error { return f })
	return f
}

// inLine calls check at the head of a line. known says whether a check in this line has succeeded before.
func (t *throttle) inLine(ctx context.Context, key lineKey, check func(known bool) error) (err error) {
	l, known := t.join(key)
	defer func() { t.leave(l, err == nil) }()
	select {
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
	case <-ctx.Done():
		return throttled(ctx)
	}
	if left := time.Until(l.clearAt) - (freeFailures-1)*failureInterval; left > 0 && wait.Sleep(ctx, left) != nil {
		return throttled(ctx)
	}
	err = check(known)
	if _, failed := errors.AsType[*Failure](err); failed {
		l.clearAt = time.Now().Add(max(time.Until(l.clearAt), 0) + failureInterval)
	}
	return err
}

// ErrThrottled means that a login was not checked, because it waited too long behind others from its address.
var ErrThrottled = errors.New("too many logins from this address are failing or waiting")

func throttled(ctx context.Context) error {
	return fmt.Errorf("%w: %w", ErrThrottled, context.Cause(ctx))
}

func (t *throttle) join(key lineKey) (l *line, known bool) {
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
	return l, l.succeeded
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
