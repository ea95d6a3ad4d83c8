// Package waiting records what a command is waiting for, so that the command can say so when a wait gets long. The code
// that waits calls For, and needs no clock and no output of its own. For does nothing with a context that has no List.
package waiting

import (
	"context"
	"slices"
	"sync"
	"time"
)

// retryGap is how soon after a failure the next wait counts as its continuation. So several short attempts, such as one
// at each node, add up to one long wait.
const retryGap = time.Second

// Wait is one thing that a command is waiting for.
type Wait struct {
	// What completes the phrase "waiting for".
	What  string
	Since time.Time
	// Change says that the command has asked for a change, which can take effect even if the command stops waiting.
	Change bool
}

// List has the open waits of one command. It is safe for concurrent use.
type List struct {
	mu   sync.Mutex
	open []*Wait
	// last is the wait that has ended last. failedAt is when it did, unless it was answered.
	last     Wait
	failedAt time.Time
	// explainedAt is the time of the last call of Explained.
	explainedAt time.Time
}

type listKey struct{}

// With returns a context whose waits are recorded in l. With nil, they are not recorded.
func With(ctx context.Context, l *List) context.Context { return context.WithValue(ctx, listKey{}, l) }

// For records a wait, until the caller reports how it has ended.
func For(ctx context.Context, what string) (ended func(answered bool)) {
	return begin(ctx, Wait{What: what})
}

// ForChange is For after a request that changes something.
func ForChange(ctx context.Context, what string) (ended func(answered bool)) {
	return begin(ctx, Wait{What: what, Change: true})
}

func begin(ctx context.Context, w Wait) func(bool) {
	l, _ := ctx.Value(listKey{}).(*List)
	if l == nil {
		return func(bool) {}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if w.Since = time.Now(); w.Since.Sub(l.failedAt) < retryGap {
		w.Since = l.last.Since
	}
	l.open = append(l.open, &w)
	return func(answered bool) { l.end(&w, answered) }
}

func (l *List) end(w *Wait, answered bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open = slices.DeleteFunc(l.open, func(other *Wait) bool { return other == w })
	if l.last, l.failedAt = *w, time.Now(); answered {
		l.failedAt = time.Time{}
	}
}

// Longest returns the open wait that began first. Its Change is true if that of any open wait is.
func (l *List) Longest() (longest Wait, found bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.open) == 0 {
		return Wait{}, false
	}
	longest = *slices.MinFunc(l.open, func(a, b *Wait) int { return a.Since.Compare(b.Since) })
	longest.Change = slices.ContainsFunc(l.open, func(w *Wait) bool { return w.Change })
	return longest, true
}

// Unanswered is Longest, but between two attempts it returns the one that has just failed.
func (l *List) Unanswered() (w Wait, found bool) {
	if w, found = l.Longest(); found {
		return w, true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.failedAt) < retryGap {
		return l.last, true
	}
	return Wait{}, false
}

// Explained records that the caller has just said why the command waits, so that the command need not.
func Explained(ctx context.Context) {
	if l, _ := ctx.Value(listKey{}).(*List); l != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.explainedAt = time.Now()
	}
}

// ExplainedAt returns the time of the last call of Explained.
func (l *List) ExplainedAt() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.explainedAt
}
