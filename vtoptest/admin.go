package vtoptest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/credential"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// CreateTopic creates a topic, and returns once all its ranges have leaders. Each range has three replicas, or one on a
// single node. A setting has the form "cleanup.policy=compact".
func (c *Cluster) CreateTopic(t testing.TB, name string, ranges int, settings ...string) {
	t.Helper()
	goal := fmt.Sprintf("create topic %q", name)
	if ranges < 1 {
		t.Fatalf("vtoptest: %s: %d ranges: want 1 or more", goal, ranges)
	}
	req := adminapi.CreateTopicRequest{Name: name, Ranges: ranges, Config: map[string]string{}}
	for _, setting := range settings {
		key, value, ok := strings.Cut(setting, "=")
		if !ok {
			t.Fatalf("vtoptest: %s: setting %q: want NAME=VALUE", goal, setting)
		}
		req.Config[key] = value
	}
	create(t, c, goal, adminapi.CreateTopic, req)
	for index := range int32(ranges) {
		c.await(t, goal, func() error {
			_, _, err := c.leader(name, index)
			return err
		})
	}
}

// CreateUser creates a user who can log in with SCRAM-SHA-256, SCRAM-SHA-512 or PLAIN, without TLS. ACLs are off, so
// the user may do everything.
func (c *Cluster) CreateUser(t testing.TB, name, password string) {
	t.Helper()
	goal, req := fmt.Sprintf("create user %q", name), adminapi.PasswordRequest{Name: name}
	for _, mechanism := range credential.Mechanisms {
		keys, err := credential.New(mechanism, password)
		if err != nil {
			t.Fatalf("vtoptest: %s: %v", goal, err)
		}
		req.Credentials = append(req.Credentials, keys)
	}
	create(t, c, goal, adminapi.CreateUser, adminapi.CreateUserRequest{PasswordRequest: req})
}

// create repeats a call that creates something, until that exists.
func create[Req, Resp any](t testing.TB, c *Cluster, goal string, route adminapi.Route[Req, Resp], req Req) {
	t.Helper()
	mayExist := false // because of an earlier call whose outcome is unknown
	c.await(t, goal, func() error {
		err := call(c, route, req)
		answer, called := errors.AsType[*adminapi.Error](err)
		if called && answer.Code == adminapi.CodeExists && mayExist {
			return nil
		}
		mayExist = mayExist || called
		return err
	})
}

// refusals are the answers that a retry would get again.
var refusals = []adminapi.Code{adminapi.CodeInvalid, adminapi.CodeExists, adminapi.CodeNotFound,
	adminapi.CodeNotAllowed}

// call makes a call of the admin API on a live node, if the cluster has recovered from the last fault.
func call[Req, Resp any](c *Cluster, route adminapi.Route[Req, Resp], req Req) error {
	if err := c.whyUnsettled(); err != nil {
		return err
	}
	at := max(0, slices.IndexFunc(c.nodes, func(n *Node) bool { return n.live() != nil }))
	client := adminapi.NewClient(c.nodes[at].settings.AdminAddr, nil)
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), patience/2) // a test's context has ended in its cleanups
	defer cancel()
	_, err := route.Call(ctx, client, req)
	if answer, ok := errors.AsType[*adminapi.Error](err); ok && slices.Contains(refusals, answer.Code) {
		return permanent{err}
	}
	return err
}
