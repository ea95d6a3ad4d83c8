package inspect

import (
	"errors"
	"slices"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// The refusals of all nodes are summed. Those that no ACL could prevent are omitted, and a node that did not answer is
// listed (I12).
func TestRefusals_AreSummedOverNodes(t *testing.T) {
	trail := audit.New(hclog.NewNullLogger())
	defer trail.Flush()
	for _, e := range []audit.Event{
		{Principal: "User:ann", Request: "Produce", Operation: "Write", Resource: "Topic:a", Result: audit.WouldDeny},
		{Principal: "User:hunter2", Request: "SaslAuthenticate", Result: audit.Unauthenticated},
		{Principal: "Operator:bob", Request: "POST /v1/topics", Resource: "Topic:a", Result: audit.Denied},
		{Principal: "User:ann", Request: "Produce", Operation: "Write", Resource: "Topic:" + audit.Topic,
			Result: audit.Denied, Reason: "the audit topic is read-only"},
	} {
		trail.Refusal(e)
	}
	locals := map[vtop.NodeName]*adminapi.LocalRefusals{
		"n1": aclRefusals("n1", trail.Refusals()), "n2": aclRefusals("n2", trail.Refusals())}
	got := remainingRefusals(fsm.NewState().Access(), locals, map[vtop.NodeName]error{"n3": errors.New("timeout")})
	if len(got.Refusals) != 1 || got.Refusals[0].Principal != "User:ann" || got.Refusals[0].Count != 2 ||
		!slices.Equal(got.Refusals[0].Requests, []string{"Produce"}) {
		t.Errorf("refusals %+v, want 2 of User:ann", got.Refusals)
	}
	if len(got.Unknown) != 1 || got.Unknown[0].Subject != "n3" {
		t.Errorf("unknown %+v, want n3", got.Unknown)
	}
}

func TestRefusals_AreDecidedWithThePresentACLs(t *testing.T) {
	set := acl.NewSet()
	for _, e := range []acl.Entry{
		{Type: acl.Cluster, Name: acl.ClusterName, Operation: acl.Create, Permission: acl.Allow},
		{Type: acl.Topic, Name: "a", Operation: acl.Write, Permission: acl.Allow},
		{Type: acl.Topic, Name: "b", Operation: acl.Write, Permission: acl.Deny},
	} {
		e.Principal, e.Host, e.Pattern = "User:ann", acl.Wildcard, acl.Literal
		set.Add(e)
	}
	for _, c := range []struct {
		operation, orCluster, kind, name string
		allowed, denied                  bool
	}{
		{"Write", "", "Topic", "a", true, false},
		{"Write", "", "Topic", "b", false, true},
		{"Write", "", "Topic", "c", false, false},
		{"Create", "Create", "Topic", "c", true, false},
		{"Create", "", "Topic", "c", false, false},
		{"IdempotentWrite", "", "Cluster", acl.ClusterName, true, false},
	} {
		allowed, denied := decide(set, adminapi.Refusal{Principal: "User:ann", Address: "10.0.0.1",
			Operation: c.operation, OrCluster: c.orCluster, ResourceType: c.kind, Name: c.name})
		if allowed != c.allowed || denied != c.denied {
			t.Errorf("%+v: got allowed = %t, denied = %t", c, allowed, denied)
		}
	}
}
