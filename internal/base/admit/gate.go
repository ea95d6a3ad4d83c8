package admit

import (
	"cmp"
	"container/list"
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
)

// The limits of a Gate (I13).
const (
	// firstWait is the longest expected wait with which a request is accepted. Each refusal in a row adds waitStep, up to
	// maxWait. Otherwise the clients that were served, and so return first, would keep all places.
	firstWait, waitStep, maxWait = 1500 * time.Millisecond, 250 * time.Millisecond, 3 * time.Second
	// minWait is the limit for a request that has already waited behind others of its connection.
	minWait = 250 * time.Millisecond
	// maxAhead limits the work ahead of a request on fast machines, and with it the memory: about 250 bytes for a unit.
	maxAhead = 384 << 10
	// A refused client pauses for minPause to maxPause. With the wait, that is less than the timeouts of all clients.
	minPause, maxPause = 100 * time.Millisecond, 4 * time.Second
)

// Config has what a Gate must know about the Raft group. Both functions are optional, and must not block.
type Config struct {
	Progress func() Progress
	// Slowest returns the live node that has applied the least, and its index. The name is empty if none is known.
	Slowest func() (vtop.NodeName, uint64)
}

// Gate admits the requests of one node's clients. It is safe for concurrent use, and has no goroutine.
type Gate struct {
	cfg Config

	mu     sync.Mutex
	window window
	// used is the part of the window that is taken, and working the full cost of those requests.
	used, working int
	waiting       lanes
	rate          rate
	marks         marks
	// hold is how long a finished request keeps its place, because the node behind has fallen back.
	hold   time.Duration
	behind vtop.NodeName

	counts  map[Way]*Counts
	backlog Backlog
}

// New returns an open gate.
func New(cfg Config) *Gate {
	if cfg.Progress == nil {
		cfg.Progress = func() Progress { return Progress{} }
	}
	if cfg.Slowest == nil {
		cfg.Slowest = func() (vtop.NodeName, uint64) { return "", 0 }
	}
	g := &Gate{cfg: cfg, window: window{size: firstWindow}, waiting: newLanes(), counts: map[Way]*Counts{}}
	for _, way := range Ways {
		g.counts[way] = &Counts{}
	}
	return g
}

// Ticket is the place of a request in the window.
type Ticket struct {
	// Pause is set if the request would have been refused, had it not finished earlier work. Its client should get no
	// new work for that long.
	Pause time.Duration

	gate    *Gate
	client  *Client
	way     Way
	subject string
	cost    int

	// Protected by gate.mu.
	turn, arrival    uint64        // turn is set once it is the first of its lane
	inLane           *list.Element // nil unless it waits
	admitted         chan struct{}
	arrived, entered time.Time
	busy             time.Duration // Progress.Busy when it entered
	place            int
}

// Enter waits until a request of the context's client may be proposed. The caller must call Done once the change is
// applied or has failed, and must wait for nothing else meanwhile. The error is a *Refusal or the cause of ctx.
func (g *Gate) Enter(ctx context.Context, r Request) (*Ticket, error) {
	now := time.Now()
	t := &Ticket{gate: g, client: ClientOf(ctx), way: r.Way, subject: r.Subject, cost: ItemCost + r.Cost, arrived: now}
	if t.client == nil {
		t.client = &Client{}
	}
	limit := firstWait
	if !r.Finishes {
		limit = t.client.limit(now)
	}
	g.mu.Lock()
	if refusal := g.judgePipelineLocked(t, now); refusal != nil {
		g.counts[t.way].Refused++ // but it is no sign of a backlog, or one pipeline could keep that alive
		g.mu.Unlock()
		return nil, refusal
	}
	if g.waiting.cost == 0 && g.fitsLocked(t) {
		g.admitLocked(t, now)
		g.mu.Unlock()
		return t, nil
	}
	refusal := g.judgeLocked(t, limit, now)
	if refusal != nil && !r.Finishes {
		g.refuseLocked(t, now)
		g.mu.Unlock()
		return nil, refusal
	} else if refusal != nil {
		t.Pause = refusal.Pause
	}
	t.admitted, g.window.tight = make(chan struct{}), true
	g.waiting.add(t)
	g.serveLocked(now)
	covered := g.waiting.cost <= 3*maxAhead/2
	g.mu.Unlock()
	if covered && t.client.Waits != nil {
		t.client.Waits()
	}
	if err := g.await(ctx, t, limit+min(limit, firstWait), r.Finishes); err != nil {
		return nil, err
	}
	return t, nil
}

// limit returns the longest expected wait with which the client's request is accepted.
func (c *Client) limit(now time.Time) time.Duration {
	left := max(maxWait+firstWait-now.Sub(cmp.Or(c.Since, now)), minWait)
	return min(left, firstWait+waitStep*time.Duration(c.Refusals), maxWait)
}

// judgePipelineLocked returns a refusal for a commit that holds up its connection. Under overload, a client that does
// not wait for responses sends commits faster than they are served, and its heartbeats are behind all of them.
func (g *Gate) judgePipelineLocked(t *Ticket, now time.Time) *Refusal {
	switch waited := now.Sub(t.client.Since); {
	case !t.client.Followed:
	case waited < 0:
		return &Refusal{Way: t.way, Wait: -waited, Pause: -waited}
	case waited > longWait && now.Sub(g.backlog.seenAt) < backlogMemory:
		return &Refusal{Way: t.way, Wait: waited, Pause: longWait}
	}
	return nil
}

// judgeLocked returns a refusal if a new request would wait for longer than limit. The first of a lane never does.
func (g *Gate) judgeLocked(t *Ticket, limit time.Duration, now time.Time) *Refusal {
	g.rate.add(now, 0)
	own := g.waiting.byKey[laneOf(t)]
	most := int(maxAhead * limit / maxWait)
	if own == nil || g.waiting.cost <= most && g.rate.timeFor(g.waiting.cost, g.working) <= limit {
		return nil
	}
	ahead := g.waiting.ahead(own)
	wait := g.rate.timeFor(ahead, g.working)
	if ahead <= most && wait <= limit {
		return nil
	}
	// The refused clients of a lane return as fast as it is served, so refusing them costs little, however many they are.
	pause := max(own.pausedUntil.Sub(now), 0) + wait*time.Duration(t.cost)/time.Duration(own.cost)
	if own.pausedUntil = now.Add(min(pause, maxPause)); pause > maxPause {
		pause = maxPause - rand.N(maxPause/4) // or the last ones of a crowd would be refused each time
	}
	return &Refusal{Way: t.way, Wait: wait, Pause: max(pause, minPause)}
}

// await returns nil once a waiting request is admitted. The estimate of its wait may have been far too low.
func (g *Gate) await(ctx context.Context, t *Ticket, longest time.Duration, finishes bool) error {
	timer := time.NewTimer(longest)
	defer timer.Stop()
	select {
	case <-t.admitted:
		return nil
	case <-timer.C:
	case <-ctx.Done():
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	if !g.waiting.remove(t) {
		return nil
	}
	defer g.serveLocked(now)
	switch {
	case errors.Is(ctx.Err(), context.Canceled):
		return context.Cause(ctx)
	case finishes && ctx.Err() == nil:
		t.Pause = maxPause
		g.admitLocked(t, now)
		return nil
	}
	g.refuseLocked(t, now)
	return &Refusal{Way: t.way, Wait: now.Sub(t.arrived), Pause: min(now.Sub(t.arrived)+minPause, maxPause)}
}

// fitsLocked reports whether a request leaves as much room as it takes. That room is for smaller ones.
func (g *Gate) fitsLocked(t *Ticket) bool {
	return g.used+2*min(t.cost, g.window.share()) <= g.window.size
}

func (g *Gate) admitLocked(t *Ticket, now time.Time) {
	t.place, t.entered, t.busy = min(t.cost, g.window.share()), now, g.cfg.Progress().Busy
	g.used, g.working = g.used+t.place, g.working+t.cost
	g.counts[t.way].Admitted++
	if now.Sub(t.arrived) >= longWait {
		g.noteBacklogLocked(t, now)
	}
}

func (g *Gate) refuseLocked(t *Ticket, now time.Time) {
	g.counts[t.way].Refused++
	g.noteBacklogLocked(t, now)
	g.backlog.refusedAt = now
}

// serveLocked admits waiting requests in the order of their turns.
func (g *Gate) serveLocked(now time.Time) {
	for {
		t, some := g.waiting.byTurn.Min()
		if !some {
			g.rate = rate{}
		}
		if !some || !g.fitsLocked(t) {
			return
		}
		g.waiting.serve(t)
		g.admitLocked(t, now)
		close(t.admitted)
	}
}

// Done gives the place back. It must be called once, and does not block.
func (t *Ticket) Done() {
	g, progress := t.gate, t.gate.cfg.Progress()
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	g.marks.add(progress)
	if held := g.hold > 0; g.window.finished(t.cost, progress.Busy-t.busy, now.Sub(t.entered), held) || held {
		name, applied := g.cfg.Slowest()
		if g.hold, g.behind = 0, name; name != "" {
			g.hold = g.marks.hold(applied, progress)
		}
	}
	if g.hold == 0 {
		g.releaseLocked(t, now)
		return
	}
	time.AfterFunc(g.hold, func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.releaseLocked(t, time.Now())
	})
}

func (g *Gate) releaseLocked(t *Ticket, now time.Time) {
	g.used, g.working = g.used-t.place, g.working-t.cost
	if g.waiting.cost > 0 {
		g.rate.add(now, t.cost)
		g.serveLocked(now)
	}
}

// Batch returns the limit for the next command that carries many changes.
func (g *Gate) Batch() Batch {
	g.mu.Lock()
	defer g.mu.Unlock()
	return Batch{size: max(g.window.size, firstWindow)}
}

// Crowded reports whether requests wait, or half of the window is taken. A proposer then gains nothing by waiting for
// more changes.
func (g *Gate) Crowded() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.waiting.cost > 0 || 2*g.used >= g.window.size
}
