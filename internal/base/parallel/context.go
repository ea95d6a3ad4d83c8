package parallel

import (
	"context"
	"sync"
	"time"
)

// Each calls fn for all items, at most limit at a time, and stops at the first error.
func Each[T any](ctx context.Context, items []T, limit int, fn func(context.Context, T) error) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	For(len(items), limit, func(i int) {
		if ctx.Err() == nil {
			if err := fn(ctx, items[i]); err != nil {
				fail(err)
			}
		}
	})
	return context.Cause(ctx)
}

// Background runs each task on a goroutine. stop cancels them and waits.
func Background(ctx context.Context, tasks ...func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for _, task := range tasks {
		running.Go(func() { task(ctx) })
	}
	return func() {
		cancel()
		running.Wait()
	}
}

// While returns a context that ends soon after holds has become false. Call stop when it is no longer needed.
func While(ctx context.Context, holds func() bool) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	return ctx, Background(ctx, func(ctx context.Context) {
		defer cancel()
		for ticks := time.Tick(200 * time.Millisecond); ; {
			select {
			case <-ctx.Done():
				return
			case <-ticks:
				if !holds() {
					return
				}
			}
		}
	})
}

// Until returns a context that ends once useless has been true in checks consecutive checks, one every 100 ms. Unlike
// While, it starts no goroutine for work that ends before the first check. Call stop when it is no longer needed.
func Until(ctx context.Context, checks int, useless func() bool) (_ context.Context, stop func()) {
	const every = 100 * time.Millisecond
	ctx, cancel := context.WithCancel(ctx)
	first := time.AfterFunc(every, func() {
		defer cancel()
		for ticks, seen := time.Tick(every), 0; ctx.Err() == nil; {
			if seen++; !useless() {
				seen = 0
			} else if seen == checks {
				return
			}
			select {
			case <-ctx.Done():
			case <-ticks:
			}
		}
	})
	return ctx, func() {
		first.Stop()
		cancel()
	}
}
