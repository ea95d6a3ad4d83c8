package dev

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop/internal/base/freeport"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

const (
	readyLimit    = 60 * time.Second
	readyInterval = 10 * time.Millisecond
)

// awaitReady returns when every node says that it is ready. A program acts on the line of JSON immediately, so that
// line also waits until each node knows that the cluster is complete.
func (c *cluster) awaitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, readyLimit)
	defer cancel()
	checks := []func(context.Context, *member) error{whyNotReady}
	if c.JSON != nil {
		checks = append(checks, c.whyIncomplete)
	}
	for _, check := range checks {
		for _, n := range c.nodes {
			if err := c.await(ctx, n, check); err != nil {
				return err
			}
		}
	}
	return nil
}

// await repeats a check of one node until it passes.
func (c *cluster) await(ctx context.Context, n *member, check func(context.Context, *member) error) error {
	var reason error
	for {
		err := check(ctx, n)
		if err == nil {
			return nil
		}
		if reason == nil || ctx.Err() == nil {
			reason = err
		}
		if err := wait.Sleep(ctx, readyInterval); errors.Is(err, context.DeadlineExceeded) {
			return fmt.Errorf("node %s was not ready within %s (%w)%s", n.name, readyLimit, reason, c.reasonOf(n))
		} else if err != nil {
			return err
		}
	}
}

func whyNotReady(ctx context.Context, n *member) error { return probe(ctx, n, "/readyz") }

// probe returns the text of any response other than 200 as an error.
func probe(ctx context.Context, n *member, path string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+freeport.Addr(n.admin)+path, nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, 4<<10))
	if err == nil && resp.StatusCode != http.StatusOK {
		return errors.New(strings.TrimSpace(string(text)))
	}
	return err
}

// whyIncomplete returns nil if, as far as n knows, a new topic can have a replica on every node, and any node can fail.
func (c *cluster) whyIncomplete(ctx context.Context, n *member) error {
	if err := probe(ctx, n, "/readyz?caught-up"); err != nil || len(c.nodes) == 1 {
		return err
	}
	admin := adminapi.NewClient(freeport.Addr(n.admin), nil)
	defer admin.Close()
	known, err := adminapi.ListNodes.Call(ctx, admin, adminapi.None{})
	if err != nil {
		return err
	}
	return whyMissing(c.nodes, known)
}

// whyMissing returns nil if all nodes are alive at the addresses of this run, and enough of them are Raft voters.
func whyMissing(nodes []*member, known []adminapi.Node) error {
	voters := 0
	for _, n := range nodes {
		at := slices.IndexFunc(known, func(k adminapi.Node) bool { return k.Name == n.name })
		if at < 0 || !known[at].Alive || known[at].AdminAddr != freeport.Addr(n.admin) {
			return fmt.Errorf("it does not know yet that node %s is up", n.name)
		}
		if role := known[at].RaftRole; role == "leader" || role == "voter" {
			voters++
		}
	}
	if len(nodes) >= 3 && voters < 3 {
		return fmt.Errorf("the cluster has %s, want at least 3", phrase.Counted(voters, "Raft voter"))
	}
	return nil
}
