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
	"time"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/transport/tlsid"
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
	return splitEndpoints(o.endpoint, o.tls.Cert != "" && o.tls.Key != "" && o.tls.CA != "")
}

func splitEndpoints(list string, withTLS bool) ([]string, error) {
	var out []string
	for _, e := range input.Words(list) {
		if scheme, rest, isURL := strings.Cut(e, "://"); isURL && (scheme == "https") == withTLS &&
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
			list)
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
	return f.Ready(ctx), nil
}

// fleet returns the nodes that the flags name.
func (o *options) fleet() (*fleet.Fleet, error) {
	f, err := o.connect()
	if err == nil && o.cmd != nil {
		o.usesAdmin.Store(true)
		o.nameCluster(o.risk)
	}
	return f, err
}

// connect is fleet without a word about the cluster.
func (o *options) connect() (*fleet.Fleet, error) {
	o.open.Do(func() {
		if o.opened, o.openErr = o.openFleet(); o.openErr == nil || o.target.err != nil {
			return
		}
		if t := &o.target; len(t.variables) > 0 {
			o.openErr = fmt.Errorf("%w (set in the environment: %s)", o.openErr, strings.Join(t.variables, ", "))
		} else if t.Profile != nil {
			o.openErr = fmt.Errorf("%w (with profile %s)", o.openErr, t.Profile.Name)
		}
	})
	return o.opened, o.openErr
}

func (o *options) openFleet() (*fleet.Fleet, error) {
	if err := o.checkTarget(); err != nil {
		return nil, err
	}
	if p := o.target.Profile; p != nil && o.endpoint == "" && !o.target.named {
		return nil, usagef("the command needs an admin port, but has only Kafka addresses: add one with vtopctl "+
			"profile set %s --endpoint HOST", p.Name)
	}
	id, err := o.identity()
	if err != nil {
		return nil, err
	}
	endpoints, err := o.endpoints()
	if err != nil {
		return nil, err
	}
	return o.newFleet(endpoints, id), nil
}

// learn adds the admin ports of all nodes, if the flags are valid and a node answers.
func (o *options) learn(ctx context.Context) {
	if f, err := o.fleet(); err == nil {
		f.Learn(ctx)
	}
}

// ask is fleet.Ask for the nodes that the flags name.
func ask[Req, Resp any](ctx context.Context, o *options, limit time.Duration, route adminapi.Route[Req, Resp],
	req Req) (none Resp, _ error) {
	f, err := o.fleet()
	if err != nil {
		return none, err
	}
	return fleet.Ask(ctx, f, limit, route, req)
}
