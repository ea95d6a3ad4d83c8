package kafka

import (
	"context"
	"encoding/binary"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/bytelimit"
	"github.com/vtop-log/vtop/wait"
)

// Quotas limit the bytes per second of users and client ids. As in Kafka, each node enforces them independently, and
// separately for produce and fetch. A request over the quota still runs. Its response is sent immediately with a
// throttle time, and the connection is not read for that time (KIP-219). A Fetch from a client that is already over
// its quota gets no records. A Produce waits while its client owes more than maxThrottle, so that neither large
// requests nor new connections get around the quota.
//
// The quota that applies (fsm.State.QuotaOf) also decides which connections share a bucket. All client ids of a user
// share that user's quota, and all users of a client id share that client id's quota. A default quota gives each name
// its own bucket.

// quotaKind selects the produce quota or the fetch quota.
type quotaKind uint8

const (
	quotaProduce quotaKind = iota
	quotaFetch
	quotaKinds
)

var quotaNames = [quotaKinds]string{"produce", "fetch"}

var quotaRates = [quotaKinds]func(fsm.ClientQuota) int64{
	func(q fsm.ClientQuota) int64 { return q.Produce }, func(q fsm.ClientQuota) int64 { return q.Fetch },
}

const (
	// maxThrottle caps the time for which a connection is not read, so that its other requests do not time out.
	maxThrottle = 10 * time.Second
	// maxDebt caps the throttle time of a Produce. Most clients send nothing for that time.
	maxDebt = time.Hour
	// maxClientID is the maximum length of a stored client id. Longer ids are truncated.
	maxClientID = 255
)

// bucket holds at most one second of a client's quota. It is safe for concurrent use. The zero value is full.
type bucket struct {
	mu sync.Mutex
	bytelimit.Bucket
}

// take charges n bytes and returns the throttle time. rate is in bytes per second and must be positive. Pass n = 0 to
// query the throttle time.
func (b *bucket) take(n int, rate int64, now time.Time) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	pause := b.Take(n, float64(rate), float64(rate), now)
	if b.Level >= 0 {
		return 0
	}
	return min(max(pause, time.Millisecond), maxDebt)
}

// quotaScope says what the connections that share a bucket have in common.
type quotaScope uint8

const (
	scopeClient quotaScope = iota
	scopeUser
	scopeBoth
	quotaScopes
)

// quotaKey names the connections that share a bucket. A name that is not in the scope is empty.
type quotaKey struct {
	scope        quotaScope
	user, client string
}

// quotaClient is a principal with a client id, and its buckets for each scope. It is never modified.
type quotaClient struct {
	principal, user, id string
	scopes              [quotaScopes]*clientQuota
}

// clientQuota is the state of one quotaKey on this node.
type clientQuota struct {
	key     quotaKey
	conns   int // guarded by clientQuotas.mu
	buckets [quotaKinds]bucket
}

// clientQuotas tracks the clients that are connected, and those that disconnected soon after using a quota.
type clientQuotas struct {
	limit int // maximum number of entries without a connection
	mu    sync.Mutex
	byID  map[quotaKey]*clientQuota
	idle  int
}

// acquire returns the entry of a key. The connection must call release when it is done.
func (q *clientQuotas) acquire(key quotaKey) *clientQuota {
	q.mu.Lock()
	defer q.mu.Unlock()
	e := q.byID[key]
	switch {
	case e == nil:
		e = &clientQuota{key: key}
		q.byID[key] = e
	case e.conns == 0:
		q.idle--
	}
	e.conns++
	return e
}

// release drops a connection's reference. An entry that was used recently is kept, so that a client can't refill its
// bucket by reconnecting. When more than limit such entries exist, all of them are removed.
func (q *clientQuotas) release(e *clientQuota) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if e.conns--; e.conns > 0 {
		return
	}
	if !e.usedRecently() {
		delete(q.byID, e.key)
		return
	}
	if q.idle++; q.idle <= q.limit {
		return
	}
	for key, old := range q.byID {
		if old.conns == 0 {
			delete(q.byID, key)
		}
	}
	q.idle = 0
}

// usedRecently reports whether a bucket was charged within the last minute, or was left in debt.
func (e *clientQuota) usedRecently() bool {
	for k := range e.buckets {
		b := &e.buckets[k]
		b.mu.Lock()
		used := time.Since(b.At) < time.Minute || b.Level < 0
		b.mu.Unlock()
		if used {
			return true
		}
	}
	return false
}

// quotaOf returns a client's quota in bytes per second, or 0 for no limit, and the bucket to charge. If the metadata
// has no quota for the client, this node's setting applies to its client id.
func (s *Server) quotaOf(client *quotaClient, kind quotaKind) (int64, *bucket) {
	if client == nil {
		return 0, nil
	}
	q, ok := s.node.State().QuotaOf(client.user, client.id, quotaRates[kind])
	if shown := validText(client.id); shown != client.id && q.Entity.Client.Match != fsm.QuotaExact {
		q, ok = s.node.State().QuotaOf(client.user, shown, quotaRates[kind]) // operators see only that name
	}
	if !ok {
		q = fsm.ClientQuota{Produce: s.cfg.ProduceQuota, Fetch: s.cfg.FetchQuota}
	}
	scope := scopeBoth
	if q.Entity.User.Match == fsm.QuotaAbsent {
		scope = scopeClient
	} else if q.Entity.Client.Match == fsm.QuotaAbsent {
		scope = scopeUser
	}
	return quotaRates[kind](q), &client.scopes[scope].buckets[kind]
}

// throttle applies the quotas to one connection. Both of its goroutines charge requests.
type throttle struct {
	server *Server
	client *quotaClient // for the client id of the last request; the reader owns it
	mute   muteUntil    // the reader pauses until this time
}

// charge counts n bytes against the client's quota. It returns the throttle time, and mutes the connection for that
// long, up to maxThrottle.
func (t *throttle) charge(f *frame, kind quotaKind, n int) time.Duration {
	rate, b := t.server.quotaOf(f.quota, kind)
	if rate <= 0 {
		return 0
	}
	owed := b.take(n, rate, time.Now())
	if kind == quotaFetch { // an empty response is cheap, so the client may ask again early
		owed = min(owed, maxThrottle)
	}
	if f.api.key == kmsg.ShareFetch {
		owed = min(owed, maxShareThrottle)
	}
	if owed > 0 {
		t.mute.until(time.Now().Add(min(owed, maxThrottle)))
		t.server.metrics.throttled[kind].Inc()
		t.server.metrics.throttleSeconds[kind].Add(owed.Seconds())
	}
	return owed
}

// chargeProduce charges a Produce that was read, once the client's debt is below maxThrottle. If that takes beyond the
// deadline, the request is refused and costs nothing. The reader calls it.
func (t *throttle) chargeProduce(ctx context.Context, f *frame,
	deadline time.Time) (throttle time.Duration, refused error) {
	for {
		rate, b := t.server.quotaOf(f.quota, quotaProduce)
		if rate <= 0 {
			return 0, nil
		}
		owed := b.take(0, rate, time.Now())
		if owed <= maxThrottle {
			return t.charge(f, quotaProduce, f.size+4), nil
		}
		pause := min(owed-maxThrottle, time.Until(deadline), time.Second) // the quota may change meanwhile
		if pause <= 0 || t.server.isDraining() || wait.Sleep(ctx, pause) != nil {
			return t.charge(f, quotaProduce, 0), fmt.Errorf(
				"%w: the client is %s ahead of its quota of %d bytes per second; send less, or raise producer_byte_rate",
				vtop.ErrOverloaded, owed.Round(time.Second), rate)
		}
	}
}

// fetchDebt returns the throttle time that the client already has before this Fetch.
func (t *throttle) fetchDebt(f *frame) time.Duration { return t.charge(f, quotaFetch, 0) }

// fetchLimit returns the maximum record bytes for one Fetch: one second of the client's quota. The first batch is
// returned even if it is larger.
func (t *throttle) fetchLimit(f *frame) int {
	limit := t.server.cfg.FetchBytes
	if rate, _ := t.server.quotaOf(f.quota, quotaFetch); rate > 0 && rate < int64(limit) {
		return int(rate)
	}
	return limit
}

// chargeFetch charges an encoded Fetch response and sets its throttle time.
func (t *throttle) chargeFetch(f *frame, out *buffer) {
	if owed := t.charge(f, quotaFetch, len(out.b)); owed > 0 {
		patchThrottle(f, out.b, owed)
	}
}

// patchThrottle sets the throttle time in an encoded Fetch response. The field follows the length, the correlation id
// and, in a flexible header, the empty tag section.
func patchThrottle(f *frame, answer []byte, d time.Duration) {
	at := 8
	if f.flexible {
		at++
	}
	binary.BigEndian.PutUint32(answer[at:], uint32(millisOf(d)))
}

// millisOf converts a throttle time to milliseconds. It rounds up, so that a client that waits that long has no debt.
func millisOf(d time.Duration) int32 {
	return int32((d + time.Millisecond - 1) / time.Millisecond)
}

// muteUntil is the time at which a throttled connection is read again. Both goroutines set it; the reader waits for
// it.
type muteUntil struct{ at atomic.Int64 } // nanoseconds since processStart

// until extends the mute to t. It never shortens it.
func (m *muteUntil) until(t time.Time) {
	now := int64(t.Sub(processStart))
	for {
		old := m.at.Load()
		if old >= now || m.at.CompareAndSwap(old, now) {
			return
		}
	}
}

// left is how long the connection is still muted; 0 or less if it is not.
func (m *muteUntil) left() time.Duration {
	at := m.at.Load()
	if at == 0 {
		return 0
	}
	return time.Duration(at) - time.Since(processStart)
}

// processStart is the origin of muteUntil: times are compared by the monotonic clock.
var processStart = time.Now()

// awaitUnmuted waits until the connection may be read again. It returns errStopped if the server shuts down.
func (t *throttle) awaitUnmuted(ctx context.Context) error {
	for left := t.mute.left(); left > 0; left = t.mute.left() {
		timer := time.NewTimer(left)
		select {
		case <-timer.C:
		case <-t.server.draining:
			timer.Stop()
			return errStopped
		case <-ctx.Done():
			timer.Stop()
			return context.Cause(ctx)
		}
	}
	return nil
}

// identifyClient stores the client id and its buckets in the frame. It allocates nothing while the connection's
// principal and client id stay the same. Only the reader calls it.
func (t *throttle) identifyClient(f *frame, principal string, id []byte) {
	id = id[:min(len(id), maxClientID)]
	if old := t.client; old == nil || old.id != string(id) || old.principal != principal {
		t.client = t.server.quotas.connect(principal, string(id))
		t.server.quotas.disconnect(old)
	}
	f.client, f.quota = t.client.id, t.client
}

// connect acquires the entries of a client. The connection must call disconnect when it is done.
func (q *clientQuotas) connect(principal, id string) *quotaClient {
	user := strings.TrimPrefix(principal, acl.UserPrefix)
	return &quotaClient{principal: principal, user: user, id: id, scopes: [quotaScopes]*clientQuota{
		scopeClient: q.acquire(quotaKey{scopeClient, "", id}),
		scopeUser:   q.acquire(quotaKey{scopeUser, user, ""}),
		scopeBoth:   q.acquire(quotaKey{scopeBoth, user, id}),
	}}
}

// disconnect releases the entries of a client, which may be nil.
func (q *clientQuotas) disconnect(client *quotaClient) {
	if client != nil {
		for _, e := range client.scopes {
			q.release(e)
		}
	}
}
