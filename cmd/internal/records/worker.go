package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/share"
	"github.com/vtop-log/vtop/internal/base/waiting"
	"github.com/vtop-log/vtop/wait"
)

// Verdict is what a member of a queue does with a record that it has written to its sink.
type Verdict int8

// The verdicts.
const (
	Accept  = Verdict(share.Accept)
	Release = Verdict(share.Release)
	Reject  = Verdict(share.Reject)
	renew   = Verdict(share.Renew)
)

// maxJobs limits the records of one response.
const maxJobs = 500

// worker reads as a member of a share group. No other member can get a record that it has fetched. So it does not use
// the share consumer of the Kafka library, which fetches in advance and from all nodes. It asks one leader at a time,
// and acknowledges a response before it asks for the next.
//
// With Release it holds its records until it ends. Otherwise it would get them again, until they are given up.
type worker struct {
	*consumer
	seat  *seat
	nodes map[int32]*shareSession
	// ends has the end of each range when the read began, and backlog where the group was then.
	ends    map[int32]int64
	backlog map[int32]rangeProgress
	// older and newer count the written records of each range: those below its end, and the others. olderAt is the time of
	// the last older one. The worker is done with the ranges in caughtUp.
	older, newer map[int32]int64
	olderAt      time.Time
	caughtUp     map[int32]bool
	// streak counts the records that the sink has taken since it was last slow.
	streak int64
	// quietSince is the time of the last record or failure. failingSince is zero unless the last round has failed.
	quietSince, failingSince time.Time
	failureNoted             bool
	// unacknowledged counts the written records whose acknowledgement has failed, and spent the unwritten ones that have
	// used up a delivery.
	unacknowledged, spent int64
	finished              bool
}

func (c *consumer) readQueue(ctx context.Context, cluster Cluster) (err error) {
	w := &worker{consumer: c, nodes: map[int32]*shareSession{}, older: map[int32]int64{}, newer: map[int32]int64{},
		caughtUp: map[int32]bool{}}
	if w.ends, err = c.offsetsAt(ctx, c.newRanges(), atEnd); err != nil {
		return err
	}
	w.backlog, err = c.queueProgress(ctx, c.query.Group, slices.Collect(maps.Keys(w.ends))) // only notes need it
	begins := err == nil && len(w.backlog) == 0 && w.beginsAtEnd(ctx, cluster)
	if w.seat, err = c.takeSeat(ctx, c.query.Group, c.layout.id); err != nil {
		return err
	}
	if begins {
		c.note(fmt.Sprintf("group %q is new to %s, and begins at the end; to get the earlier records, stop its members "+
			"and run vtopctl group offsets reset %s %[2]s --to earliest", c.query.Group, c.topic,
			phrase.GroupArgument(c.query.Group)))
	}
	err = w.work(ctx)
	w.finish(ctx)
	if w.unacknowledged == 0 {
		return err
	} else if err != nil && ctx.Err() == nil && !errors.Is(err, errEnough) {
		c.note(err.Error())
	}
	return fmt.Errorf("records were printed but not acknowledged (%d), so group %q may deliver them again",
		w.unacknowledged, c.query.Group)
}

func (w *worker) work(ctx context.Context) error {
	w.quietSince, w.olderAt = time.Now(), time.Now()
	for {
		assigned, err := w.seat.ranges()
		if err = cmp.Or(ctx.Err(), err, w.refresh(ctx, layoutEvery)); err != nil {
			return cmp.Or(ctx.Err(), err)
		}
		wanted := w.unfinished(assigned)
		if len(wanted) == 0 && len(assigned) > 0 {
			return nil
		}
		if err := w.round(ctx, wanted); err != nil {
			return err
		}
		if w.query.Follow {
			continue
		}
		if w.catchUp(ctx, assigned); w.drained(ctx, assigned) {
			return nil
		}
	}
}

// round asks each leader once. It waits for records only if the round before had none.
func (w *worker) round(ctx context.Context, ranges []int32) error {
	byLeader := map[int32][]int32{}
	for _, index := range ranges {
		leader := w.layout.leader(index)
		byLeader[leader] = append(byLeader[leader], index)
	}
	var failure error
	if len(ranges) == 0 {
		failure = fmt.Errorf("group %q has assigned no range of %s", w.query.Group, w.topic)
	}
	before := w.matched
	for _, leader := range slices.Sorted(maps.Keys(byLeader)) {
		if err := cmp.Or(ctx.Err(), w.step()); err != nil { // so that it fetches nothing for a reader that has left
			return err
		}
		if err := w.keepLocks(ctx); err != nil {
			return err
		}
		node := w.node(leader)
		ended := waiting.For(ctx, fmt.Sprintf("a response from the leader of %s/%d", w.topic, byLeader[leader][0]))
		err := node.fetch(ctx, byLeader[leader], w.appetite(), min(time.Since(w.quietSince), fetchWait,
			w.untilRenewal())/time.Duration(len(byLeader)))
		if ended(err == nil); err != nil {
			failure = explain(err, fmt.Sprintf("read %s as a queue", w.topic))
		}
		if err := w.deliver(ctx, node); err != nil {
			return err
		}
	}
	return w.afterRound(ctx, failure, w.matched > before, ranges)
}

// afterRound returns a failure that ends the read. Otherwise it prepares another attempt.
func (w *worker) afterRound(ctx context.Context, failure error, progress bool, ranges []int32) error {
	now := time.Now()
	if failure != nil || progress {
		w.quietSince = now
	}
	if failure == nil {
		w.failingSince, w.failureNoted = time.Time{}, false
		return nil
	}
	if w.stale = true; w.failingSince.IsZero() {
		w.failingSince = now
	}
	switch failing := now.Sub(w.failingSince); {
	case final(failure), failing > w.patience && !w.query.Follow && !progress:
		return w.withOutage(ctx, failure, "read", ranges...)
	case failing > noteAfter && !w.failureNoted:
		w.failureNoted = true
		waiting.Explained(ctx)
		w.note(w.withOutage(ctx, failure, "read", ranges...).Error() + "; retrying")
	}
	if progress {
		return nil
	}
	return wait.Sleep(ctx, retryPause)
}

func (w *worker) node(leader int32) *shareSession {
	if w.nodes[leader] == nil {
		w.nodes[leader] = &shareSession{client: w.Client, leader: leader, group: w.query.Group, member: w.seat.member,
			topic: w.layout.id}
	}
	return w.nodes[leader]
}

// appetite returns how many records to ask for. It grows slowly, so that few are left when the reader of a pipe ends.
func (w *worker) appetite() int32 {
	n := min(max(w.streak/8, 1), maxJobs)
	if w.query.Limit > 0 {
		n = min(n, w.query.Limit-w.matched)
	}
	return int32(n)
}

// deliver writes the records of a response to the sink, and acknowledges them. Even an interrupted read does that,
// because their deliveries already count.
func (w *worker) deliver(ctx context.Context, node *shareSession) error {
	began := time.Now()
	var cut error
	err := node.each(&w.decoder, w.topic, func(r *Record) (Verdict, error) {
		if err := cmp.Or(cut, w.keepLocks(ctx)); err != nil {
			return 0, err
		} else if w.enough() || node.losesLocks() {
			return 0, errEnough
		} else if err := w.print(ctx, r); errors.Is(err, ErrPartlyRead) { // the record may have ended the reader
			cut, w.spent = err, w.spent+1
			return Release, nil
		} else if err != nil {
			return 0, err
		}
		w.read, w.matched, w.streak = w.read+1, w.matched+1, w.streak+1
		if r.Offset < w.ends[r.Partition] {
			w.older[r.Partition]++
			w.olderAt = time.Now()
		} else {
			w.newer[r.Partition]++
		}
		return w.query.Ack, nil
	})
	if err == nil || errors.Is(err, errEnough) {
		err = cut
	}
	if time.Since(began) > fetchWait {
		w.streak = 0
	}
	if w.query.Ack != Release {
		err = cmp.Or(err, w.acknowledge(ctx, node))
	}
	if Malformed(err) { // the record is at fault, and must not stop the queue permanently
		_ = w.acknowledge(ctx, node) // the read ends anyway
		w.spent += node.release(ctx)
	}
	return cmp.Or(err, w.afterLostLocks(ctx, node))
}

// acknowledge sends the verdicts on the written records of a session. It returns an error only if the next
// acknowledgement would fail too.
func (w *worker) acknowledge(ctx context.Context, node *shareSession) (fatal error) {
	for _, r := range node.acknowledge(ctx) {
		if r.err == nil {
			continue
		}
		w.unacknowledged += r.records
		err := explain(r.err, fmt.Sprintf("acknowledge records of %s/%d", w.topic, r.index))
		switch {
		case errors.Is(err, ErrDenied):
			fatal = err
		case forbidsRenewal(node.unrenewed) && time.Since(node.lockedAt) >= node.lockTime:
			fatal = errSlowReader
		default:
			w.note(err.Error())
		}
	}
	return fatal
}

// finish ends the locks of the worker, and leaves the group. A second call does nothing.
func (w *worker) finish(ctx context.Context) {
	if w.finished {
		return
	}
	w.finished = true
	var undone int64
	for _, node := range w.nodes {
		if err := w.acknowledge(ctx, node); err != nil {
			w.note(err.Error())
		}
		if unwritten := node.holds(); unwritten > 0 && node.handBack(ctx) {
			undone += unwritten
		}
		w.spent += node.release(ctx)
	}
	w.seat.leave(ctx) // the sessions end with their connections
	const counts = "which counts as a delivery towards share.delivery.count.limit"
	if n := w.matched - w.unacknowledged; w.query.Ack == Release && n > 0 {
		w.note(fmt.Sprintf("released %s, %s", phrase.Counted(int(n), "record"), counts))
	}
	if undone > 0 {
		w.note(fmt.Sprintf("released %s unprinted, which does not count as a delivery",
			phrase.Counted(int(undone), "record")))
	}
	if w.spent > 0 {
		w.note(fmt.Sprintf("released %s unprinted, %s", phrase.Counted(int(w.spent), "record"), counts))
	}
}
