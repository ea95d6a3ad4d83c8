package replica

import (
	"github.com/vtop-log/vtop"
)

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
func (e engineInside) DirectoriesDue() int { return int(e.directoriesDue.Load()) }
