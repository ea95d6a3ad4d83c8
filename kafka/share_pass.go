package kafka

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/internal/service/queues"
	"github.com/vtop-log/vtop/topicconfig"
)

// How a ShareFetch reads its ranges, and waits for records. Each limit on the response applies before a record is
// locked, because a client drops a locked offset that the response lacks.

// maxShareBytes limits the records of a response, unless its first batch is larger. They stay in memory until the
// client has read them.
const maxShareBytes = 2 << 20

// wait repeats the pass until it has a result. It holds no memory between passes.
func (w *shareFetch) wait() error {
	c := w.frame.conn
	deadline := w.frame.at.Add(min(millis(w.req.MaxWaitMillis), w.server.cfg.MaxTimeout))
	current := slices.ContainsFunc(w.acks, func(a queues.Acks) bool { return a.Stored })
	watch := watcher{wake: w.request.Wake, end: w.node.Watch(w.request.Ranges, w.request.Wake)}
	defer watch.stop()
	for {
		if watch.detour = w.server.detours.Next(); w.takesDetour() {
			return nil
		}
		if err := w.pass(); err != nil {
			return err
		}
		if !current && w.confirm() {
			w.request.Recall()
			w.free()
			continue
		}
		deadline = w.request.Deadline(deadline)
		if len(w.parts) > 0 || w.req.MinBytes <= 0 || !time.Now().Before(deadline) || w.server.isDraining() {
			return nil
		}
		w.free()
		// No signal comes when a permission is revoked, or a group moves from the source of an import.
		until := time.Now().Add(min(time.Until(deadline), recheckACLs))
		if err := watch.wait(c, w.tier.beforeWait(c, until), false); err != nil {
			return err
		}
	}
}

// pass reads every range once. The group first begins in those that it has never read.
func (w *shareFetch) pass() error {
	clear(w.parts)
	ranges := slices.DeleteFunc(slices.Clone(w.request.Ranges), func(r vtop.Range) bool { return !w.serves(r) })
	w.begin(ranges)
	c := w.frame.conn
	limits := queues.Limits{
		Bytes:   max(min(int(w.req.MaxBytes), c.fetches.limit, c.throttle.fetchLimit(w.frame), maxShareBytes), 0),
		Records: int(w.req.MaxRecords), Strict: w.req.ShareAcquireMode == 1}
	reserved := min(2*int64(max(limits.Bytes, w.largestBatch(ranges))), w.server.work.spared)
	if err := w.memory.acquire(c.ctx, reserved, c.fetches.reading); err != nil {
		return err
	}
	w.records, w.tier = w.server.pool.get(min(c.fetches.size, maxShareBytes)), tierFetch{}
	pass, inUse := w.request.NewPass(limits, w.records.b, w.read), 0
	for r := range pass.Visit(ranges) {
		if err := w.failed[r]; err != nil {
			w.fail(r, err)
			continue
		}
		locks, err := pass.Read(r)
		if len(locks) > 0 {
			w.parts[r], inUse = sharePart{locks: locks, at: inUse, bytes: len(pass.Batches) - inUse}, len(pass.Batches)
		} else if err != nil && !errors.Is(err, queues.ErrNotBegun) {
			w.fail(r, err)
		}
	}
	if w.records.b = pass.Batches; inUse > 0 {
		c.fetches.size = cap(pass.Batches)
	}
	w.memory.resize(min(int64(cap(pass.Batches)+inUse), reserved))
	return nil
}

// serves reports whether the member may read a range now. It notes the error, if the member is to get one.
func (w *shareFetch) serves(r vtop.Range) bool {
	if err := w.find(r); err != nil {
		w.parts[r] = sharePart{err: err}
		return false
	}
	group, state := w.group, w.node.State()
	check := func(st *fsm.State) error { return imports.CheckMoved(st, group, r.Topic) }
	if check(state) == nil {
		return true
	}
	if groups, err := w.node.Groups(); err == nil {
		_ = groups.Early().Check(state, group, check) // the status reports the group
	}
	return false
}

// begin stores the first start in the ranges that have none. A group that does not exist gets no records: its
// members join again with their next heartbeat.
func (w *shareFetch) begin(ranges []vtop.Range) {
	state := w.node.State()
	fresh := slices.DeleteFunc(slices.Clone(ranges), func(r vtop.Range) bool {
		return queues.Begun(state, w.group, r) || w.failed[r] != nil
	})
	if newTopic := w.request.FollowAssignment(state); !newTopic && len(fresh) == 0 {
		return
	}
	w.catchUp()
	if g, exists := w.node.State().Group(w.group); exists && g.Kind == fsm.GroupShare {
		maps.Copy(w.failed, w.request.Begin(w, fresh))
	}
}

// fail notes the error of a range. A range that is about to have this node as its leader only waits. So does one
// whose error has no code: with a retried one, clients would back off from the node's other ranges too.
func (w *shareFetch) fail(r vtop.Range, err error) {
	switch _, fits := inFetchedRange.code(w.server, err); {
	case !fits:
		w.noteWaiting(w.group, fmt.Errorf("%s: %w", w.node.State().RangeName(r), err))
	case errors.Is(err, vtop.ErrNotReady) && time.Since(w.frame.at) < w.server.cfg.LeaderWait,
		errors.Is(err, vtop.ErrNotLeader) && w.catchUp() && w.server.leaderComing(r):
		delete(w.failed, r)
	default:
		w.parts[r] = sharePart{err: topicRef{id: r.Topic, byID: true}.checkDeleted(w.node.State(), err)}
	}
}

// read is Node.Fetch with the pace of tiered records.
func (w *shareFetch) read(r vtop.Range, spec vtop.FetchSpec, dst []byte) (vtop.FetchResult, error) {
	c := w.frame.conn
	tiered := w.tier.admit(c, c.view(), r, &spec)
	result, err := w.node.Fetch(r, spec, dst)
	if tiered && err == nil {
		w.tier.bytes += len(result.Dst) - len(dst)
	}
	if errors.Is(err, vtop.ErrEpochFenced) || errors.Is(err, vtop.ErrEpochUnknown) {
		err = vtop.ErrNotLeader // the epoch is not the client's
	}
	return result, err
}

// largestBatch returns the highest max.message.bytes of the ranges, in which those of a topic are together.
func (w *shareFetch) largestBatch(ranges []vtop.Range) (size int) {
	state := w.node.State()
	for i, r := range ranges {
		if i > 0 && ranges[i-1].Topic == r.Topic {
			continue
		}
		if topic, ok := state.Topic(r.Topic); ok {
			size = max(size, topicconfig.ParseProduce(topic.Settings()).MaxBatch)
		}
	}
	return size
}

// confirm makes sure that this node still led the ranges with locks after the request arrived. A leader that was
// replaced without noticing would deliver records whose acceptance its successor has answered. confirm reports whether
// a range has failed, and the pass must be repeated without it.
//
// That is unnecessary after an acknowledgement of the request was stored: the node has then applied every earlier
// change of a lease.
func (w *shareFetch) confirm() (again bool) {
	var doubtful []vtop.Range
	for r, part := range w.parts {
		if len(part.locks) > 0 && !w.confirmed[r] {
			doubtful = append(doubtful, r)
		}
	}
	if len(doubtful) == 0 {
		return false
	}
	for i, err := range w.node.Confirm(w, doubtful) {
		if w.confirmed[doubtful[i]] = err == nil; err != nil {
			w.failed[doubtful[i]], again = refuse(kerr.NotLeaderForPartition, err.Error()), true
		}
	}
	return again
}
