package main

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/vtop-log/vtop/internal/input"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/transport/tlsid"
)

const (
	// dialTime is how long an endpoint may take to answer before the next one is tried.
	dialTime = 2 * time.Second
	// askTime is the timeout for simple queries; askLong is the timeout for changes to the cluster.
	askTime = 10 * time.Second
	askLong = 50 * time.Second
)

// identity loads the TLS identity. It returns nil if no TLS flag is set, and an error if only some are set.
func (o *options) identity() (*tlsid.Identity, error) {
	if o.tls == (tlsid.Files{}) {
		return nil, nil
	}
	if o.tls.Cert == "" || o.tls.Key == "" || o.tls.CA == "" {
		return nil, usagef("--tls-cert, --tls-key and --tls-ca go together: give all three or none")
	}
	id, err := tlsid.Load(o.tls)
	var unknownCA x509.UnknownAuthorityError
	if errors.As(err, &unknownCA) {
		return nil, exitf(exitRefused,
			"%w: the nodes would reject this certificate; get one from the cluster's CA with vtopctl cert "+
				"issue NAME --operator", err)
	}
	return id, err
}

// endpoints splits --endpoint.
func (o *options) endpoints() ([]string, error) {
	var out []string
	for _, e := range input.Words(o.endpoint) {
		if scheme, rest, isURL := strings.Cut(e, "://"); isURL && (scheme == "https") == complete(o.tls) &&
			strings.HasPrefix(scheme, "http") {
			e = strings.TrimSuffix(rest, "/")
		}
		e, err := input.ListenAddress(withPort(e)) // a wildcard reaches this machine
		if err != nil {
			return nil, usagef("--endpoint: %w", err)
		}
		if !slices.Contains(out, e) {
			out = append(out, e)
		}
	}
	if len(out) == 0 {
		return nil, usagef("--endpoint %q names no endpoint: want HOST or HOST:PORT, or several with commas between them",
			o.endpoint)
	}
	return out, nil
}

// withPort adds the admin port's default to a host that has none.
func withPort(endpoint string) string {
	host := endpoint
	if strings.HasPrefix(host, "[") && strings.HasSuffix(host, "]") {
		host = host[1 : len(host)-1]
	}
	if _, err := netip.ParseAddr(host); err == nil || !strings.Contains(endpoint, ":") {
		return net.JoinHostPort(host, defaultPort)
	}
	return endpoint
}

// client returns the client for a call that must not be repeated.
func (o *options) client(ctx context.Context) (*adminapi.Client, error) {
	f, err := o.fleet()
	if err != nil {
		return nil, err
	}
	f.probe(ctx)
	endpoints, at := f.order()
	return f.client(endpoints[at]), nil
}

// probe selects the first endpoint whose node is ready, or else one that responds at all. Its timeout is short, so
// that a node that hangs does not use up the long timeout of the call that follows.
func (f *fleet) probe(ctx context.Context) {
	endpoints, first := f.order()
	if len(endpoints) == 1 {
		return
	}
	responded := false
	for i := range endpoints {
		at := (first + i) % len(endpoints)
		one, cancel := context.WithTimeout(ctx, dialTime)
		_, err := adminapi.ListTopics.Call(one, f.client(endpoints[at]), adminapi.None{})
		cancel()
		if !retryElsewhere(err) {
			f.answered(at)
			return
		}
		if !responded && hasCode(err, adminapi.CodeNotReady, adminapi.CodeUnavailable, adminapi.CodeTimeout) {
			responded = true
			f.answered(at)
		}
	}
}

// fleet holds the endpoints on which idempotent calls are retried. Any node can serve a call, and a node may fail
// during a long job. It is safe for concurrent use.
type fleet struct {
	id *tlsid.Identity
	// firstProbe runs before the first call that may be retried.
	firstProbe sync.Once

	mu        sync.Mutex
	endpoints []string
	clients   map[string]*adminapi.Client
	// at is the endpoint that answered last.
	at int
}

// fleet returns the nodes that the flags name.
func (o *options) fleet() (*fleet, error) {
	o.open.Do(func() {
		o.useFormerVariables()
		o.opened = &fleet{clients: map[string]*adminapi.Client{}}
		if o.opened.id, o.openErr = o.identity(); o.openErr == nil {
			o.opened.endpoints, o.openErr = o.endpoints()
		}
		if o.openErr != nil && len(o.variables) > 0 {
			o.openErr = fmt.Errorf("%w (set in the environment: %s)", o.openErr, strings.Join(o.variables, ", "))
		}
	})
	return o.opened, o.openErr
}

func (f *fleet) client(endpoint string) *adminapi.Client {
	f.mu.Lock()
	defer f.mu.Unlock()
	c := f.clients[endpoint]
	if c == nil {
		c = adminapi.NewClient(endpoint, f.id)
		f.clients[endpoint] = c
	}
	return c
}

// learn adds the admin ports of all nodes, if one of them answers.
func (o *options) learn(ctx context.Context) {
	nodes, err := ask(ctx, o, askTime, adminapi.ListNodes, adminapi.None{})
	if err != nil {
		return // the endpoints that were given remain
	}
	f := o.opened
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, n := range nodes {
		if n.AdminAddr != "" && n.State != "gone" && !slices.Contains(f.endpoints, n.AdminAddr) {
			f.endpoints = append(f.endpoints, n.AdminAddr)
		}
	}
}

// order returns the endpoints, and the index of the last one that responded.
func (f *fleet) order() (endpoints []string, at int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.endpoints), f.at
}

func (f *fleet) answered(at int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.at = at
}

// ask makes a call at one endpoint after the other; see try.
func ask[Req, Resp any](ctx context.Context, o *options, limit time.Duration, route adminapi.Route[Req, Resp],
	req Req) (Resp, error) {
	return try(ctx, o, limit, func(ctx context.Context, c *adminapi.Client) (Resp, error) {
		return route.Call(ctx, c, req)
	})
}

// try calls each endpoint in turn until a node can serve the call, starting with the last one that responded. limit
// is the timeout per endpoint. If all fail, it returns the most informative error.
func try[T any](ctx context.Context, o *options, limit time.Duration,
	call func(context.Context, *adminapi.Client) (T, error)) (none T, bestErr error) {
	f, err := o.fleet()
	if err != nil {
		return none, err
	}
	f.firstProbe.Do(func() { f.probe(ctx) })
	endpoints, first := f.order()
	for i := range endpoints {
		at := (first + i) % len(endpoints)
		one, cancel := context.WithTimeout(ctx, limit)
		v, err := call(one, f.client(endpoints[at]))
		cancel()
		if err == nil || ctx.Err() != nil || !retryElsewhere(err) {
			f.answered(at)
			return v, err
		}
		if bestErr == nil || hasCode(bestErr, adminapi.CodeUnreachable) && !hasCode(err, adminapi.CodeUnreachable) {
			bestErr = err
		}
	}
	return none, bestErr
}

// retryElsewhere reports whether the call might succeed on another node.
func retryElsewhere(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) ||
		hasCode(err, adminapi.CodeUnreachable, adminapi.CodeCertificate, adminapi.CodeNotReady, adminapi.CodeUnavailable,
			adminapi.CodeTimeout)
}

func hasCode(err error, codes ...adminapi.Code) bool {
	var e *adminapi.Error
	return errors.As(err, &e) && slices.Contains(codes, e.Code)
}
