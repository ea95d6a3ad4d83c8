package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/vtop-log/vtop/transport/adminapi"
)

// printStatus prints what vtopctl status and vtopctl group list would.
func printStatus(ctx context.Context, at addresses, out io.Writer) error {
	status, err := callAdmin(ctx, at, adminapi.GetStatus, adminapi.None{})
	if err != nil {
		return fmt.Errorf("get the status: %w", err)
	}
	if _, err := fmt.Fprintf(out, "cluster: %s (%s)\n", status.Health, status.Summary); err != nil {
		return err
	}
	groups, err := callAdmin(ctx, at, adminapi.ListGroups, adminapi.None{})
	if err != nil {
		return fmt.Errorf("list the groups: %w", err)
	}
	for _, g := range groups {
		lag := "unknown"
		if g.LagKnown {
			lag = fmt.Sprint(g.Lag)
		}
		if _, err := fmt.Fprintf(out, "group %q: %d members, lag %s\n", g.Group, g.Members, lag); err != nil {
			return err
		}
	}
	return nil
}

// otherNodeMayHelp are the errors that say nothing about the request.
var otherNodeMayHelp = []adminapi.Code{adminapi.CodeUnreachable, adminapi.CodeTimeout, adminapi.CodeNotReady,
	adminapi.CodeUnavailable}

// callAdmin asks one node after the other, because each serves the entire admin API. A call that has timed out may
// have had its effect, so use this only for calls that can be repeated.
func callAdmin[Req, Resp any](ctx context.Context, at addresses, route adminapi.Route[Req, Resp],
	req Req) (resp Resp, err error) {
	for _, addr := range at.admin {
		client := adminapi.NewClient(addr, nil) // a cluster with TLS needs an identity from package tlsid
		attempt, cancel := context.WithTimeout(ctx, 15*time.Second)
		resp, err = route.Call(attempt, client, req)
		cancel()
		client.Close()
		if e, ok := errors.AsType[*adminapi.Error](err); !ok || !slices.Contains(otherNodeMayHelp, e.Code) {
			break
		}
	}
	return resp, err
}
