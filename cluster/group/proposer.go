package group

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/wait"
)

// proposer sends the changes of this process's groups to the replicated state, in order, with one command at a
// time. While a command is in progress, it collects the changes for the next one. If the outcome of a command is
// unknown, it is proposed again with a new sequence number before any newer change, so that an old offset never
// replaces a newer one.
type proposer struct {
	c *Coordinator

	mu    sync.Mutex
	queue []*change
	bytes int
	// urgent: members wait for one of the queued changes. recent and before are the consumers that committed in
	// the present second and in the previous one.
	urgent         bool
	second         int64
	recent, before map[string]struct{}
	closed         bool

	wake wait.Signal

	sequence uint64 // used only by run
}

// change is a queued item.
type change struct {
	group *group
	item  fsm.GroupItem
	// membership: the item changes the header or the members. Later changes of this kind depend on it.
	membership bool
	// urgent: a rebalance waits for the item, so it is proposed without waiting for others.
	urgent bool
	// done is called exactly once, from one goroutine and in the order of the group's changes. It must not block.
	done func(error)
	size int
}

// maxRecent is the maximum number of committing consumers that are counted. More consumers would not increase the
// waiting time.
const maxRecent = int(maxGather / gatherEach)

func newProposer(c *Coordinator) *proposer {
	return &proposer{c: c, wake: wait.NewSignal(), recent: map[string]struct{}{}, before: map[string]struct{}{}}
}

// add queues a change. It returns ErrNotAvailable if the queue is full, or the reason why the coordinator was
// closed.
func (p *proposer) add(ch *change) error {
	if err := ch.item.Check(); err != nil { // an invalid item would make the state machine refuse the complete command
		return err
	}
	ch.size = ch.item.Size()
	if ch.size > fsm.MaxGroupBatch {
		return &fsm.Refusal{Code: fsm.CodeLimit,
			Message: fmt.Sprintf("group %q: a change of %d bytes, at most %d", ch.item.Group, ch.size, fsm.MaxGroupBatch)}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.closed:
		return context.Cause(p.c.ctx)
	case len(p.queue) >= maxQueued || p.bytes+ch.size > maxQueuedBytes:
		return fmt.Errorf("%w: %w: %d changes of %d bytes wait to be committed", ErrNotAvailable, vtop.ErrOverloaded,
			len(p.queue), p.bytes)
	}
	p.queue = append(p.queue, ch)
	p.bytes += ch.size
	p.urgent = p.urgent || ch.urgent
	p.wake.Send()
	return nil
}

// committing records a consumer that commits. This determines how long changes wait for others.
func (p *proposer) committing(group, member string, now time.Time) {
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
func (p *proposer) gatherTime() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.urgent {
		return 0
	}
	return min(time.Duration(max(len(p.recent), len(p.before))-1)*gatherEach, maxGather)
}

func (p *proposer) run() {
	defer p.end()
	for {
		select {
		case <-p.wake:
		case <-p.c.ctx.Done():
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

func (p *proposer) empty() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.queue) == 0
}

// gather waits for more changes. It returns false if the coordinator is closed.
func (p *proposer) gather() bool {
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
		case <-p.c.ctx.Done():
			return false
		}
	}
}

// end refuses all queued and future changes.
func (p *proposer) end() {
	p.mu.Lock()
	left := p.queue
	p.queue, p.bytes, p.closed = nil, 0, true
	p.mu.Unlock()
	for _, ch := range left {
		ch.done(context.Cause(p.c.ctx))
	}
}

// take removes a batch from the front of the queue. It takes at most one change of header or members per group,
// and nothing that was queued after the second one: if the first is refused, changes that depend on it must not
// have been proposed yet.
func (p *proposer) take() []*change {
	p.mu.Lock()
	defer p.mu.Unlock()
	var batch []*change
	size := 0
	membership, blocked := map[*group]bool{}, map[*group]bool{}
	rest := p.queue[:0:0]
	for i, ch := range p.queue {
		if len(batch) >= maxBatch || size+ch.size > fsm.MaxGroupBatch {
			rest = append(rest, p.queue[i:]...)
			break
		}
		if blocked[ch.group] || ch.membership && membership[ch.group] {
			blocked[ch.group] = true
			rest = append(rest, ch)
			continue
		}
		membership[ch.group] = membership[ch.group] || ch.membership
		batch = append(batch, ch)
		size += ch.size
	}
	p.queue = rest
	p.bytes -= size
	p.urgent = slices.ContainsFunc(rest, func(ch *change) bool { return ch.urgent })
	return batch
}

// commit proposes a batch until each change was applied or refused, and reports the results.
func (p *proposer) commit(batch []*change) {
	for first := true; ; first = false {
		if batch = p.prune(batch, first); len(batch) == 0 {
			return
		}
		if !first && wait.Sleep(p.c.ctx, proposePause) != nil {
			for _, ch := range batch {
				ch.done(context.Cause(p.c.ctx))
			}
			return
		}
		batch = p.propose(batch)
	}
}

// prune removes changes that can't be applied any more because the slot has another epoch, and changes of groups
// that were dropped from memory. The latter stay in the batch if they were proposed before, because it must be
// known whether they took effect.
func (p *proposer) prune(batch []*change, first bool) []*change {
	st := p.c.cfg.Machine.State()
	out := batch[:0:0]
	for _, ch := range batch {
		l := st.CoordinatorOf(ch.item.Group)
		switch {
		case !l.HeldBy(p.c.cfg.Self, p.c.cfg.Incarnation) || l.Epoch != ch.item.Epoch:
			ch.done(fmt.Errorf("%w: slot %d is held by %q under epoch %d", ErrNotCoordinator, l.Slot, l.Holder, l.Epoch))
		case first && ch.membership && ch.group.dropped():
			ch.done(fmt.Errorf("%w: the group was dropped", ErrNotAvailable))
		default:
			out = append(out, ch)
		}
	}
	return out
}

func (g *group) dropped() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.gone != nil
}

// propose makes one attempt, and returns the changes to try again.
func (p *proposer) propose(batch []*change) (again []*change) {
	p.sequence++
	cmd := &fsm.UpdateGroups{Node: p.c.cfg.Self, Incarnation: p.c.cfg.Incarnation, Sequence: p.sequence,
		At: p.c.cfg.Now().UnixMilli()}
	for _, ch := range batch {
		cmd.Items = append(cmd.Items, ch.item)
	}
	ctx, cancel := context.WithTimeout(p.c.ctx, proposeTime)
	defer cancel()
	out, err := p.c.cfg.Propose(ctx, cmd)
	p.c.counts.entries.Add(1)
	var refusal *fsm.Refusal
	switch {
	case errors.As(err, &refusal):
	case err != nil:
		p.c.log.Debug("failed to commit group changes, retrying", "changes", len(batch), "error", err)
		return batch
	default:
		refusal = out.Refusal
	}
	if refusal == nil && len(out.Items) != len(batch) {
		refusal = &fsm.Refusal{Code: fsm.CodeInvalid,
			Message: fmt.Sprintf("got %d results for %d items", len(out.Items), len(batch))}
	}
	for i, ch := range batch {
		r := refusal
		if r == nil {
			r = out.Items[i].Refusal
		}
		switch {
		case r == nil:
			p.c.counts.changes.Add(1)
			ch.done(nil)
		case r.Code == fsm.CodeOvertaken: // a later command was applied first: propose it again
			again = append(again, ch)
		case r.Code == fsm.CodeLimit && p.clusterFull(ch.item.Group):
			ch.done(fmt.Errorf("%w: %s", ErrNoRoom, r.Message))
		default:
			ch.done(translate(r))
		}
	}
	return again
}

// clusterFull reports whether a limit of all groups together explains that a change of a group was refused.
func (p *proposer) clusterFull(id string) bool {
	state := p.c.cfg.Machine.State()
	_, exists := state.Group(id)
	return !exists || state.GroupBytes() > fsm.MaxGroupState-fsm.MaxGroupState/16 // no change adds more than a 16th
}

// translate converts a refusal of the state machine to an error of this package.
func translate(err error) error {
	var r *fsm.Refusal
	if !errors.As(err, &r) {
		return err
	}
	switch r.Code {
	case fsm.CodeStaleEpoch, fsm.CodeStaleIncarnation, fsm.CodeUnknownNode, fsm.CodeNodeGone:
		return fmt.Errorf("%w: %w", ErrNotCoordinator, err)
	case fsm.CodeLimit:
		return fmt.Errorf("%w: %w", ErrGroupFull, err)
	}
	return fmt.Errorf("%w: %w", ErrNotAvailable, err)
}
