package meta

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/vtop-log/vtop/loglimit"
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

// waitFor reports what the node is waiting for, in its status and in the log.
func (m *Meta) waitFor(log *loglimit.Repeats, text string, args ...any) {
	status := text
	for i := 0; i+1 < len(args); i += 2 {
		status += fmt.Sprintf("; %v: %v", args[i], args[i+1])
	}
	m.setStatus(status)
	log.Warn(text, args...)
}

// retry calls try until it is done or fails, with growing pauses. It ends when the node closes.
func (m *Meta) retry(try func(log *loglimit.Repeats) (done bool, err error)) error {
	pause, log := wait.Backoff{Min: 50 * time.Millisecond, Max: 2 * time.Second}, loglimit.NewRepeats(m.log)
	for {
		if done, err := try(log); done || err != nil {
			return err
		}
		if err := pause.Sleep(m.ctx); err != nil {
			return err
		}
	}
}
