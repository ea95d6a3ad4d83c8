package meta

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/vtop-log/vtop/wait"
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

// repeatLog logs a warning that repeats at most every repeatEvery, and a new one immediately. It belongs to one
// goroutine.
type repeatLog struct {
	log  hclog.Logger
	last string
	at   time.Time
}

const repeatEvery = 15 * time.Second

func (r *repeatLog) warn(text string, args ...any) {
	key := text
	for _, a := range args {
		if s, ok := a.(string); ok {
			key += "\x00" + s
		}
	}
	if key == r.last && time.Since(r.at) < repeatEvery {
		return
	}
	r.last, r.at = key, time.Now()
	r.log.Warn(text, args...)
}

// waitFor reports what the node is waiting for, in its status and in the log.
func (m *Meta) waitFor(log *repeatLog, text string, args ...any) {
	status := text
	for i := 0; i+1 < len(args); i += 2 {
		status += fmt.Sprintf("; %v: %v", args[i], args[i+1])
	}
	m.setStatus(status)
	log.warn(text, args...)
}

// retry calls try until it is done or fails, with growing pauses. It ends when the node closes.
func (m *Meta) retry(try func(log *repeatLog) (done bool, err error)) error {
	pause, log := wait.Backoff{Min: 50 * time.Millisecond, Max: 2 * time.Second}, &repeatLog{log: m.log}
	for {
		if done, err := try(log); done || err != nil {
			return err
		}
		if err := pause.Sleep(m.ctx); err != nil {
			return err
		}
	}
}

// inParallel calls do for 0 to n-1, maxParallelAsks calls at a time, and returns when all have returned.
func inParallel(n int, do func(i int)) {
	var group errgroup.Group
	group.SetLimit(maxParallelAsks)
	for i := range n {
		group.Go(func() error { do(i); return nil })
	}
	_ = group.Wait() // no call fails
}
