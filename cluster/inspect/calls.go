package inspect

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptrace"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// clientOf returns a client for the admin port of a node.
func (a *Admin) clientOf(state *fsm.State, name vtop.NodeName) (*adminapi.Client, error) {
	var address string
	if node, ok := state.Node(name); ok {
		address = node.Addresses.Admin
	} else if n := a.node.Load(); n != nil && n.Ready() != nil { // it may not have applied any metadata yet
		known, _ := n.Meta().NodeAddress(name)
		address = known.Admin
	}
	if address == "" {
		return nil, errors.New("no admin address is known")
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	c := a.clients[address]
	if c == nil {
		c = adminapi.NewClient(address, a.tls)
		a.clients[address] = c
	}
	return c, nil
}

// callNode calls a route on one node through its admin port. For this node it calls the function here directly.
func callNode[Req, Resp any](ctx context.Context, a *Admin, name vtop.NodeName, route adminapi.Route[Req, Resp],
	here func(context.Context, Req) (Resp, error), req Req) (out Resp, err error) {
	n, err := a.attached()
	if err != nil {
		return out, err
	}
	if name == n.Self() {
		return here(ctx, req)
	}
	c, err := a.clientOf(n.State(), name)
	if err != nil {
		return out, err
	}
	out, err = callNotingRefusal(ctx, c, route, req)
	if err != nil {
		return out, err
	}
	answered := name
	switch v := any(out).(type) {
	case *adminapi.StateHash:
		answered = vtop.NodeName(v.Node)
	case *adminapi.LocalRefusals:
		answered = vtop.NodeName(v.Node)
	case *adminapi.GossipKeyState:
		answered = vtop.NodeName(v.Node)
	}
	if answered != name {
		err = fmt.Errorf("the admin address of %s is in use by node %q", name, answered)
	}
	return out, err
}

// notListening is the error of a call whose connection was refused. It matches syscall.ECONNREFUSED.
type notListening struct{ error }

func (e notListening) Unwrap() []error { return []error{e.error, syscall.ECONNREFUSED} }

// callNotingRefusal is route.Call. It watches the connection, because an adminapi.Error does not keep its cause.
func callNotingRefusal[Req, Resp any](ctx context.Context, c *adminapi.Client, route adminapi.Route[Req, Resp],
	req Req) (Resp, error) {
	var refused atomic.Bool
	out, err := route.Call(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		ConnectDone: func(_, _ string, err error) { refused.Store(errors.Is(err, syscall.ECONNREFUSED)) },
	}), c, req)
	if err != nil && refused.Load() {
		err = notListening{err}
	}
	return out, err
}

// callNodes calls a route on several nodes at the same time, and waits for them at most as long as limit.
func callNodes[Req, Resp any](ctx context.Context, a *Admin, names []vtop.NodeName, limit time.Duration,
	route adminapi.Route[Req, Resp], here func(context.Context, Req) (Resp, error),
	req Req) (map[vtop.NodeName]Resp, map[vtop.NodeName]error) {
	return askAll(ctx, names, limit, func(ctx context.Context, name vtop.NodeName) (Resp, error) {
		out, err := callNode(ctx, a, name, route, here, req)
		if err != nil {
			a.log.Debug("node did not answer", "node", name, "error", err)
		}
		return out, err
	})
}

// askAll calls ask once for each distinct name, all at the same time, and returns the answers and the errors.
func askAll[T any](ctx context.Context, names []vtop.NodeName, limit time.Duration,
	ask func(context.Context, vtop.NodeName) (T, error)) (answers map[vtop.NodeName]T, errs map[vtop.NodeName]error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	answers, errs = map[vtop.NodeName]T{}, map[vtop.NodeName]error{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		wg.Go(func() {
			answer, err := ask(ctx, name)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				errs[name] = err
			} else {
				answers[name] = answer
			}
		})
	}
	wg.Wait()
	return answers, errs
}
