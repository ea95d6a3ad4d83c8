package meta

import (
	"context"
	"sync"
)

// latch is set once and never unset.
type latch struct {
	once sync.Once
	ch   chan struct{}
}

func newLatch() *latch { return &latch{ch: make(chan struct{})} }

func (l *latch) set() { l.once.Do(func() { close(l.ch) }) }

func (l *latch) isSet() bool {
	select {
	case <-l.ch:
		return true
	default:
		return false
	}
}

// waitClosed returns nil when ch is closed, or the cause of the context that ended first.
func waitClosed(ctx, owner context.Context, ch <-chan struct{}) error {
	select {
	case <-ch:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-owner.Done():
		return context.Cause(owner)
	}
}
