package replica

import (
	"errors"
	"time"

	"github.com/vtop-log/vtop"
)

// fileCheckRounds is the interval of checkFiles, in rounds of the duties.
const fileCheckRounds = 3

// runFileChecks periodically checks that the open files of the replicas were not removed or replaced. It has its own
// goroutine, because it may block on the disk and must still notice a loss within seconds.
func (e *Engine) runFileChecks() {
	if e.cfg.DutyInterval < 0 {
		return
	}
	tick := time.NewTicker(fileCheckRounds * e.cfg.DutyInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			e.checkFiles()
		case <-e.ctx.Done():
			return
		}
	}
}

// checkFiles checks the files of each log once. A replica whose files are gone is lost (I10), and its slow step stops
// it from leading or following.
func (e *Engine) checkFiles() {
	for _, s := range e.slots.all() {
		log := s.opened()
		if log == nil || e.ctx.Err() != nil {
			continue
		}
		switch err := log.CheckNames(); {
		case errors.Is(err, vtop.ErrReplicaLost):
			e.slow.add(s.r)
		case err != nil:
			e.log.Debug("cannot check the files of a replica", "range", e.name(s.r), "error", err)
		}
	}
}
