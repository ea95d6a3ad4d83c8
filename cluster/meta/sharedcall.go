package meta

import (
	"context"
	"sync"
	"time"

	"github.com/vtop-log/vtop/wait"
)

// sharedCall runs an operation once for many callers. A caller waits for the next run and gets its result. It can't
// use a run that has already started, because that run may miss entries that were committed before the call.
//
// There is no queue: a waiting caller adds no state and no work, and waits for at most two runs (I13).
type sharedCall[T any] struct {
	do func(context.Context) (T, error)
	// timeout limits one run, and pause is the time between two runs.
	timeout func() time.Duration
	pause   time.Duration
	wake    wait.Signal

	mu   sync.Mutex
	next *sharedRun[T]
}

type sharedRun[T any] struct {
	done  chan struct{} // closed when value and err are set
	value T
	err   error
}

func newSharedCall[T any](do func(context.Context) (T, error), timeout func() time.Duration,
	pause time.Duration) *sharedCall[T] {
	return &sharedCall[T]{do: do, timeout: timeout, pause: pause, wake: wait.NewSignal(),
		next: &sharedRun[T]{done: make(chan struct{})}}
}

// get returns the result of the next run. owner is the context that was passed to loop.
func (s *sharedCall[T]) get(ctx, owner context.Context) (none T, _ error) {
	s.mu.Lock()
	run := s.next
	s.wake.Send()
	s.mu.Unlock()
	if err := waitClosed(ctx, owner, run.done); err != nil {
		return none, err
	}
	return run.value, run.err
}

// loop runs the operation whenever callers are waiting, until ctx ends.
func (s *sharedCall[T]) loop(ctx context.Context) {
	for s.wake.Wait(ctx) {
		s.mu.Lock()
		run := s.next
		s.next = &sharedRun[T]{done: make(chan struct{})}
		select {
		case <-s.wake: // sent by a caller that shares this run
		default:
		}
		s.mu.Unlock()
		bounded, cancel := context.WithTimeout(ctx, s.timeout())
		run.value, run.err = s.do(bounded)
		cancel()
		close(run.done)
		if wait.Sleep(ctx, s.pause) != nil {
			return
		}
	}
}
