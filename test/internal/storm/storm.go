// Package storm overloads the Raft group with many clients, each of which sends one request after the other. The
// clients are plain connections, so that thousands fit into one process. They retry a refusal immediately, which is
// worse than any library does.
package storm

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/vtop-log/vtop/wait"
)

// Config describes a storm. All fields but Login are required.
type Config struct {
	Seeds []string
	Way   Way
	// Name is the client id, and the prefix of groups and transactional ids.
	Name    string
	Clients int
	// Topic has at least Ranges ranges, and that is the size of a request.
	Topic  string
	Ranges int32
	Login  *Login
}

// Storm is safe for concurrent use.
type Storm struct {
	cfg    Config
	cancel context.CancelFunc
	wg     sync.WaitGroup

	passed, refused, served atomic.Int64

	mu     sync.Mutex
	failed map[string]int
}

// Start starts the clients. They stop with the test at the latest.
func Start(t testing.TB, cfg Config) *Storm {
	ctx, cancel := context.WithCancel(context.Background())
	s := &Storm{cfg: cfg, cancel: cancel, failed: map[string]int{}}
	t.Cleanup(s.Stop)
	for i := range cfg.Clients {
		c := &client{Config: &s.cfg, index: i, id: fmt.Sprintf("%s-%d", cfg.Name, i)}
		s.wg.Go(func() { s.run(ctx, c) })
	}
	return s
}

// Stop closes all connections without waiting for their responses.
func (s *Storm) Stop() {
	s.cancel()
	s.wg.Wait()
}

// Passed counts the operations that have succeeded, and Refused the requests that were refused because of overload.
func (s *Storm) Passed() int64  { return s.passed.Load() }
func (s *Storm) Refused() int64 { return s.refused.Load() }

// Served counts the clients of which an operation has succeeded.
func (s *Storm) Served() int { return int(s.served.Load()) }

// Failures counts all other errors by their text.
func (s *Storm) Failures() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.failed)
}

func (s *Storm) run(ctx context.Context, c *client) {
	const reconnectPause = 100 * time.Millisecond
	for ctx.Err() == nil {
		err := s.session(ctx, c)
		if c.disconnect(); ctx.Err() != nil {
			return
		}
		if code, is := errors.AsType[*kerr.Error](err); is {
			err = errors.New(code.Message)
		} else {
			err = errors.New("no response")
		}
		s.mu.Lock()
		s.failed[err.Error()]++
		s.mu.Unlock()
		_ = wait.Sleep(ctx, reconnectPause) // the loop checks ctx
	}
}

// session returns the first error that is not a refusal.
func (s *Storm) session(ctx context.Context, c *client) error {
	c.refused = &s.refused
	operation, err := ways[c.Way](ctx, c)
	for err == nil {
		if err = operation(); err == nil {
			s.passed.Add(1)
			if c.passed++; c.passed == 1 {
				s.served.Add(1)
			}
		}
	}
	return err
}
