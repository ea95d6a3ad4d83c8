package imports

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/transport/adminapi"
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

// Problems returns one for each group that would still be refused.
func (e *Early) Problems(st *fsm.State) (out []adminapi.Problem) {
	e.mu.Lock()
	e.expireLocked()
	groups := maps.Clone(e.groups)
	e.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(groups)) {
		if err := groups[id].check(st); err != nil {
			out = append(out, adminapi.Problem{Kind: kind.ImportEarly, Subject: "group " + id,
				Message: "its consumers wait, because " + err.Error(), Hint: MoveHint})
		}
	}
	return out
}
