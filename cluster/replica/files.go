package replica

import (
	"errors"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/wait"
)

const (
	// fileCheckRounds is the interval of checkFiles, in rounds of the duties.
	fileCheckRounds = 3
	// patrolSlots is the number of slots that are activated in turn in each of these intervals. The patrol finds the
	// changes that no event announces: files that were removed from an idle replica, and a wall clock that was set back.
	patrolSlots = 128
	// patrolSegments is the average number of sealed segments whose files are checked in each of these intervals.
	patrolSegments = 4096
)

// runFileChecks periodically checks that the open files of the replicas were not removed or replaced. It has its own
// goroutine, because it may block on the disk and must still notice a loss within seconds.
func (e *Engine) runFileChecks() {
	var patrol []*slot
	sealed := sealedPatrol{engine: e}
	for range wait.Ticks(e.ctx, fileCheckRounds*e.cfg.DutyInterval) {
		patrol = e.patrol(patrol)
		e.checkFiles()
		sealed.step()
	}
}

// sealedPatrol looks for missing and short sealed files. It visits busy and idle replicas alike, because its cost
// depends on the number of segments.
type sealedPatrol struct {
	engine *Engine
	tour   []*slot
	// owed is the number of segments by which the steps so far have exceeded their share.
	owed int
}

// step checks the next replicas of a tour. After the last one, it begins a new tour.
func (p *sealedPatrol) step() {
	if len(p.tour) == 0 {
		p.tour = p.engine.slots.all()
	}
	for p.owed = max(p.owed-patrolSegments, 0); p.owed < patrolSegments && len(p.tour) > 0; p.tour = p.tour[1:] {
		if log := p.tour[0].opened(); log != nil && p.engine.ctx.Err() == nil {
			p.owed += p.engine.verifier.CheckSealed(log)
		}
	}
}

// patrol activates the first slots of a tour and returns the others. After the last one, it begins a new tour.
func (e *Engine) patrol(tour []*slot) []*slot {
	if len(tour) == 0 {
		tour = e.slots.all()
	}
	n := min(len(tour), patrolSlots)
	for _, s := range tour[:n] {
		s.checkDue.Store(true)
		s.touch()
		if s.removalFailed.Swap(false) {
			e.slow.add(s.r)
		}
	}
	return tour[n:]
}

// checkFiles checks the files of each log that was written or patrolled since the last check. A replica whose files are
// gone is lost (I10), and its slow step stops it from leading or following.
func (e *Engine) checkFiles() {
	for s := range wait.Spread(e.ctx, e.agenda.takeUnchecked(), e.cfg.DutyInterval) {
		log := s.opened()
		if log == nil || !s.checkDue.Swap(false) || e.ctx.Err() != nil {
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
