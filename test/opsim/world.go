package opsim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/test/simnet"
)

// world is one run. Only the goroutine of the run uses it.
type world struct {
	dir   string
	log   hclog.Logger
	began time.Time
	// shrink is that of archive.Settings. With 0, every point lists the store.
	shrink int
	// rng is that of the running step.
	rng *rand.Rand

	// sites has a cluster, and possibly its clone. stores has all stores of the run.
	sites  []*site
	stores []*store
	// numbers has the last number of each kind of name.
	numbers map[string]int

	// trace has a line for each action. counts has the number of each outcome that the test wants to see.
	trace  []string
	counts map[string]int
}

func newWorld(dir string, log hclog.Logger) *world {
	w := &world{dir: dir, log: log, began: time.Now(), numbers: map[string]int{}, counts: map[string]int{}}
	w.sites = []*site{w.newSite(w.newStore(), newModel(transactionalIDs...))}
	return w
}

// run performs the steps of a seed, and returns the first failure.
func (w *world) run(seed uint64, steps int) (err error) {
	defer func() {
		for _, s := range w.sites {
			err = errors.Join(err, s.stop())
		}
	}()
	w.shrink = int(seed % 2)
	if err := w.sites[0].start(); err != nil {
		return err
	}
	p := newPlan(seed)
	for i := range steps {
		w.rng = simnet.Rand(seed, "step "+strconv.Itoa(i))
		if err := inOrder(func() error { return p.next(w) }, w.settle, w.check); err != nil {
			return err
		}
	}
	return nil
}

// settle must follow each action that changes a model. It waits for running points, and checks the new ones. So a
// point overlaps at most one action, and must equal the model from before or after it.
func (w *world) settle() error {
	time.Sleep(time.Millisecond) // so that the times of points show their order
	if err := await("settle", func() (err error) {
		for _, s := range w.sites {
			err = errors.Join(err, s.whyBusy())
		}
		return err
	}); err != nil {
		return err
	}
	for _, s := range w.sites {
		if err := s.checkNewPoints(); err != nil {
			return err
		}
		s.settled = s.model.clone()
	}
	return nil
}

func (w *world) check() error {
	for _, s := range w.sites {
		checkCopies := func() error { return w.checkCopies(s.store) }
		if err := inOrder(s.checkTopics, s.store.checkOldPoints, checkCopies); err != nil {
			return err
		}
	}
	return nil
}

// note adds a line to the trace.
func (s *site) note(action string) {
	w := s.world
	w.trace = append(w.trace, fmt.Sprintf("%14s %s %s", time.Since(w.began).Round(time.Millisecond), s.name, action))
	w.log.Info("step", "cluster", s.name, "action", action)
}

func (w *world) newNumber(kind string) int {
	w.numbers[kind]++
	return w.numbers[kind]
}

// newName returns a name that is unique in the run.
func (w *world) newName(prefix string) string { return prefix + strconv.Itoa(w.newNumber(prefix)) }

func (w *world) newDir() string { return filepath.Join(w.dir, w.newName("disk")) }

// inOrder calls functions until one fails.
func inOrder(calls ...func() error) error {
	for _, call := range calls {
		if err := call(); err != nil {
			return err
		}
	}
	return nil
}
