package coord

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/admit"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/wait"
)

// Proposer sends the changes of this process's slots to the replicated state, in order, with one command at a
// time. While a command is in progress, it collects the changes for the next one. If the outcome of a command is
// unknown, it is proposed again with a new sequence number before any newer change, so that an old offset never
// replaces a newer one.
type Proposer struct {
	cfg Config
	ctx context.Context // ends when the Slots are closed

	mu    sync.Mutex
	queue []*Change
	bytes int
	// urgent: a client waits for one of the queued changes. recent and before are the consumers that committed in
	// the present second and in the previous one.
	urgent         bool
	second         int64
	recent, before map[string]struct{}
	closed         bool

	wake wait.Signal

	sequence         uint64 // used only by run
	entries, changes atomic.Uint64
	// finishing has a goroutine for each of the unapplied commands: see latedisk.go.
	finishing    sync.WaitGroup
	unapplied    atomic.Int32
	lastFinished chan struct{} // closed by the last of them; used only by run
}

// Change is an item that waits to be stored.
type Change struct {
	// Owner may be nil unless the change is ordered.
	Owner Owner
	Item  fsm.GroupItem
	// Ordered says that later ordered changes of the owner depend on this one.
	Ordered bool
	// Urgent says that the item is proposed without waiting for others.
	Urgent bool
	// Done receives nil once the item is applied, a *fsm.Refusal, ErrNotCoordinator or ErrNotAvailable. It is called
	// exactly once, for one change at a time and in the order of the owner's changes. It must not block.
	Done func(error)
	// Committed is optional, and only for a change on which no other depends. If this node's disk is late, it receives
	// the result before Done does.
	Committed func(error)
	// Result is set before Done receives nil.
	Result     fsm.Item
	size, cost int
	abandoned  atomic.Bool
}

// Owner is a pointer to the object in a coordinator's memory that a change belongs to, such as a consumer group.
type Owner interface {
	// Dropped reports whether the object was dropped from memory.
	Dropped() bool
}

// Limits of the proposer (I13).
const (
	// maxGather is the longest time that a change waits for others. Each consumer that commits adds gatherEach to it.
	maxGather  = 50 * time.Millisecond
	gatherEach = time.Millisecond
	// maxRecent is the maximum number of committing consumers that are counted. More would not increase the waiting time.
	maxRecent = int(maxGather / gatherEach)
	// maxQueued and maxQueuedBytes limit the changes that wait to be proposed.
	maxQueued      = 50_000
	maxQueuedBytes = 64 << 20
	// proposeTime limits an attempt to propose. proposePause is the time between two attempts.
	proposeTime  = 5 * time.Second
	proposePause = 50 * time.Millisecond
	// movedChecks gives an attempt half a second to end by itself after its slots have moved.
	movedChecks = 5
)

func newProposer(ctx context.Context, cfg Config) *Proposer {
	return &Proposer{cfg: cfg, ctx: ctx, wake: wait.NewSignal(), recent: map[string]struct{}{},
		before: map[string]struct{}{}}
}

// Stats returns the number of changes in the queue, and the numbers of proposed commands and applied changes since the
// start.
func (p *Proposer) Stats() (waiting int, entries, changes uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.queue), p.entries.Load(), p.changes.Load()
}

// Add queues a change. It returns a *fsm.Refusal for an invalid item, ErrNotAvailable if the queue is full, and
// ErrNotCoordinator after Close. Done is not called then.
func (p *Proposer) Add(ch *Change) error {
	if err := ch.Item.Check(); err != nil { // an invalid item would make the state machine refuse the complete command
		return err
	}
	ch.size = ch.Item.Size()
	if ch.size > fsm.MaxGroupBatch {
		return &fsm.Refusal{Code: fsm.CodeLimit,
			Message: fmt.Sprintf("%s: a change of %d bytes, at most %d", ch.Item.Subject(), ch.size, fsm.MaxGroupBatch)}
	}
	ch.cost = costOf(p.cfg.Machine.State(), ch)
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.closed:
		return context.Cause(p.ctx)
	case len(p.queue) >= maxQueued || p.bytes+ch.size > maxQueuedBytes:
		return fmt.Errorf("%w: %w: %d changes of %d bytes wait to be committed", ErrNotAvailable, vtop.ErrOverloaded,
			len(p.queue), p.bytes)
	}
	p.queue = append(p.queue, ch)
	p.bytes += ch.size
	p.urgent = p.urgent || ch.Urgent
	p.wake.Send()
	return nil
}

// costOf returns the work of a change in the units of package admit.
func costOf(st *fsm.State, ch *Change) int {
	i := &ch.Item
	entries := len(i.PutOffsets) + len(i.DropOffsets) + len(i.PutMembers) + len(i.RemoveMembers) + len(i.Starts)
	if i.Delete {
		if g, ok := st.Group(i.Group); ok {
			entries += int(g.Offsets)
		}
	}
	return admit.ItemCost + max(entries, admit.CostOfBytes(ch.size))
}

// Committing records a consumer that commits. This determines how long changes wait for others.
func (p *Proposer) Committing(group, member string, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s := now.Unix(); s != p.second {
		if p.before = p.recent; s != p.second+1 {
			p.before = map[string]struct{}{}
		}
		p.second, p.recent = s, map[string]struct{}{}
	}
	if len(p.recent) < maxRecent {
		p.recent[group+"\x00"+member] = struct{}{}
	}
}

// gatherTime returns how long a change waits for others. It is 0 for a single consumer, which may commit after
// each record. It increases with the number of consumers, so that a thousand consumers cause only a few entries
// per second.
func (p *Proposer) gatherTime() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.urgent || p.cfg.Gate.Crowded() {
		return 0
	}
	return min(time.Duration(max(len(p.recent), len(p.before))-1)*gatherEach, maxGather)
}

func (p *Proposer) run() {
	defer p.end()
	for {
		select {
		case <-p.wake:
		case <-p.ctx.Done():
			return
		}
		if !p.gather() {
			return
		}
		if p.commit(p.take()); !p.empty() {
			p.wake.Send()
		}
	}
}

func (p *Proposer) empty() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.queue) == 0
}

// gather waits for more changes. It returns false after Close.
func (p *Proposer) gather() bool {
	d := p.gatherTime()
	if d <= 0 {
		return true
	}
	t := time.NewTimer(d)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			return true
		case <-p.wake:
			if p.gatherTime() <= 0 {
				return true
			}
		case <-p.ctx.Done():
			return false
		}
	}
}

// end refuses all queued and future changes.
func (p *Proposer) end() {
	defer p.finishing.Wait()
	p.mu.Lock()
	left := p.queue
	p.queue, p.bytes, p.closed = nil, 0, true
	p.mu.Unlock()
	for _, ch := range left {
		p.fail(ch, context.Cause(p.ctx))
	}
}

// take removes a batch from the front of the queue. It takes at most one ordered change per owner,
// and nothing that was queued after the second one: if the first is refused, changes that depend on it must not
// have been proposed yet. The batch has at most the gate's window of work, and one owner gets only a share of that.
func (p *Proposer) take() []*Change {
	p.mu.Lock()
	defer p.mu.Unlock()
	var batch []*Change
	size, room := 0, p.cfg.Gate.Batch()
	ordered, blocked, taken := map[Owner]bool{}, map[Owner]bool{}, map[Owner]int{}
	rest := p.queue[:0:0]
	for i, ch := range p.queue {
		if room.Full() || size+ch.size > fsm.MaxGroupBatch {
			rest = append(rest, p.queue[i:]...)
			break
		}
		if blocked[ch.Owner] || ch.Ordered && ordered[ch.Owner] || ch.Owner != nil && taken[ch.Owner] >= room.Share() ||
			!room.Add(ch.cost) {
			blocked[ch.Owner] = true
			rest = append(rest, ch)
			continue
		}
		ordered[ch.Owner] = ordered[ch.Owner] || ch.Ordered
		batch = append(batch, ch)
		size += ch.size
		taken[ch.Owner] += ch.cost
	}
	p.queue = rest
	p.bytes -= size
	p.urgent = slices.ContainsFunc(rest, func(ch *Change) bool { return ch.Urgent })
	return batch
}

// commit proposes a batch until each change was applied or refused, and reports the results.
func (p *Proposer) commit(batch []*Change) {
	for first := true; ; first = false {
		if batch = p.prune(batch, first); len(batch) == 0 {
			return
		}
		if !first && wait.Sleep(p.ctx, proposePause) != nil {
			for _, ch := range batch {
				p.fail(ch, context.Cause(p.ctx))
			}
			return
		}
		batch = p.propose(batch)
	}
}

// prune removes changes that can't be applied any more because the slot has another epoch, and ordered changes of
// owners that were dropped from memory. The latter stay in the batch if they were proposed before, because it must
// be known whether they took effect. It also removes the changes that nobody waits for, unless others depend on them.
func (p *Proposer) prune(batch []*Change, first bool) []*Change {
	out := batch[:0:0]
	for _, ch := range batch {
		switch {
		case !p.holdsSlotOf(ch):
			l := p.cfg.Machine.State().Coordinator(ch.Item.Slot())
			p.fail(ch, fmt.Errorf("%w: slot %d is held by %q under epoch %d", ErrNotCoordinator, l.Slot, l.Holder, l.Epoch))
		case first && ch.Ordered && ch.Owner.Dropped():
			p.fail(ch, fmt.Errorf("%w: the group was dropped", ErrNotAvailable))
		case !ch.Ordered && ch.abandoned.Load():
			p.fail(ch, fmt.Errorf("%w: %w", ErrNotAvailable, vtop.ErrTimeout))
		default:
			out = append(out, ch)
		}
	}
	return out
}

// holdsSlotOf reports whether this process holds the slot of a change, in the epoch of that change.
func (p *Proposer) holdsSlotOf(ch *Change) bool {
	l := p.cfg.Machine.State().Coordinator(ch.Item.Slot())
	return l.HeldBy(p.cfg.Self, p.cfg.Incarnation) && l.Epoch == ch.Item.Epoch
}

// propose makes one attempt, and returns the changes to try again.
func (p *Proposer) propose(batch []*Change) (again []*Change) {
	p.sequence++
	cmd := &fsm.UpdateGroups{Node: p.cfg.Self, Incarnation: p.cfg.Incarnation, Sequence: p.sequence,
		At: p.cfg.Now().UnixMilli()}
	for _, ch := range batch {
		cmd.Items = append(cmd.Items, ch.Item)
	}
	ctx, cancel := context.WithTimeout(p.ctx, proposeTime+p.cfg.SlowRound())
	defer cancel()
	// A Raft leader that this node cannot reach moves its slots. Their clients must not wait for the timeout.
	attempt, stop := parallel.Until(ctx, movedChecks, func() bool { return !slices.ContainsFunc(batch, p.holdsSlotOf) })
	out, err := p.cfg.Commit(attempt, cmd)
	stop()
	p.entries.Add(1)
	var refusal *fsm.Refusal
	switch {
	case errors.As(err, &refusal):
	case err != nil:
		p.cfg.Log.Debug("failed to commit group changes, retrying", "changes", len(batch), "error", err)
		if ctx.Err() != nil {
			p.awaitCatchUp()
		}
		return batch
	default:
		refusal = out.Refusal
	}
	if refusal == nil && len(out.Items) != len(batch) {
		refusal = &fsm.Refusal{Code: fsm.CodeInvalid,
			Message: fmt.Sprintf("got %s for %s", phrase.Counted(len(out.Items), "result"),
				phrase.Counted(len(batch), "item"))}
	}
	return p.report(batch, out, refusal)
}

// report passes the outcome of a command to its changes, and returns those to try again. refusal applies to all.
func (p *Proposer) report(batch []*Change, out fsm.Outcome, refusal *fsm.Refusal) (again []*Change) {
	results := make([]*fsm.Refusal, len(batch))
	for i := range results {
		if results[i] = refusal; refusal == nil {
			results[i] = out.Items[i].Refusal
		}
	}
	finished, closed := p.awaitApplied(batch, out, results)
	if finished {
		return nil
	}
	for i, ch := range batch {
		switch r := results[i]; {
		case closed != nil:
			ch.Done(closed)
		case r == nil:
			p.changes.Add(1)
			ch.Result = out.Items[i]
			ch.Done(nil)
		case r.Code == fsm.CodeOvertaken: // a later command was applied first: propose it again
			again = append(again, ch)
		default:
			ch.Done(r)
		}
	}
	return again
}

// awaitCatchUp returns when the Raft group has applied what it has. A command that has timed out may only be waiting
// for that, and a copy of it would make the wait longer.
func (p *Proposer) awaitCatchUp() {
	for {
		ctx, cancel := context.WithTimeout(p.ctx, proposeTime+p.cfg.SlowRound())
		err := p.cfg.Fresh(ctx)
		if cancel(); err == nil || wait.Sleep(p.ctx, proposePause) != nil {
			return
		}
	}
}

// LeaseLost reports whether the state machine refused a change because this process does not hold the slot any more.
func LeaseLost(r *fsm.Refusal) bool {
	switch r.Code {
	case fsm.CodeStaleEpoch, fsm.CodeStaleIncarnation, fsm.CodeUnknownNode, fsm.CodeNodeGone:
		return true
	}
	return false
}
