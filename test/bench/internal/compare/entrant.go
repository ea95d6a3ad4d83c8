package compare

import (
	"slices"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/bench/internal/measure"
)

// entrant is one system in one row.
type entrant struct {
	testing.TB
	*machine
	system *System
	// length is how long each phase works.
	length   time.Duration
	turn     func()
	cleanups []func()
	// longTurn is the most that a turn needs, if that is more than a minute.
	longTurn time.Duration
	// record, if set, starts a recording of a phase.
	record func(phase string) (wait func())
	column column
}

// atEnd adds something to do when the row ends.
func (e *entrant) atEnd(cleanup func()) { e.cleanups = append(e.cleanups, cleanup) }

func (e *entrant) leave() {
	for _, cleanup := range slices.Backward(e.cleanups) {
		cleanup()
	}
}

// topic creates a topic for the rest of the row.
func (e *entrant) topic(ranges int32) Topic {
	topic := e.system.Create(TopicSpec{Ranges: ranges})
	e.atEnd(func() { e.remove(topic) })
	return topic
}

func (e *entrant) remove(topic Topic) {
	e.checkDiskUse()
	topic.Remove()
}

func (e *entrant) cpu() time.Duration { return measure.CPU(e, e.system.PIDs()) }

// cost is what one phase of a turn has used.
type cost struct {
	phase     string
	took, cpu time.Duration
	// modelling is the CPU time of the models of volumes.
	modelling time.Duration
	// disk is valid if hasDisk is set.
	disk    measure.DiskWork
	hasDisk bool
}

// phase measures some work. A turn with only one phase leaves its name empty.
func (e *entrant) phase(name string, work func()) cost {
	if e.record != nil {
		defer e.record(name)()
	}
	compiled, steal := measure.WatchCompilers(e.system.PIDs()), measure.WatchSteal(e)
	diskBefore, hasDisk := e.system.volumes.diskWork()
	modelling := measure.CPU(e, e.system.volumes.pids())
	others := e.pidsExcept(e.system.PIDs())
	resting, own, began := measure.CPU(e, others), e.cpu(), time.Now()
	work()
	c := cost{phase: name, took: time.Since(began), cpu: e.cpu() - own, hasDisk: hasDisk}
	c.modelling = measure.CPU(e, e.system.volumes.pids()) - modelling
	resting = measure.CPU(e, others) - resting
	disk, _ := e.system.volumes.diskWork()
	c.disk = disk.Since(diskBefore)
	e.column.steal = append(e.column.steal, steal())
	e.column.resting = append(e.column.resting, 100*share(resting, c.took))
	e.column.compiling = append(e.column.compiling, 100*share(compiled(), c.took))
	return c
}

// note adds this turn's value of a figure.
func (e *entrant) note(c cost, figure string, value float64) {
	if c.phase != "" {
		figure = c.phase + ": " + figure
	}
	e.column.add(figure, value)
}
