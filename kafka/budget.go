package kafka

import (
	"cmp"
	"container/list"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vtop-log/vtop/internal/base/traffic"
)

// budget bounds the bytes that all connections hold together (I13). No client can keep them from the others:
//
//  1. A claim waits until its bytes are free. The claims of fast, new and slow clients take turns (standing).
//  2. A claim is exposed while only its client can end it, for example by reading the response.
//  3. While claims wait, exposed claims that are older than the patience are recalled. If the budget is overdrawn,
//     younger ones are recalled too.
//  4. The oldest exposed claims are spared, up to a share of the budget. So slow clients still finish, one after
//     another.
//  5. The time that an exposed claim waits for more bytes is not its client's fault, and is taken off its age. Waiting
//     claims are recalled one at a time, and only when no other exposed claim can make room.
type budget struct {
	size     int64
	patience time.Duration
	// spared is the share of rule 4 in bytes. The oldest claim is spared even if it is larger.
	spared int64
	// orderly is the largest waiting claim that new claims may not pass. Passing a larger one keeps the budget usable
	// while slow clients hold the spared share.
	orderly int64

	used atomic.Int64 // written under mu

	mu      sync.Mutex
	waiting []*waiter // by turn
	// turn is that of the latest claim that was served, and lastTurn that of the latest waiter of each standing.
	turn     uint64
	lastTurn [standings]uint64
	exposed  list.List // of *claim, oldest first
	recheck  *time.Timer
	// lastLong is the latest long wait, as it was at lastLongAt.
	lastLong   traffic.MemoryWait
	lastLongAt time.Time
}

// newBudget returns a budget for memory that only closing a connection can free.
func newBudget(size int64) *budget {
	return &budget{size: size, patience: time.Second, spared: size / 2, orderly: size / 8}
}

// newFetchBudget returns a budget for fetched records. A recall only costs reading them again, so it comes early.
func newFetchBudget(size int64) *budget {
	return &budget{size: size, patience: 25 * time.Millisecond, orderly: size}
}

// maxSpared ends the protection of rule 4.
const maxSpared = 30 * time.Second

// standing is what a client has shown so far. Each standing has its own order of waiting claims, and they take turns.
// So a crowd of slow or new clients does not delay a fast one, and no claim waits permanently.
type standing uint8

const (
	knownFast standing = iota
	unproven
	knownSlow
	standings
)

// claim is the share of one request in a budget. One goroutine uses it at a time, and must end with release. It must
// not be copied after its first use.
type claim struct {
	budget *budget
	client string // its address, for the status
	// The other fields are written under budget.mu.
	bytes    int64
	place    *list.Element // in budget.exposed, or nil
	since    time.Time
	recall   func()
	recalled bool
	waits    bool // it is in budget.waiting
}

type waiter struct {
	claim      *claim
	take, need int64
	turn       uint64
	granted    chan struct{}
	since      time.Time
}

// acquire waits until n more bytes are free, and takes them. It returns the cause of ctx if that ends first.
func (c *claim) acquire(ctx context.Context, n int64, rank standing) error {
	return c.acquirePart(ctx, n, n, rank)
}

// acquirePart takes only a part of the bytes that the claim still needs, but waits until all are free. So the claim
// that was served last can always finish, and partial claims cannot block each other. A claim never needs more than
// the budget has.
func (c *claim) acquirePart(ctx context.Context, take, need int64, rank standing) error {
	b := c.budget
	need = min(need, b.size-c.bytes)
	if take = min(take, need); take <= 0 {
		return nil
	}
	b.mu.Lock()
	if len(b.waiting) == 0 && b.used.Load()+need <= b.size {
		c.addLocked(take)
		b.mu.Unlock()
		return nil
	}
	b.lastTurn[rank] = max(b.lastTurn[rank], b.turn) + 1
	w := &waiter{c, take, need, b.lastTurn[rank], make(chan struct{}), time.Now()}
	at, _ := slices.BinarySearchFunc(b.waiting, w, func(a, b *waiter) int { return cmp.Compare(a.turn, b.turn) })
	b.waiting, c.waits = slices.Insert(b.waiting, at, w), true
	b.settleLocked()
	b.mu.Unlock()
	select {
	case <-w.granted:
		if now := time.Now(); now.Sub(w.since) >= longWait {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.noteWaitLocked(w, now)
		}
		return nil
	case <-ctx.Done():
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiting = slices.DeleteFunc(b.waiting, func(other *waiter) bool { return other == w })
	c.waits = false
	b.settleLocked()
	return context.Cause(ctx)
}

func (c *claim) addLocked(n int64) {
	c.bytes += n
	c.budget.used.Add(n)
}

// resize sets the claim to the bytes that are really in use. It does not wait, so it can overdraw the budget.
func (c *claim) resize(n int64) {
	if n == c.bytes {
		return
	}
	c.budget.mu.Lock()
	defer c.budget.mu.Unlock()
	c.addLocked(n - c.bytes)
	c.budget.settleLocked()
}

// expose lets the budget call recall once, which must make the owner release the claim soon. recall runs under the
// budget's lock. expose does nothing to a claim that is empty or already exposed.
func (c *claim) expose(recall func()) {
	if c.bytes == 0 || c.place != nil {
		return
	}
	c.budget.mu.Lock()
	defer c.budget.mu.Unlock()
	c.place, c.since, c.recall, c.recalled = c.budget.exposed.PushBack(c), time.Now(), recall, false
}

// secure ends the exposure. recall is not called after secure returns.
func (c *claim) secure() {
	if c.place == nil {
		return
	}
	c.budget.mu.Lock()
	defer c.budget.mu.Unlock()
	c.budget.exposed.Remove(c.place)
	c.place = nil
}

// release frees all bytes. The claim can be used again.
func (c *claim) release() {
	c.secure()
	c.resize(0)
}

// contended reports whether claims are waiting.
func (b *budget) contended() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.waiting) > 0
}

// settleLocked applies the rules. While memory is short, it runs again from a timer, because claims grow older.
func (b *budget) settleLocked() {
	b.grantLocked()
	if len(b.waiting) == 0 && b.used.Load() <= b.size {
		return
	}
	b.recallLocked(time.Now())
	if b.recheck == nil {
		b.recheck = time.AfterFunc(b.patience/4, func() {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.recheck = nil
			b.settleLocked()
		})
	}
}

// grantLocked serves the waiting claims that fit. A partial claim may pass any other, because it must finish to free
// its bytes.
func (b *budget) grantLocked() {
	blocked := false
	b.waiting = slices.DeleteFunc(b.waiting, func(w *waiter) bool {
		if b.used.Load()+w.need > b.size || blocked && w.claim.bytes == 0 {
			blocked = blocked || w.need <= b.orderly
			return false
		}
		if !blocked {
			b.turn = max(b.turn, w.turn)
		}
		w.claim.addLocked(w.take)
		w.claim.waits, w.claim.since = false, w.claim.since.Add(time.Since(w.since))
		close(w.granted)
		return true
	})
}

func (b *budget) recallLocked(now time.Time) {
	overdrawn, spared := b.used.Load()-b.size, int64(0)
	var oldestWaiting *claim
	roomComes := false
	for e := b.exposed.Front(); e != nil; e = e.Next() {
		c := e.Value.(*claim)
		switch age := now.Sub(c.since); {
		case c.recalled:
			overdrawn, roomComes = overdrawn-c.bytes, true
		case b.spared > 0 && age < maxSpared && (spared == 0 || spared+c.bytes <= b.spared):
			spared += c.bytes
		case overdrawn > 0 || len(b.waiting) > 0 && age >= b.patience && !c.waits:
			overdrawn, roomComes = overdrawn-c.bytes, true
			c.recallLocked()
		case !c.waits:
			roomComes = true // it ends soon, or is recalled
		case oldestWaiting == nil && age >= b.patience:
			oldestWaiting = c
		}
	}
	if oldestWaiting != nil && !roomComes {
		oldestWaiting.recallLocked()
	}
}

func (c *claim) recallLocked() {
	c.recalled = true
	c.recall()
}
