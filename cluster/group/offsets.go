package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/coord"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/imports"
)

// Commit is a request to commit offsets of a group.
type Commit struct {
	Group string
	// Claim identifies the member. A consumer that assigns ranges itself has generation -1 and no ids.
	Claim
	Offsets []fsm.GroupOffset
}

// Commit stores offsets. It returns after they were committed to the replicated state, so no coordinator will
// return older ones afterwards. The first result has one error per offset, in the same order. The second result
// applies to all offsets.
func (c *Coordinator) Commit(ctx context.Context, r Commit) ([]error, error) {
	return c.commit(ctx, r, nil)
}

// CommitIn is Commit within a transaction: the offsets are pending until it ends. A commit that names no member is
// accepted even if the group has members, because older clients cannot name one. If the state machine refuses the
// producer, the error wraps its *fsm.Refusal.
func (c *Coordinator) CommitIn(ctx context.Context, w fsm.Writer, r Commit) ([]error, error) {
	return c.commit(ctx, r, &w)
}

// commit stores offsets within the transaction of w, or without one if w is nil.
func (c *Coordinator) commit(ctx context.Context, r Commit, w *fsm.Writer) ([]error, error) {
	g, v, err := c.enter(ctx, r.Group, r.Generation < 0)
	if isNotFound(err) {
		return nil, fmt.Errorf("%w: %w", ErrIllegalGeneration, err)
	}
	if err != nil {
		return nil, err
	}
	errs, items, err := g.commitItemsLocked(v, &r, w)
	if err != nil || len(items) == 0 {
		g.mu.Unlock()
		return errs, err
	}
	if w == nil {
		c.slots.Proposer.Committing(r.Group, r.MemberID, v.now)
	}
	done := make(chan error, len(items))
	var queued []*coord.Change
	for _, item := range items {
		ch := &coord.Change{Item: *item, Ordered: item.Header != nil, Urgent: item.Writer != nil}
		if err = g.queueOffsetsLocked(ch, done); err != nil {
			break
		}
		queued = append(queued, ch)
	}
	g.scheduleLocked()
	g.mu.Unlock()
	for range queued {
		if err = errors.Join(err, c.slots.AwaitResult(ctx, done, queued...)); errors.Is(err, vtop.ErrTimeout) {
			break
		}
	}
	if err != nil {
		return nil, translate(err)
	}
	c.counts.commits.Add(1)
	return errs, nil
}

// queueOffsetsLocked passes an item with offsets to the proposer. Unless that fails, done receives its result.
func (g *group) queueOffsetsLocked(ch *coord.Change, done chan<- error) error {
	item := &ch.Item
	g.committing.add(item.PutOffsets, 1)
	var once sync.Once
	answer := func(err error) { once.Do(func() { done <- err }) }
	if !ch.Ordered && item.Writer == nil {
		ch.Committed = answer
	}
	err := g.propose(ch, func(err error) {
		if ch.Ordered {
			g.itemDone(err)
		}
		g.committing.add(item.PutOffsets, -1)
		answer(err)
	})
	if err != nil {
		g.committing.add(item.PutOffsets, -1)
	}
	switch {
	case ch.Ordered && err == nil:
		g.queued++ // itemDone counts it off
	case ch.Ordered:
		g.dropLocked(translate(err))
	}
	return err
}

// commitItemsLocked checks a commit and converts it to items.
func (g *group) commitItemsLocked(v view, r *Commit, w *fsm.Writer) (errs []error, items []*fsm.GroupItem, err error) {
	unchecked := w != nil && r.Generation < 0 && r.MemberID == "" && r.InstanceID == nil
	switch {
	case g.consumer != nil, unchecked:
	case w != nil: // a producer cannot wait for the assignments, and is no sign of life of the member
		_, err = g.classic.current(r.Claim)
	default:
		err = g.classic.checkCommit(v.now, r.Claim)
	}
	if err != nil {
		return nil, nil, err
	}
	errs = make([]error, len(r.Offsets))
	at := make(map[vtop.Range]int, len(r.Offsets))
	for i := range r.Offsets {
		errs[i] = cmp.Or(g.checkOffset(r, &r.Offsets[i], unchecked),
			imports.CheckMoved(v.state, g.id, r.Offsets[i].Range.Topic))
		if errs[i] == nil {
			at[r.Offsets[i].Range] = i // if a range is listed twice, the last offset counts
		}
	}
	var item *fsm.GroupItem
	for i, o := range r.Offsets {
		if last, ok := at[o.Range]; !ok || last != i {
			continue
		}
		if item == nil || len(item.PutOffsets) == maxItemOffsets {
			item = &fsm.GroupItem{Group: g.id, Epoch: g.epoch, Writer: w,
				PutOffsets: make([]fsm.GroupOffset, 0, min(len(r.Offsets)-i, maxItemOffsets))}
			items = append(items, item)
		}
		o.LeaderEpoch = max(o.LeaderEpoch, vtop.NoEpoch)
		item.PutOffsets = append(item.PutOffsets, o)
	}
	if len(items) > 0 && g.classic != nil && !g.classic.stored {
		// The first commit of a consumer that assigns ranges itself creates the group.
		g.classic.stored = true
		items[0].Header = g.classic.header()
	}
	return errs, items, nil
}

func (g *group) checkOffset(r *Commit, o *fsm.GroupOffset, anyMember bool) error {
	switch {
	case len(o.Metadata) > fsm.MaxOffsetMetadata:
		return fmt.Errorf("%w: %d bytes, at most %d", ErrMetadataTooLarge, len(o.Metadata), fsm.MaxOffsetMetadata)
	case anyMember || g.consumer == nil || r.Generation < 0 && len(g.consumer.members) == 0:
		return nil
	}
	return g.consumer.checkCommitOf(r.MemberID, r.InstanceID, r.Generation, o.Range)
}

func (g *group) memberCount() int {
	if g.consumer != nil {
		return len(g.consumer.members)
	}
	return len(g.classic.members)
}

// deleteLocked resets the group in memory, and returns the item that deletes it in the replicated state.
func (g *group) deleteLocked() *fsm.GroupItem {
	g.classic, g.consumer = newClassicGroup(g.id, &g.c.cfg.Limits, newMemberID), nil
	return &fsm.GroupItem{Delete: true}
}

// DeleteOffsets deletes offsets of a group for ranges of topics that its members don't subscribe to. The result
// has one error per range.
func (c *Coordinator) DeleteOffsets(ctx context.Context, id string, ranges []vtop.Range) ([]error, error) {
	errs := make([]error, len(ranges))
	done, err := c.admitAdmin(ctx, id, len(ranges))
	if err != nil {
		return errs, err
	}
	defer done()
	err = c.update(ctx, id, false, func(g *group, v view) (*fsm.GroupItem, error) {
		if g.classic != nil && g.memberCount() > 0 && g.classic.protocolType != consumerProtocol {
			return nil, fmt.Errorf("%w: %q has the protocol type %q", ErrNotEmpty, id, g.classic.protocolType)
		}
		if _, ok := v.state.Group(id); !ok {
			return nil, fmt.Errorf("%w: %q", ErrGroupNotFound, id)
		}
		item := &fsm.GroupItem{}
		subscribes, _ := g.subscriptions()
		seen := map[vtop.Range]bool{}
		for i, r := range ranges {
			switch t, ok := v.state.ReadableTopic(r.Topic); {
			case ok && subscribes(t.Name):
				errs[i] = fmt.Errorf("%w: group %q, topic %q", ErrSubscribed, id, t.Name)
			case !seen[r]:
				seen[r] = true
				item.DropOffsets = append(item.DropOffsets, r)
			}
		}
		if len(item.DropOffsets) == 0 {
			return nil, nil
		}
		return item, nil
	})
	return errs, err
}

// subscriptions returns a function that reports whether a member subscribes to a topic. certain is false if the members
// may want further topics: they are rebalancing, or their metadata has another format than that of consumers.
func (g *group) subscriptions() (has func(topic string) bool, certain bool) {
	if g.consumer != nil {
		return g.consumer.subscribes, true
	}
	return g.classic.subscriptions()
}
