package admit

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vtop-log/vtop"
)

// group models a Raft group in virtual time: an entry is synced, and then applied by one goroutine.
type group struct {
	sync, perUnit time.Duration

	gate *Gate
	ctx  context.Context
	wg   sync.WaitGroup

	mu sync.Mutex
	// idleAt is when all entries so far will have been applied. applied counts units, and serves as the index.
	idleAt  time.Time
	applied uint64
	busy    time.Duration
	// slow is another node that applies this many times more slowly; 0 for none.
	slow        int
	slowApplied uint64

	served                map[string]int
	refused, mostRefusals int
	longest               time.Duration
}

func inGroup(t *testing.T, g *group, test func(t *testing.T)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		g.ctx, g.served = ctx, map[string]int{}
		g.gate = New(Config{
			Progress: func() (p Progress) { g.locked(func() { p = Progress{g.applied, g.busy} }); return p },
			Slowest: func() (name vtop.NodeName, applied uint64) {
				if g.slow > 0 {
					g.locked(func() { name, applied = "n3", g.slowApplied })
				}
				return name, applied
			}})
		defer time.Sleep(maxHold)
		defer g.wg.Wait()
		defer cancel()
		test(t)
	})
}

func (g *group) locked(do func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	do()
}

// propose returns how long an entry took.
func (g *group) propose(cost int) time.Duration {
	began, work := time.Now(), time.Duration(cost)*g.perUnit
	time.Sleep(g.sync)
	var at time.Time
	g.locked(func() {
		g.idleAt = time.Now().Add(max(time.Until(g.idleAt), 0) + work)
		at = g.idleAt
	})
	time.Sleep(time.Until(at))
	g.locked(func() { g.applied, g.busy = g.applied+uint64(cost), g.busy+work })
	return time.Since(began)
}

func (g *group) send(c *Client, r Request) (time.Duration, error) {
	began := time.Now()
	ticket, err := g.gate.Enter(WithClient(g.ctx, c), r)
	if err == nil {
		g.propose(ItemCost + r.Cost)
		ticket.Done()
	}
	return time.Since(began), err
}

// storm starts clients that send one request after the other, and pause only as long as they must.
func (g *group) storm(user string, clients int, r Request) {
	for i := range clients {
		r.Subject = fmt.Sprint(user, "-", i)
		r := r
		g.wg.Go(func() {
			for refusals := 0; g.ctx.Err() == nil; {
				took, err := g.send(&Client{User: user, Host: "10.0.0.7", ID: r.Subject, Refusals: refusals}, r)
				refusal, refused := errors.AsType[*Refusal](err)
				g.locked(func() {
					if g.longest = max(g.longest, took); refused {
						g.refused++
					} else {
						g.served[r.Subject]++
					}
				})
				if refusals++; refused {
					g.locked(func() { g.mostRefusals = max(g.mostRefusals, refusals) })
					time.Sleep(refusal.Pause)
				} else {
					refusals = 0
				}
			}
		})
	}
}

// use returns the share of a period in which the state machine was busy.
func (g *group) use(period time.Duration) float64 {
	before := g.gate.cfg.Progress().Busy
	time.Sleep(period)
	return float64(g.gate.cfg.Progress().Busy-before) / float64(period)
}

var largeCommit = Request{Way: Commits, Cost: 300}

func fastDisks() *group { return &group{sync: 2 * time.Millisecond, perUnit: 10 * time.Microsecond} }

func TestGate_KeepsTheRateAndTheLogShortAtAnyLoad(t *testing.T) {
	for _, clients := range []int{15, 150, 1500, 6000} {
		g := fastDisks()
		inGroup(t, g, func(t *testing.T) {
			g.storm("ann", clients, largeCommit)
			time.Sleep(2 * time.Second)
			if use := g.use(40 * time.Second); use < 0.9 {
				t.Errorf("%d clients: the state machine was busy for %.2f of the time, want 0.9", clients, use)
			}
			if took := g.propose(1); took > 3*applyTarget {
				t.Errorf("%d clients: a lease waited %s", clients, took)
			}
			g.locked(func() {
				if g.longest > maxWait+time.Second || (g.refused > 0) != (clients > 150) {
					t.Errorf("%d clients: the longest wait was %s, with %d refusals", clients, g.longest, g.refused)
				}
				fair := int(time.Duration(clients*largeCommit.Cost) * g.perUnit / (maxPause * 3 / 4)) // pauses until its turn
				if len(g.served) != clients || g.mostRefusals > 2*(fair+1) {
					t.Errorf("%d of %d clients were served, and one was refused %d times in a row", len(g.served), clients,
						g.mostRefusals)
				}
			})
		})
	}
}

func TestGate_OthersDoNotWaitBehindAStorm(t *testing.T) {
	for name, other := range map[string]struct {
		stormCost int
		user      string
		request   Request
	}{
		"a small request":              {300, "ann", Request{Way: Commits, Cost: 1}},
		"one next to huge requests":    {20_000, "ann", Request{Way: Commits, Cost: 1}},
		"another user":                 {300, "bob", largeCommit},
		"another way":                  {300, "ann", Request{Way: Admin, Cost: 300}},
		"a large one among small ones": {1, "ann", largeCommit},
	} {
		g := fastDisks()
		inGroup(t, g, func(t *testing.T) {
			g.storm("ann", 1500, Request{Way: Commits, Cost: other.stormCost})
			time.Sleep(5 * time.Second)
			// The model applies a huge request in one piece, and three of them fit.
			limit := 4*applyTarget + 3*time.Duration(other.stormCost)*g.perUnit
			for range 20 {
				if took, err := g.send(&Client{User: other.user}, other.request); err != nil || took > limit {
					t.Fatalf("%s: took %s, want at most %s: %v", name, took, limit, err)
				}
			}
		})
	}
}

func TestGate_RefusesAtOnceAndNamesTheCause(t *testing.T) {
	g := fastDisks()
	inGroup(t, g, func(t *testing.T) {
		if b := g.gate.Report().Backlog; b != nil {
			t.Fatalf("an idle gate has the backlog %+v", b)
		}
		storm, stop := context.WithCancel(g.ctx)
		g.ctx = storm
		g.storm("ann", 3000, largeCommit)
		g.storm("bob", 3, Request{Way: Joins, Cost: 20})
		time.Sleep(10 * time.Second)
		if took, err := g.send(&Client{User: "ann"}, largeCommit); took != 0 || !errors.Is(err, vtop.ErrOverloaded) {
			t.Errorf("one more request: %v after %s, want a refusal at once", err, took)
		}
		r := g.gate.Report()
		b := r.Backlog
		if b == nil || !b.Refusing || b.User != "ann" || b.Way != Commits || b.Percent < 95 || b.Subject.All < 100 ||
			b.Subject.Most || b.Host != (Top{"10.0.0.7", 1, true}) || b.CatchUp < time.Second || b.CatchUp > maxWait+time.Second {
			t.Errorf("backlog %+v", b)
		}
		if r.Counts[Commits].Refused == 0 || r.Counts[Joins].Refused != 0 || r.Counts[Joins].Admitted == 0 {
			t.Errorf("counts %+v", r.Counts)
		}
		stop()
		g.wg.Wait()
		time.Sleep(backlogMemory)
		if r := g.gate.Report(); r.Backlog != nil || r.CatchUp != 0 || g.gate.used != 0 || len(g.gate.waiting.byKey) != 0 {
			t.Errorf("after the storm: %+v, with %d used and %d lanes", r, g.gate.used, len(g.gate.waiting.byKey))
		}
	})
}

func TestGate_NeverRefusesWhatFinishesWork(t *testing.T) {
	g := fastDisks()
	inGroup(t, g, func(t *testing.T) {
		ack := Request{Way: Acknowledgements, Cost: 300, Finishes: true}
		g.storm("ann", 1000, ack)
		time.Sleep(10 * time.Second)
		ticket, err := g.gate.Enter(WithClient(g.ctx, &Client{User: "ann"}), ack)
		if err != nil || ticket.Pause == 0 {
			t.Fatalf("got %+v and %v, want a ticket with a pause", ticket, err)
		}
		ticket.Done()
		g.locked(func() {
			if g.refused > 0 {
				t.Errorf("%d refusals", g.refused)
			}
		})
	})
}

func TestGate_LimitsWaitsWhileRaftStands(t *testing.T) {
	g := fastDisks()
	inGroup(t, g, func(t *testing.T) {
		for g.gate.fitsLocked(&Ticket{cost: firstWindow}) {
			if _, err := g.gate.Enter(g.ctx, Request{Way: Admin, Cost: firstWindow}); err != nil {
				t.Fatal(err)
			}
		}
		huge := Request{Way: Commits, Cost: firstWindow}
		if took, err := g.send(&Client{}, huge); took != 2*firstWait || !errors.Is(err, vtop.ErrOverloaded) {
			t.Errorf("a new request: %v after %s", err, took)
		}
		old := &Client{Since: time.Now().Add(-time.Minute)}
		if took, err := g.send(old, huge); took != 2*minWait || !errors.Is(err, vtop.ErrOverloaded) {
			t.Errorf("a request that has waited in its connection: %v after %s", err, took)
		}
		huge.Finishes = true
		if took, err := g.send(&Client{}, huge); took > 2*maxWait+time.Second || err != nil {
			t.Errorf("a request that finishes work: %v after %s", err, took)
		}
	})
}

func TestGate_GrowsItsWindowOnSlowDisks(t *testing.T) {
	g := &group{sync: time.Second, perUnit: 2 * time.Microsecond}
	inGroup(t, g, func(t *testing.T) {
		g.storm("ann", 700, Request{Way: Commits, Cost: 10})
		time.Sleep(20 * time.Second)
		g.locked(func() { g.refused, g.longest = 0, 0 })
		time.Sleep(20 * time.Second)
		g.locked(func() {
			if g.refused > 0 || g.longest > 3*g.sync/2 {
				t.Errorf("%d refusals and a wait of %s, although the state machine is almost idle", g.refused, g.longest)
			}
		})
	})
}

func TestGate_WaitsForANodeThatFallsBehind(t *testing.T) {
	g := fastDisks()
	g.slow = 3
	inGroup(t, g, func(t *testing.T) {
		const step = 10 * time.Millisecond
		perStep := uint64(step/g.perUnit) / uint64(g.slow)
		g.wg.Go(func() {
			for ; g.ctx.Err() == nil; time.Sleep(step) {
				g.locked(func() { g.slowApplied = min(g.applied, g.slowApplied+perStep) })
			}
		})
		g.storm("ann", 1500, largeCommit)
		if use := g.use(time.Minute); use < 0.3 {
			t.Errorf("the state machine was busy for %.2f of the time, and the slow node allows a third", use)
		}
		g.locked(func() {
			if lag := time.Duration((g.applied-g.slowApplied)/perStep) * step; lag > 2*time.Second {
				t.Errorf("the slow node is %s behind", lag)
			}
		})
		if b := g.gate.Report().Backlog; b == nil || b.Behind != "n3" {
			t.Errorf("backlog %+v, want it to name n3", b)
		}
	})
}

// Requests whose clients have given up were never served, so they must not use up the share of their lane.
func TestGate_CanceledRequestsCostTheirLaneNothing(t *testing.T) {
	g := fastDisks()
	inGroup(t, g, func(t *testing.T) {
		g.storm("bob", 100, largeCommit)
		for i := range 100 {
			g.wg.Go(func() {
				for time.Sleep(time.Duration(i) * time.Millisecond); g.ctx.Err() == nil; time.Sleep(time.Millisecond) {
					ctx, cancel := context.WithCancel(WithClient(g.ctx, &Client{User: "ann"}))
					time.AfterFunc(100*time.Millisecond, cancel)
					if ticket, err := g.gate.Enter(ctx, largeCommit); err == nil {
						g.propose(ticket.cost)
						ticket.Done()
					}
				}
			})
		}
		time.Sleep(10 * time.Second)
		if took, err := g.send(&Client{User: "ann"}, largeCommit); err != nil || took > longWait {
			t.Errorf("a patient client: %v after %s", err, took)
		}
	})
}

// A client that commits without waiting for responses has its heartbeats behind all of its commits.
func TestGate_RefusesAPipelineThatFallsBehind(t *testing.T) {
	g := fastDisks()
	inGroup(t, g, func(t *testing.T) {
		small := Request{Way: Commits, Cost: 1}
		late := func() *Client { return &Client{Since: time.Now().Add(-2 * longWait), Followed: true} }
		if _, err := g.send(late(), small); err != nil {
			t.Errorf("without a backlog: %v", err)
		}
		g.storm("ann", 1500, largeCommit)
		time.Sleep(5 * time.Second)
		for name, row := range map[string]struct {
			client  func() *Client
			refused bool
		}{
			"late":           {late, true},
			"during a pause": {func() *Client { return &Client{Since: time.Now().Add(minPause), Followed: true} }, true},
			"in time":        {func() *Client { return &Client{Since: time.Now(), Followed: true} }, false},
			"late, but last": {func() *Client { return &Client{Since: late().Since} }, false},
		} {
			if took, err := g.send(row.client(), small); errors.Is(err, vtop.ErrOverloaded) != row.refused ||
				row.refused && took > 0 {
				t.Errorf("%s: %v after %s, want refused to be %t", name, err, took, row.refused)
			}
		}
	})
}
