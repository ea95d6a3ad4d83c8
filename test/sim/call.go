package sim

import (
	"context"
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/test/simnet"
	"github.com/vtop-log/vtop/transport"
)

const (
	// callTimeout bounds a call whose caller has no deadline.
	callTimeout = 10 * time.Second
	// lostCall is the probability that a request is lost, and also that a response is lost.
	lostCall = 0.004
)

// exchange simulates one call from a process to a node. The request may be lost or duplicated, and the response may
// be lost. serve runs in the called process.
func exchange[A any](ctx context.Context, p *process, to vtop.NodeName,
	serve func(context.Context, *process) (A, error)) (A, error) {
	var none A
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	n, from, dest := p.host.world.net, p.name(), string(to)
	if err := n.Carry(ctx, from, dest); err != nil {
		return none, fmt.Errorf("%w: %s: %w", transport.ErrUnreachable, to, err)
	}
	q := p.host.world.process(to)
	if p.dead.Load() || q == nil {
		return none, fmt.Errorf("%w: %s: connection refused", transport.ErrUnreachable, to)
	}
	if n.Chance(from, dest, lostCall) {
		return none, fmt.Errorf("%w: the request to %s was lost", transport.ErrCut, to)
	}
	if n.Chance(from, dest, 0.02) { // a delayed duplicate, whose response is dropped
		late := n.Delay(from, dest) + n.Delay(from, dest)*20
		q.spawn(func(ctx context.Context) {
			if simnet.Sleep(ctx, late) == nil {
				_, _ = serve(ctx, q)
			}
		})
	}
	type result struct {
		a   A
		err error
	}
	done := make(chan result, 1)
	deadline, _ := ctx.Deadline()
	ok := q.spawn(func(own context.Context) {
		own, cancel := context.WithDeadline(own, deadline)
		defer cancel()
		a, err := serve(own, q)
		if !q.dead.Load() {
			done <- result{a, wireError(q, err)}
		}
	})
	if !ok {
		return none, fmt.Errorf("%w: %s: connection refused", transport.ErrUnreachable, to)
	}
	select {
	case r := <-done:
		if n.Chance(from, dest, lostCall) {
			return none, fmt.Errorf("%w: the response of %s was lost", transport.ErrCut, to)
		}
		if err := n.Carry(ctx, dest, from); err != nil {
			return none, fmt.Errorf("%w: %s: %w", vtop.ErrTimeout, to, err)
		}
		return r.a, r.err
	case <-q.ctx.Done():
		_ = simnet.Sleep(ctx, n.Delay(dest, from)) // the next line returns the error
		return none, fmt.Errorf("%w: %s died", transport.ErrCut, to)
	case <-ctx.Done():
		return none, fmt.Errorf("%w: %s: %w", vtop.ErrTimeout, to, context.Cause(ctx))
	}
}

// wireError converts an error as package transport does when it crosses the network.
func wireError(q *process, err error) error {
	if err == nil {
		return nil
	}
	return transport.RefusalOf(transport.RefuseFollow(q.host.name, 0, 0, 0, err))
}

// spawn runs fn in a goroutine that the process waits for on shutdown. It returns false if the process has ended.
func (p *process) spawn(fn func(context.Context)) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closing || p.dead.Load() {
		return false
	}
	p.wg.Go(func() { fn(p.ctx) })
	return true
}

// every runs fn each interval until ctx ends.
func every(ctx context.Context, d time.Duration, fn func()) {
	t := time.NewTicker(d)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			fn()
		case <-ctx.Done():
			return
		}
	}
}
