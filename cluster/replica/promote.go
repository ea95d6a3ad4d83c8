package replica

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/protocol"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/wait"
)

const (
	// promoteChunk is the maximum number of ranges in one Fence call.
	promoteChunk = 512
	// promoteParallel is how many chunks run in parallel, so that a chunk that waits for a node does not delay others.
	promoteParallel = 4
	// fetchParallel is how many ranges fetch their missing records in parallel.
	fetchParallel = 4
	// fetchTime limits one range's fetch of missing records. The next attempt keeps the records fetched so far.
	fetchTime = 30 * time.Second
)

// promotionState is a step between the grant of a lease and the start of its epoch.
type promotionState uint8

const (
	promoteAsk   promotionState = iota // ask the voters for their promises
	promoteFetch                       // a majority has promised; another voter has the longest log
	promoteStart                       // propose StartEpochs
	promoteDone                        // accepted; the leadership begins when it is applied
	promoteOver                        // the lease moved, or was given up
)

// promotion is a lease of this process whose epoch has not started yet. It is in at most one chunk at a time.
type promotion struct {
	slot   *slot
	r      vtop.Range
	lease  vtop.Lease
	grant  uint64
	self   vtop.ReplicaID
	nodes  map[vtop.ReplicaID]vtop.NodeName // voters that can vote, including this one
	rule   protocol.Promotion
	ctx    context.Context // ends with the lease
	cancel context.CancelCauseFunc

	// Guarded by promoter.mu.
	state   promotionState
	busy    bool
	due     time.Time
	tries   int
	answers []protocol.Answer
	choice  protocol.Choice
	why     string
	// tooLong are the voters whose records don't fit on this node's disk. Any other majority has all committed records
	// too, so their promises are not counted.
	tooLong []vtop.ReplicaID
}

// promoter starts the epochs of granted leases. It groups ranges into chunks and calls each node once per chunk.
type promoter struct {
	engine *Engine
	wake   wait.Signal
	room   *semaphore.Weighted // counts the running chunks
	fetch  *semaphore.Weighted // counts the ranges that fetch records

	mu      sync.Mutex
	pending map[vtop.Range]*promotion
}

func newPromoter(e *Engine) *promoter {
	return &promoter{engine: e, wake: wait.NewSignal(), room: semaphore.NewWeighted(promoteParallel),
		fetch: semaphore.NewWeighted(fetchParallel), pending: make(map[vtop.Range]*promotion)}
}

// add registers a lease of this process whose epoch has not started. Adding the same lease again has no effect. The
// work begins when wake is signalled.
func (p *promoter) add(s *slot, rg *fsm.Range, mine fsm.Replica) {
	s.mu.Lock()
	dropped := s.dropped
	s.mu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	old := p.pending[rg.ID]
	if dropped == rg.Lease.Epoch || old != nil && old.lease == rg.Lease && old.state != promoteOver {
		return
	}
	if old != nil {
		old.cancel(&vtop.FencedError{Range: rg.ID, Claimed: old.lease.Epoch, Applied: rg.Lease, Reason: "lease moved"})
	}
	pr := &promotion{slot: s, r: rg.ID, lease: rg.Lease, grant: rg.GrantIndex, self: mine.ID,
		nodes: make(map[vtop.ReplicaID]vtop.NodeName)}
	pr.ctx, pr.cancel = context.WithCancelCause(p.engine.ctx)
	for _, rep := range rg.Replicas {
		if rep.CanVote() {
			pr.nodes[rep.ID] = rep.Node
		}
	}
	pr.rule = protocol.Promotion{Epoch: rg.Lease.Epoch, Self: mine.ID, Voters: membersOf(rg).Voters,
		Floor: s.knownHighWatermark(rg.Floor), LogStart: rg.LogStart, Table: rg.Epochs}
	p.pending[rg.ID] = pr
	s.mu.Lock()
	s.promotion = pr
	s.becomeLocked(RolePromoting, "")
	s.mu.Unlock()
}

// run starts a goroutine for each chunk of promotions that are due.
func (p *promoter) run() {
	ctx := p.engine.ctx
	for ctx.Err() == nil {
		chunk, next := p.due(time.Now())
		if len(chunk) == 0 {
			p.wake.WaitAtMost(ctx, next)
		} else if p.room.Acquire(ctx, 1) == nil {
			p.engine.goroutine(func() { p.chunk(chunk); p.wake.Send() })
		}
	}
}

// due returns up to promoteChunk promotions that should be attempted now, and how long to wait for the next one. It
// drops the promotions that the applied state has made obsolete.
func (p *promoter) due(now time.Time) (chunk []*promotion, next time.Duration) {
	st := p.engine.machine.State()
	next = time.Hour
	unopened := 0
	p.mu.Lock()
	defer p.mu.Unlock()
	for r, pr := range p.pending {
		rg, ok := st.Range(r)
		if !ok || rg.Lease != pr.lease || rg.Started || pr.state == promoteOver {
			pr.cancel(&vtop.FencedError{Range: r, Claimed: pr.lease.Epoch, Reason: "lease moved, or started"})
			if !pr.busy {
				delete(p.pending, r)
			}
			continue
		}
		if pr.busy {
			continue
		}
		if wait := pr.due.Sub(now); wait > 0 {
			next = min(next, wait)
			continue
		}
		pr.busy = true
		chunk = append(chunk, pr)
		if !rg.EverStarted() || pr.slot.opened() == nil {
			unopened++ // the voters may have to create or open its log within Config.FenceTimeout
		}
		if len(chunk) == promoteChunk || unopened == createChunk {
			return chunk, 0
		}
	}
	return chunk, next
}

// fenced is one node's answer to one Fence call.
type fenced struct {
	node    vtop.NodeName
	asked   []*promotion
	answers []promised // one per entry of asked, for the replica on that node
	err     error
}

// chunk asks the voters of all its promotions. Each range proceeds as soon as a majority of its own voters has
// promised. Unfinished promotions are scheduled for another attempt.
func (p *promoter) chunk(chunk []*promotion) {
	ctx, cancel := context.WithTimeout(p.engine.ctx, p.engine.cfg.FenceTimeout)
	defer cancel()
	results, n := p.ask(ctx, chunk)
	var later sync.WaitGroup
	leave := sync.OnceFunc(func() { p.room.Release(1) })
	defer leave()
	undecided := len(chunk)
	for range n {
		decided := p.take(<-results)
		p.advance(decided, &later)
		if undecided -= len(decided); undecided <= 0 {
			later.Wait()
			leave() // the next chunk does not wait for a silent voter that no majority needs
		}
	}
	later.Wait()
	now := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, pr := range chunk {
		pr.busy = false
		switch pr.state {
		case promoteOver:
			continue
		case promoteDone: // schedule a retry; promoter.due cancels it once StartEpochs is applied
			pr.state, pr.due = promoteAsk, now.Add(retry.Max)
			continue
		}
		pr.state, pr.due = promoteAsk, now.Add(wait.Pause(pr.tries, retry.Min, retry.Max))
		pr.tries++
		p.explainLocked(pr)
	}
}

// ask sends one Fence request to each node that has a voter of the chunk's ranges. It calls this node directly.
func (p *promoter) ask(ctx context.Context, chunk []*promotion) (<-chan fenced, int) {
	byNode := make(map[vtop.NodeName][]*promotion)
	for _, pr := range chunk {
		for _, node := range pr.nodes {
			byNode[node] = append(byNode[node], pr)
		}
	}
	results := make(chan fenced, len(byNode)) // buffered, so that no sender blocks
	for node, asked := range byNode {
		go func() {
			f := fenced{node: node, asked: asked}
			if node == p.engine.self {
				f.answers, f.err = p.askSelf(ctx, asked)
			} else {
				f.answers, f.err = p.askPeer(ctx, node, asked)
			}
			results <- f
		}()
	}
	return results, len(byNode)
}

func (p *promoter) askSelf(ctx context.Context, asked []*promotion) ([]promised, error) {
	asks := make([]protocol.Ask, len(asked))
	var grant uint64
	for i, pr := range asked {
		asks[i] = protocol.Ask{Lease: pr.lease, Grant: pr.grant, Replica: pr.self}
		grant = max(grant, pr.grant)
	}
	return p.engine.promise(ctx, grant, asks)
}

func (p *promoter) askPeer(ctx context.Context, node vtop.NodeName, asked []*promotion) ([]promised, error) {
	req := &peerpb.FenceRequest{}
	for _, pr := range asked {
		req.GrantIndex = max(req.GrantIndex, pr.grant)
		req.Items = append(req.Items, &peerpb.FenceItem{Range: transport.RangeTo(pr.r), ReplicaId: uint64(pr.voterOn(node)),
			Epoch: int32(pr.lease.Epoch)})
	}
	resp, err := transport.Fence.Call(ctx, p.engine.cfg.Network, node, req)
	if err != nil {
		return nil, err
	}
	if len(resp.Results) != len(asked) {
		return nil, fmt.Errorf("node %q answered %d of %s", node, len(resp.Results), phrase.Counted(len(asked), "range"))
	}
	answers := make([]promised, len(asked))
	for i, m := range resp.Results {
		if answers[i], err = promisedFrom(m); err != nil {
			answers[i] = promised{err: err, committed: protocol.NoOffset}
		}
	}
	return answers, nil
}

func (pr *promotion) voterOn(node vtop.NodeName) vtop.ReplicaID {
	for id, n := range pr.nodes {
		if n == node {
			return id
		}
	}
	return 0
}

// take records one node's answers and chooses the next step for each range. It returns the promotions that can proceed.
func (p *promoter) take(f fenced) (next []*promotion) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, pr := range f.asked {
		if f.err != nil {
			pr.why = fmt.Sprintf("node %q: %v", f.node, f.err)
			continue
		}
		if pr.state != promoteAsk {
			continue // decided without this voter
		}
		pr.rule.Floor = max(pr.rule.Floor, f.answers[i].committed)
		pr.chooseLocked(pr.voterOn(f.node), f.answers[i])
		switch pr.choice.Step {
		case protocol.StepStart:
			pr.state = promoteStart
			next = append(next, pr)
		case protocol.StepFetch:
			pr.state = promoteFetch
			next = append(next, pr)
		case protocol.StepGiveUp:
			pr.state = promoteOver
			next = append(next, pr)
		}
	}
	return next
}

// chooseLocked replaces the last answer of a voter, and chooses the next step again.
func (pr *promotion) chooseLocked(voter vtop.ReplicaID, a promised) {
	pr.answers = slices.DeleteFunc(pr.answers, func(old protocol.Answer) bool { return old.Replica == voter })
	pr.answers = append(pr.answers, answerOf(voter, pr.lease.Epoch, a))
	pr.answers = slices.DeleteFunc(pr.answers, func(a protocol.Answer) bool {
		return slices.Contains(pr.tooLong, a.Replica)
	})
	pr.choice = pr.rule.Choose(pr.answers)
}

// advance starts all epochs that are ready with one proposal. It handles the other promotions concurrently.
func (p *promoter) advance(next []*promotion, later *sync.WaitGroup) {
	var start []*promotion
	for _, pr := range next {
		switch pr.state {
		case promoteStart:
			start = append(start, pr)
		case promoteFetch:
			later.Go(func() { p.fetchMissing(pr) })
		case promoteOver:
			later.Go(func() { p.renew(pr) })
		}
	}
	if len(start) > 0 {
		later.Go(func() { p.start(start) })
	}
}
