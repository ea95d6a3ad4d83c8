package replica

import (
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
)

// createChunk is the number of directories that are created together. It is small, so that the first ranges of a large
// topic can start while the others are still being created.
const createChunk = 64

// runCreation creates the directories of new replicas, and then queues their slow steps.
func (e *Engine) runCreation() {
	for {
		ranges, ok := e.unopened.takeAll()
		if !ok {
			return
		}
		e.directoriesDue.Add(int64(len(ranges)))
		for chunk := range slices.Chunk(ranges, createChunk) {
			if e.ctx.Err() != nil {
				return
			}
			e.createMissing(e.machine.State(), chunk)
			e.slow.add(chunk...)
			e.directoriesDue.Add(-int64(len(chunk)))
		}
	}
}

// createMissing creates the missing directories of this node's replicas that are allowed to start empty (I10). It
// creates them together, so that the ranges of a new topic share a few fsyncs. If that fails, the slow step of each
// range retries and reports the error.
func (e *Engine) createMissing(st *fsm.State, ranges []vtop.Range) {
	var missing []storage.NewReplica
	for _, r := range ranges {
		rg, mine, ok := e.mine(st, r)
		startsLater := ok && len(rg.Replicas) == 1 && rg.LogStart > 0 // the slow step creates it, at the log start
		if !ok || startsLater || e.missingRecords(r, mine, nil) != "" || e.store.Has(r) || e.receiving(st, rg, mine) {
			continue
		}
		missing = append(missing, storage.NewReplica{Range: r, ReplicaID: mine.ID})
	}
	if len(missing) < 2 {
		return
	}
	if err := e.store.CreateAll(missing); err != nil {
		e.log.Warn("cannot create replica directories", "ranges", len(missing), "error", err)
	}
	now := e.machine.State()
	for _, m := range missing {
		if _, mine, ok := e.mine(now, m.Range); !ok || mine.ID != m.ReplicaID {
			e.dirty.add(m.Range) // the replica was removed meanwhile: clean up the new directory
		}
	}
}

// The store creates and removes one directory at a time. Slow steps that do so have their own workers. Otherwise a
// large deletion would occupy all others, and no replica could begin to follow after a failover.

const directoryWorkers = 2

// changesDirectory reports whether the slow step of a range is about to create or remove its directory.
func (e *Engine) changesDirectory(r vtop.Range) bool {
	_, _, listed := e.mine(e.machine.State(), r)
	return listed != e.store.Has(r)
}

// directoryWorker runs slow steps that slowWorker has passed on. The range stays taken in e.slow meanwhile.
func (e *Engine) directoryWorker() {
	for {
		r, ok := e.directories.take()
		if !ok {
			return
		}
		e.slowStep(r)
		e.directoriesDue.Add(-1)
		e.directories.done(r)
		e.slow.done(r)
	}
}

// DirectoriesDue returns roughly how many directories of replicas wait to be created or removed.
func (e *Engine) DirectoriesDue() int { return int(e.directoriesDue.Load()) }
