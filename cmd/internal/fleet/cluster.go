package fleet

import (
	"context"
	"errors"
	"net"
	"slices"
	"time"

	"github.com/vtop-log/vtop/internal/base/waiting"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// An address that a node advertises, or that was remembered, may lead to another cluster: through a tunnel, or because
// the port has been reused. This file keeps a fleet in one cluster. The check runs before each new connection, so it
// also notices a change while a command runs.

// identifyTime limits the question for the cluster's id. A node that can't reach others needs about two seconds.
const identifyTime = 4 * time.Second

// Pinned returns a fleet that calls only the nodes of one cluster. spare has further addresses to try.
func Pinned(clusterID string, endpoints, spare []string, id *tlsid.Identity) *Fleet {
	f := New(endpoints, id)
	f.clusterID, f.pinned = clusterID, true
	f.add(clusterID, spare)
	return f
}

// Learn adds the admin ports of all nodes, if one of them answers. Otherwise the endpoints that were given remain.
func (f *Fleet) Learn(ctx context.Context) {
	nodes, err := Ask(ctx, f, AskTime, adminapi.ListNodes, adminapi.None{})
	if err != nil {
		return
	}
	if clusterID, err := f.ClusterID(ctx); err == nil {
		f.Add(clusterID, nodes)
	}
}

// Add adds the admin ports of a cluster's nodes, unless the fleet belongs to another cluster.
func (f *Fleet) Add(clusterID string, nodes []adminapi.Node) { f.add(clusterID, adminAddrs(nodes)) }

func (f *Fleet) add(clusterID string, addrs []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if clusterID == "" || f.clusterID != "" && f.clusterID != clusterID {
		return
	}
	f.clusterID = clusterID
	for _, addr := range addrs {
		if !slices.Contains(f.endpoints, addr) {
			f.endpoints = append(f.endpoints, addr)
		}
	}
}

// adminAddrs returns the admin addresses of the nodes that have not been removed.
func adminAddrs(nodes []adminapi.Node) (addrs []string) {
	for _, n := range nodes {
		if n.AdminAddr != "" && n.State != "gone" {
			addrs = append(addrs, n.AdminAddr)
		}
	}
	return addrs
}

// ClusterID asks a node for the id of its cluster. That is empty if the node is in no cluster yet.
func (f *Fleet) ClusterID(ctx context.Context) (string, error) {
	return Try(ctx, f, identifyTime, clusterOf)
}

// clusterOf asks for the backups first. Only they and the status have the id, and the status asks all nodes.
func clusterOf(ctx context.Context, c *adminapi.Client) (string, error) {
	backups, err := adminapi.GetBackups.Call(ctx, c, adminapi.None{})
	if err == nil {
		return backups.ClusterID, nil
	} else if !HasCode(err, adminapi.CodeNotReady, adminapi.CodeNotFound) { // the latter from a release without backups
		return "", err
	}
	status, err := adminapi.GetStatus.Call(ctx, c, adminapi.None{})
	if err != nil {
		return "", err
	}
	return status.ClusterID, nil
}

// clusterAt is clusterOf on a connection of its own.
func clusterAt(ctx context.Context, addr string, id *tlsid.Identity) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, identifyTime)
	defer cancel()
	c := adminapi.NewClient(addr, id)
	defer c.Close()
	return clusterOf(ctx, c)
}

// admit returns an error if a call must not go to addr. RetryElsewhere accepts it.
func (f *Fleet) admit(ctx context.Context, addr string) error {
	f.mu.Lock()
	want, given, pinned := f.clusterID, slices.Contains(f.given, addr), f.pinned
	f.mu.Unlock()
	if want == "" || given && !pinned {
		return nil
	}
	got, err := clusterAt(waiting.With(ctx, nil), addr, f.id) // a dial can outlive its call
	switch {
	case err == nil && got == want:
		return nil
	case err != nil && given, HasCode(err, adminapi.CodeUnreachable):
		return err
	case err != nil: // Try then prefers the error of an address that the user knows
		return adminapi.Errorf(adminapi.CodeUnreachable, "%v", err)
	case !given:
		return adminapi.Errorf(adminapi.CodeUnreachable, "the node at %s is not in cluster %s", addr, want)
	case got == "":
		return adminapi.Errorf(adminapi.CodeNotReady, "the node at %s is in no cluster yet, want cluster %s", addr, want).
			WithHint("vtopctl status --endpoint %s shows what it waits for", addr)
	}
	return &OtherClusterError{Addr: addr, Got: got, Want: want}
}

// OtherClusterError says that an endpoint of a pinned fleet leads to another cluster. No call was sent there.
type OtherClusterError struct{ Addr, Got, Want string }

func (e *OtherClusterError) Error() string {
	return "the node at " + e.Addr + " is in cluster " + e.Got + ", want cluster " + e.Want
}

func isOtherCluster(err error) bool { return errors.As(err, new(*OtherClusterError)) }

// Silent reports whether nothing responds at an endpoint. Any response counts, such as that of a port with other TLS
// settings, which may belong to another cluster.
func Silent(ctx context.Context, endpoint string, id *tlsid.Identity) bool {
	limited, cancel := context.WithTimeout(ctx, dialTime)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(limited, "tcp", endpoint)
	if err == nil {
		_ = conn.Close()
		c := adminapi.NewClient(endpoint, id)
		defer c.Close()
		_, _ = adminapi.HealthPage.Get(limited, c)
	}
	return ctx.Err() == nil && (err != nil || limited.Err() != nil)
}

// Endpoint returns the address that gets the next call.
func (f *Fleet) Endpoint() string {
	endpoints, at := f.order()
	return endpoints[at]
}
