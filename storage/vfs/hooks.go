package vfs

import (
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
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

// Budget fails writes with ENOSPC after a number of bytes; the write that crosses the limit is short. It counts
// overwrites too and ignores removals, so use Add to make room. To limit the stored size instead, see
// CrashFS.SetCapacity.
type Budget struct {
	mu   sync.Mutex
	left int64
}

// NewBudget returns a budget with the given number of bytes.
func NewBudget(bytes int64) *Budget { return &Budget{left: bytes} }

// Add changes the budget by bytes, which may be negative.
func (b *Budget) Add(bytes int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.left += bytes
}

// Hook takes the bytes of each write from the budget.
func (b *Budget) Hook(op Op) error {
	if op.Kind != OpWrite {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if int64(op.Len) <= b.left {
		b.left -= int64(op.Len)
		return nil
	}
	n := int(max(b.left, 0))
	b.left -= int64(n)
	return &ShortWrite{N: n, Err: syscall.ENOSPC}
}
