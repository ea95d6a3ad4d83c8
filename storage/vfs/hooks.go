package vfs

import (
	"path/filepath"
	"sync"
	"sync/atomic"
)

// Match selects calls.
type Match func(Op) bool

// On selects the calls of one kind whose base name matches a filepath.Match pattern. It panics if the pattern is
// invalid.
func On(kind OpKind, pattern string) Match {
	if _, err := filepath.Match(pattern, ""); err != nil {
		panic("vfs: pattern " + pattern + ": " + err.Error())
	}
	return func(op Op) bool {
		ok, _ := filepath.Match(pattern, filepath.Base(op.Name))
		return ok && op.Kind == kind
	}
}

// At selects the nth modifying call.
func At(n uint64) Match { return func(op Op) bool { return op.N == n && n > 0 } }

// Fail fails every call that m selects.
func Fail(m Match, err error) Hook {
	return func(op Op) error {
		if m(op) {
			return err
		}
		return nil
	}
}

// FailOnce fails only the first call that m selects.
func FailOnce(m Match, err error) Hook {
	var done atomic.Bool
	return func(op Op) error {
		if m(op) && done.CompareAndSwap(false, true) {
			return err
		}
		return nil
	}
}

// Chain runs the hooks in order until one returns an error.
func Chain(all ...Hook) Hook {
	return func(op Op) error {
		for _, h := range all {
			if err := h(op); err != nil {
				return err
			}
		}
		return nil
	}
}

// Gate blocks calls to simulate a hung disk. Create one with NewGate.
type Gate struct {
	match   Match
	arrived chan Op
	open    chan struct{}
	once    sync.Once
}

// NewGate returns a closed gate for the calls that m selects.
func NewGate(m Match) *Gate {
	return &Gate{match: m, arrived: make(chan Op, 64), open: make(chan struct{})}
}

// Hook blocks matching calls until Open is called.
func (g *Gate) Hook(op Op) error {
	if !g.match(op) {
		return nil
	}
	select {
	case g.arrived <- op:
	default: // no test waits for more calls than the channel holds
	}
	<-g.open
	return nil
}

// Arrived delivers the calls that reach the gate, in order.
func (g *Gate) Arrived() <-chan Op { return g.arrived }

// Open unblocks all waiting and future calls. It may be called more than once.
func (g *Gate) Open() { g.once.Do(func() { close(g.open) }) }

// Recorder records the modifying calls in order.
type Recorder struct {
	mu  sync.Mutex
	ops []Op
}

// Hook records a call and lets it proceed.
func (r *Recorder) Hook(op Op) error {
	if op.Kind.Changes() {
		r.mu.Lock()
		r.ops = append(r.ops, op)
		r.mu.Unlock()
	}
	return nil
}

// Take returns what was recorded since the last Take.
func (r *Recorder) Take() []Op {
	r.mu.Lock()
	defer r.mu.Unlock()
	ops := r.ops
	r.ops = nil
	return ops
}
