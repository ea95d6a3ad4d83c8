package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/wait"
)

const (
	// downloads is the number of objects that a node downloads at a time, each with a buffer of one chunk (I13).
	downloads = 8
	// An object of at most smallObject bytes counts for a fraction, because it mostly waits for the store. An order to
	// join slices counts as large, because it downloads several at a time.
	smallObject, smallPerLarge = 4 << 20, 4
	// reportEvery is the time between two reports of the progress.
	reportEvery = time.Second
	// patience is how long a restore waits for a node that is down, if the others are a majority of every range.
	patience = 30 * time.Second
)

// copier has the nodes download all replicas of a restore. It runs on the Raft leader.
type copier struct {
	*Service
	job *fsm.Restore
	// index is that of a state in which the restore is running.
	index  uint64
	nodes  map[vtop.NodeName]*nodeCopy
	copied atomic.Int64
	// segments has those of each range of the point.
	segments map[*archive.Range][]*segment
}

// nodeCopy is the work of one node.
type nodeCopy struct {
	name     vtop.NodeName
	replicas []replicaCopy
	slots    *semaphore.Weighted
	done     atomic.Bool
	// trouble is the last error, until an order succeeds.
	trouble atomic.Pointer[error]
	// seen is when the node was last alive. Only copier.run uses it.
	seen time.Time
}

type replicaCopy struct {
	id vtop.Range
	// name is the range's name in the point.
	name string
	*archive.Range
}

func newCopier(s *Service, job *fsm.Restore, topics []*archive.Topic) *copier {
	c := &copier{Service: s, job: job, index: s.Machine.Applied(), nodes: map[vtop.NodeName]*nodeCopy{},
		segments: map[*archive.Range][]*segment{}}
	for i, t := range job.Topics {
		for index, nodes := range t.Ranges {
			r := replicaCopy{vtop.Range{Topic: t.ID, Index: int32(index)}, fmt.Sprintf("%s/%d", topics[i].Name, index),
				&topics[i].Ranges[index]}
			if r.End() == 0 {
				continue // it starts like a range of a new topic
			}
			c.segments[r.Range] = segmentsOf(r.Objects, job.JoinSlices)
			for _, name := range nodes {
				if c.nodes[name] == nil {
					c.nodes[name] = &nodeCopy{name: name, slots: semaphore.NewWeighted(downloads * smallPerLarge),
						seen: time.Now()}
				}
				c.nodes[name].replicas = append(c.nodes[name].replicas, r)
			}
		}
	}
	return c
}

// run returns once enough replicas are on their disks. absent lists the nodes that it has stopped waiting for.
func (c *copier) run(ctx context.Context) (absent []vtop.NodeName, _ error) {
	ctx, fail := context.WithCancelCause(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer fail(nil)
	finished := wait.NewSignal()
	for _, n := range c.nodes {
		running.Go(func() {
			if err := parallel.Each(ctx, n.replicas, downloads,
				func(ctx context.Context, r replicaCopy) error { return c.copyReplica(ctx, n, r) }); err != nil {
				fail(err)
				return
			}
			n.done.Store(true)
			finished.Send()
		})
	}
	for ; ctx.Err() == nil; finished.WaitAtMost(ctx, reportEvery) {
		absent, waiting, enough := c.survey()
		if enough {
			return absent, nil
		}
		job := c.Machine.State().Restore()
		report := &fsm.ReportRestore{ID: c.job.ID, Copied: max(c.copied.Load(), job.Copied), Waiting: fsm.Clip(waiting)}
		if report.Copied != job.Copied || report.Waiting != job.Waiting {
			_ = c.Commit(ctx, report) // or at the next tick
		}
	}
	return nil, context.Cause(ctx)
}

// survey returns the nodes that are not done, the trouble of one, and whether the restore can finish without them.
func (c *copier) survey() (unfinished []vtop.NodeName, waiting string, enough bool) {
	enough = true
	for _, name := range slices.Sorted(maps.Keys(c.nodes)) {
		n := c.nodes[name]
		if n.done.Load() {
			continue
		}
		if c.Alive(name) {
			n.seen = time.Now()
		}
		if err := n.trouble.Load(); err != nil {
			waiting = (*err).Error()
		}
		unfinished, enough = append(unfinished, name), enough && time.Since(n.seen) > patience
	}
	return unfinished, waiting, enough && majoritiesWithout(c.job, unfinished)
}

func majoritiesWithout(job *fsm.Restore, absent []vtop.NodeName) bool {
	for _, t := range job.Topics {
		for _, nodes := range t.Ranges {
			present := slices.DeleteFunc(slices.Clone(nodes), func(n vtop.NodeName) bool { return slices.Contains(absent, n) })
			if len(present) <= len(nodes)/2 {
				return false
			}
		}
	}
	return true
}

// copyReplica retries until the node has the replica. It believes a final error only the second time, because a broken
// download can look like a damaged object.
func (c *copier) copyReplica(ctx context.Context, n *nodeCopy, r replicaCopy) error {
	counted, pause := make([]bool, len(c.segments[r.Range])), retry
	for refused := false; ; {
		err := c.tryReplica(ctx, n, r, counted)
		if err == nil || ctx.Err() != nil {
			return context.Cause(ctx)
		}
		err = fmt.Errorf("node %s, %s: %w", n.name, r.name, err)
		if refused && errors.Is(err, ErrRefused) {
			return err
		}
		refused = errors.Is(err, ErrRefused)
		n.trouble.Store(&err)
		_ = pause.Sleep(ctx) // the next try checks ctx
	}
}

// tryReplica sends all orders of a replica. counted says which segments are part of the progress already.
func (c *copier) tryReplica(ctx context.Context, n *nodeCopy, r replicaCopy, counted []bool) error {
	send := func(ctx context.Context, o *order) (root []byte, _ error) {
		weight := int64(smallPerLarge)
		if o.Object != nil && o.Object.Bytes <= smallObject && len(o.Slices) == 0 {
			weight = 1
		}
		if err := n.slots.Acquire(ctx, weight); err != nil {
			return nil, err
		}
		defer n.slots.Release(weight)
		o.Restore, o.Index, o.Range = c.job.ID, c.index, r.id
		root, err := c.send(ctx, n.name, o)
		if err == nil {
			n.trouble.Store(nil)
		}
		return root, err
	}
	segments := c.segments[r.Range]
	positions := make([]int, len(segments))
	for i := range positions {
		positions[i] = i
	}
	if err := parallel.Each(ctx, positions, downloads, func(ctx context.Context, i int) error {
		o := segments[i].order()
		root, err := send(ctx, o)
		if err == nil {
			err = segments[i].agree(root)
		}
		if err == nil && !counted[i] {
			counted[i] = true
			c.copied.Add(o.Object.Bytes)
		}
		return err
	}); err != nil {
		return err
	}
	_, err := send(ctx, &order{Adopt: adoptionOf(r.Range, objectsOf(segments))})
	return err
}
