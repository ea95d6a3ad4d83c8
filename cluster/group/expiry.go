package group

import (
	"maps"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/service/imports"
)

// sweepBatch is the number of changed groups after which expire pauses, so that clients find room in the proposer's
// queue (I13).
const sweepBatch = 2000

// sweep deletes expired offsets in all slots, and drops unused groups from memory.
func (c *Coordinator) sweep() {
	for slot, epoch := range c.loaded {
		c.unswept[slot] = epoch != vtop.NoEpoch
	}
	c.expire()
	c.evictUnused()
}

// expire deletes expired offsets, and groups without members, offsets and progress (KIP-211). The age of an offset
// counts from when the last member left. It counts from the commit for consumers that assign ranges themselves, and for
// topics to which no member of a running group subscribes.
//
// It searches the unswept slots. A slot stays unswept while it can't be served, or this node's clock can't be trusted.
func (c *Coordinator) expire() {
	clock, doubt := c.cfg.Expiry()
	if doubt != nil {
		return
	}
	st, changed := c.cfg.Machine.State(), 0
	for slot := range fsm.Slot(fsm.GroupSlots) {
		if _, err := c.slots.Serves(slot); err != nil || !c.unswept[slot] || changed >= sweepBatch {
			continue
		}
		c.unswept[slot] = false
		for stored := range st.GroupsOf(slot) {
			if c.needsSweep(st, stored, clock.Now) && c.sweepGroup(stored.ID, clock.Now) {
				changed++
			}
			if c.ctx.Err() != nil {
				return
			}
		}
	}
}

// needsSweep reports whether a group has anything to delete, without loading it. A group without offsets is kept for
// one Sweep, so that a failover does not delete a group whose members have only just left.
func (c *Coordinator) needsSweep(st *fsm.State, g *fsm.Group, now time.Time) bool {
	if g.Members > 0 && !feature.Enabled(feature.UnsubscribedOffsets, st.Cluster().Level) {
		return false
	}
	for o := range st.Offsets(g.ID) {
		if c.expired(g, o, now) {
			return true
		}
	}
	return g.Members+g.Offsets == 0 && !st.Shares().Has(g.ID) &&
		now.Sub(time.UnixMilli(g.EmptySince)).Abs() >= c.cfg.Sweep
}

// sweepGroup checks one group, and reports whether it has queued a change. It does not wait for the proposer. If an
// item is refused, the next sweep tries again.
func (c *Coordinator) sweepGroup(id string, now time.Time) bool {
	epoch, err := c.slots.Serves(fsm.GroupSlot(id))
	if err != nil {
		return false
	}
	g, _, err := c.lookup(id, epoch, false)
	if err != nil || g == nil {
		return false
	}
	defer g.mu.Unlock()
	st, idle, expendable := g.expendableLocked()
	stored, ok := st.Group(id)
	if !ok || expendable == nil {
		return false
	}
	var old []vtop.Range
	for o := range st.Offsets(id) {
		if c.expired(stored, o, now) && expendable(o.Range.Topic) {
			old = append(old, o.Range)
		}
	}
	if len(old) > 0 {
		c.counts.expired.Add(uint64(len(old)))
		c.log.Info("committed offsets expired", "group", id, "offsets", len(old), "total", stored.Offsets)
	}
	switch {
	case idle && len(old) == stored.Offsets && !imports.MayGetOffsets(st, id) && !st.Shares().Has(id):
		g.queueLocked(g.deleteUnusedLocked(st))
	case len(old) > 0:
		g.queueLocked(&fsm.GroupItem{DropOffsets: old[:min(len(old), 10*maxItemOffsets)]})
	default:
		return false
	}
	return true
}

// expendableLocked returns the applied state, and a function that reports whether old offsets of a topic may expire in
// it. The function is nil if none may.
func (g *group) expendableLocked() (st *fsm.State, idle bool, expendable func(vtop.TopicID) bool) {
	// Look at the queue first, so that the state has every commit that is no longer queued.
	idle, queued := g.idleLocked(), g.committing.byTopic()
	st = g.c.cfg.Machine.State()
	if idle && !st.HasPendingOffsets(g.id) {
		return st, true, func(vtop.TopicID) bool { return true }
	}
	subscribes, certain := g.subscriptions()
	if g.memberCount() == 0 || !certain || !feature.Enabled(feature.UnsubscribedOffsets, st.Cluster().Level) {
		return st, false, nil
	}
	pending := map[vtop.TopicID]bool{}
	for o := range st.PendingOffsets(g.id) {
		pending[o.Range.Topic] = true
	}
	return st, false, func(id vtop.TopicID) bool {
		t, ok := st.ReadableTopic(id)
		return ok && queued[id] == 0 && !pending[id] && !subscribes(t.Name)
	}
}

func (c *Coordinator) expired(g *fsm.Group, o *fsm.GroupOffset, now time.Time) bool {
	since := o.CommittedAt
	if g.ProtocolType != "" || g.Kind == fsm.GroupConsumer {
		since = max(since, g.EmptySince)
	}
	return c.cfg.Retention >= 0 && now.UnixMilli()-since >= c.cfg.Retention.Milliseconds()
}

// idleLocked reports whether the group has no members, and the replicated state has all its changes.
func (g *group) idleLocked() bool {
	return g.queued == g.applied && len(g.committing.byTopic()) == 0 && g.memberCount() == 0 &&
		(g.classic == nil || g.classic.idle())
}

// queuedCommits counts the offsets of each topic in the proposer's queue. They must not expire: the applied state still
// has their old times. The zero value is ready to use.
type queuedCommits struct {
	mu     sync.Mutex
	topics map[vtop.TopicID]int
}

// add counts offsets; n = -1 subtracts them.
func (q *queuedCommits) add(offsets []fsm.GroupOffset, n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.topics == nil {
		q.topics = map[vtop.TopicID]int{}
	}
	for i := range offsets {
		topic := offsets[i].Range.Topic
		if q.topics[topic] += n; q.topics[topic] == 0 {
			delete(q.topics, topic)
		}
	}
}

func (q *queuedCommits) byTopic() map[vtop.TopicID]int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return maps.Clone(q.topics)
}
