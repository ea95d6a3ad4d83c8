package imports

import (
	"maps"
	"sync"
	"time"

	"github.com/vtop-log/vtop/fsm"
)

const (
	maxEarly = 100
	// earlyFor is longer than the pause between two attempts of a client.
	earlyFor = 30 * time.Second
)

// Early has the groups whose clients have come before their move, because most clients wait without a message. The
// zero value is ready, and safe for concurrent use.
type Early struct {
	mu     sync.Mutex
	groups map[string]attempt
}

type attempt struct {
	at    time.Time
	check func(*fsm.State) error
}

// Check returns the result of check, and remembers a refusal.
func (e *Early) Check(st *fsm.State, group string, check func(*fsm.State) error) error {
	err := check(st)
	if err == nil {
		return nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.expireLocked(); e.groups == nil {
		e.groups = map[string]attempt{}
	}
	if _, known := e.groups[group]; known || len(e.groups) < maxEarly {
		e.groups[group] = attempt{time.Now(), check}
	}
	return err
}

func (e *Early) expireLocked() {
	maps.DeleteFunc(e.groups, func(_ string, a attempt) bool { return time.Since(a.at) > earlyFor })
}

// Waiting returns the groups that would still be refused, each with the reason.
func (e *Early) Waiting(st *fsm.State) map[string]error {
	e.mu.Lock()
	e.expireLocked()
	groups := maps.Clone(e.groups)
	e.mu.Unlock()
	out := map[string]error{}
	for group, a := range groups {
		if err := a.check(st); err != nil {
			out[group] = err
		}
	}
	return out
}
