// Package fleet calls the admin API through whichever node responds. vtopctl and the console use it.
package fleet

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/transport/tlsid"
)

const (
	// dialTime is how long an endpoint may take to answer before the next one is tried.
	dialTime = 2 * time.Second
	// probeTimeout limits the attempt to reach the nodes that the cluster cannot reach.
	probeTimeout = time.Second
	// AskTime is the timeout for simple queries; AskLong is the timeout for changes to the cluster.
	AskTime = 10 * time.Second
	AskLong = 50 * time.Second
)

// Fleet holds the endpoints on which idempotent calls are retried. Any node can serve a call, and a node may fail
// during a long job. It is safe for concurrent use.
type Fleet struct {
	id *tlsid.Identity
	// firstProbe runs before the first call that may be retried.
	firstProbe sync.Once

	mu        sync.Mutex
	endpoints []string
	clients   map[string]*adminapi.Client
	// at is the endpoint that answered last.
	at int
	// given are the endpoints that the user has named. All other addresses must belong to the cluster clusterID, once
	// that is known. If pinned is true, so must the given ones.
	given     []string
	clusterID string
	pinned    bool
}

// New returns a fleet of at least one admin address. id is nil without TLS.
func New(endpoints []string, id *tlsid.Identity) *Fleet {
	return &Fleet{id: id, endpoints: slices.Clone(endpoints), given: endpoints,
		clients: map[string]*adminapi.Client{}}
}

// MayChange reports whether the certificate has the role admin. Without TLS, every client has it.
func (f *Fleet) MayChange() bool { return f.id == nil || f.id.Subject().Role == tlsid.Operator }

// Ready returns the client for a call that must not be repeated.
func (f *Fleet) Ready(ctx context.Context) *adminapi.Client {
	f.probe(ctx)
	endpoints, at := f.order()
	return f.Client(endpoints[at])
}

// probe selects the first endpoint whose node is ready, or else one that responds at all. Its timeout is short, so
// that a node that hangs does not use up the long timeout of the call that follows.
func (f *Fleet) probe(ctx context.Context) {
	endpoints, first := f.order()
	if len(endpoints) == 1 {
		return
	}
	responded := false
	for i := range endpoints {
		at := (first + i) % len(endpoints)
		one, cancel := context.WithTimeout(ctx, dialTime)
		_, err := adminapi.ListTopics.Call(one, f.Client(endpoints[at]), adminapi.None{})
		cancel()
		if !RetryElsewhere(err) {
			f.answered(at)
			return
		}
		if !responded && HasCode(err, adminapi.CodeNotReady, adminapi.CodeUnavailable, adminapi.CodeTimeout) {
			responded = true
			f.answered(at)
		}
	}
}

// Client returns the client of one admin address.
func (f *Fleet) Client(endpoint string) *adminapi.Client {
	f.mu.Lock()
	defer f.mu.Unlock()
	c := f.clients[endpoint]
	if c == nil {
		c = adminapi.NewClient(endpoint, f.id)
		c.Admit = func(ctx context.Context) error { return f.admit(ctx, endpoint) }
		f.clients[endpoint] = c
	}
	return c
}

// order returns the endpoints, and the index of the last one that responded.
func (f *Fleet) order() (endpoints []string, at int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.endpoints), f.at
}

func (f *Fleet) answered(at int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.at = at
}

// askLast starts the next call at the endpoint after the given one.
func (f *Fleet) askLast(endpoint string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if i := slices.Index(f.endpoints, endpoint); i >= 0 {
		f.at = (i + 1) % len(f.endpoints)
	}
}

// Ask makes a call at one endpoint after the other; see Try.
func Ask[Req, Resp any](ctx context.Context, f *Fleet, limit time.Duration, route adminapi.Route[Req, Resp],
	req Req) (Resp, error) {
	return Try(ctx, f, limit, func(ctx context.Context, c *adminapi.Client) (Resp, error) {
		return route.Call(ctx, c, req)
	})
}

// Try calls each endpoint in turn until a node can serve the call, starting with the last one that responded. limit
// is the timeout per endpoint. If all fail, it returns the most informative error.
func Try[T any](ctx context.Context, f *Fleet, limit time.Duration,
	call func(context.Context, *adminapi.Client) (T, error)) (none T, bestErr error) {
	f.firstProbe.Do(func() { f.probe(ctx) })
	endpoints, first := f.order()
	for i := range endpoints {
		at := (first + i) % len(endpoints)
		one, cancel := context.WithTimeout(ctx, limit)
		v, err := call(one, f.Client(endpoints[at]))
		cancel()
		if err == nil || ctx.Err() != nil || !RetryElsewhere(err) {
			f.answered(at)
			return v, err
		}
		if bestErr == nil || HasCode(bestErr, adminapi.CodeUnreachable) && !HasCode(err, adminapi.CodeUnreachable) {
			bestErr = err
		}
	}
	return none, bestErr
}

// RetryElsewhere reports whether the call might succeed on another node.
func RetryElsewhere(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || isOtherCluster(err) ||
		HasCode(err, adminapi.CodeUnreachable, adminapi.CodeCertificate, adminapi.CodeNotReady, adminapi.CodeUnavailable,
			adminapi.CodeTimeout)
}

// HasCode reports whether err is an error of a node with one of the codes.
func HasCode(err error, codes ...adminapi.Code) bool {
	var e *adminapi.Error
	return errors.As(err, &e) && slices.Contains(codes, e.Code)
}

// ProbeUnreachable returns the nodes that the cluster cannot reach but vtopctl can. The cluster alone cannot
// distinguish a machine that is off from one behind a broken network.
func (f *Fleet) ProbeUnreachable(ctx context.Context, nodes []adminapi.Node) []string {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	running := make([]string, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		if n.Condition != adminapi.NodeUnreachable {
			continue
		}
		wg.Go(func() {
			client := adminapi.NewClient(n.AdminAddr, f.id) // the storage id identifies the node
			defer client.Close()
			l, err := adminapi.GetLocal.Call(ctx, client, adminapi.LocalRequest{})
			if err == nil && l.StorageID == n.StorageID {
				running[i] = n.Name
			}
		})
	}
	wg.Wait()
	return slices.DeleteFunc(running, func(name string) bool { return name == "" })
}

// KafkaAddrs returns the Kafka addresses of the nodes that are alive, or else of all nodes.
func KafkaAddrs(nodes []adminapi.Node) (addrs []string) {
	var down []string
	for _, n := range nodes {
		if n.Alive {
			addrs = append(addrs, n.KafkaAddr)
		} else if n.KafkaAddr != "" {
			down = append(down, n.KafkaAddr)
		}
	}
	if len(addrs) == 0 {
		addrs = down
	}
	return addrs
}
