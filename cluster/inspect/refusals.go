package inspect

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/diagnosis"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// refusalsTimeout limits the query for the refusals of other nodes, which can have several megabytes.
const refusalsTimeout = 5 * time.Second

// localRefusals returns the requests that this node has refused, or would have refused, because of the ACLs. It omits
// failed logins, because their claimed name can be a password that was typed into the wrong field.
func (a *Admin) localRefusals(context.Context, adminapi.None) (*adminapi.LocalRefusals, error) {
	n, err := a.attached()
	if err != nil {
		return nil, err
	}
	return aclRefusals(n.Self(), a.trail.Refusals()), nil
}

func aclRefusals(node vtop.NodeName, recent audit.Refusals) *adminapi.LocalRefusals {
	out := &adminapi.LocalRefusals{Node: string(node), Refusals: []adminapi.Refusal{},
		Incomplete: recent.Omitted[audit.WouldDeny]+recent.Omitted[audit.Denied] > 0}
	for _, e := range recent.Kinds {
		// No ACL would prevent a refusal that has no operation, or that has a reason of its own.
		if (e.Result == audit.WouldDeny || e.Result == audit.Denied) && e.Operation != "" && e.Reason == "" {
			kind, name, _ := strings.Cut(e.Resource, ":")
			out.Refusals = append(out.Refusals, adminapi.Refusal{Principal: e.Principal, Address: e.Address,
				Operation: e.Operation, OrCluster: e.OrCluster, ResourceType: kind, Name: name,
				Requests: []string{e.Request}, Count: e.Count, Last: e.Time})
		}
	}
	return out
}

func (a *Admin) listRefusals(ctx context.Context, n *cluster.Node, req adminapi.None) (*adminapi.Refusals, error) {
	locals, errs := callNodes(ctx, a, lookup.Members(n.State()), refusalsTimeout, adminapi.ListLocalRefusals,
		a.localRefusals, req)
	return remainingRefusals(n.State().Access(), locals, errs), nil
}

// remainingRefusals sums the refusals of all nodes, and omits those that the ACLs allow by now.
func remainingRefusals(access *fsm.Access, locals map[vtop.NodeName]*adminapi.LocalRefusals,
	errs map[vtop.NodeName]error) *adminapi.Refusals {
	out := &adminapi.Refusals{ACLStatus: *diagnosis.AclStatus(access), Refusals: []adminapi.Refusal{},
		Unknown: []adminapi.Reason{}}
	for name, err := range errs {
		out.Unknown = append(out.Unknown, adminapi.Reason{Subject: string(name), Message: "did not answer: " + err.Error()})
	}
	sums := map[[5]string]adminapi.Refusal{}
	for name, local := range locals {
		if local.Incomplete {
			out.Unknown = append(out.Unknown, adminapi.Reason{Subject: string(name),
				Message: "had more kinds of refusals than it can remember", Hint: "its audit log has the older ones"})
		}
		for _, r := range local.Refusals {
			var allowed bool
			if allowed, r.Denied = decide(access.ACLs(), r); allowed {
				continue
			}
			key := [...]string{r.Principal, r.ResourceType, r.Name, r.Operation, r.Address}
			sum := sums[key]
			r.OrCluster = "" // it can differ between the requests of a sum
			r.Requests = slices.Compact(slices.Sorted(slices.Values(slices.Concat(r.Requests, sum.Requests))))
			if r.Count += sum.Count; sum.Last.After(r.Last) {
				r.Last = sum.Last
			}
			sums[key] = r
		}
	}
	order := func(a, b [5]string) int { return slices.Compare(a[:], b[:]) }
	for _, key := range slices.SortedFunc(maps.Keys(sums), order) {
		out.Refusals = append(out.Refusals, sums[key])
	}
	slices.SortFunc(out.Unknown, func(a, b adminapi.Reason) int { return cmp.Compare(a.Subject, b.Subject) })
	return out
}

// decide reports whether the ACLs would allow a refused request now, and otherwise whether an ACL denies it.
func decide(acls *acl.Set, r adminapi.Refusal) (allowed, denied bool) {
	op, opErr := acl.ParseOperation(r.Operation)
	t, typeErr := acl.ParseResourceType(r.ResourceType)
	if opErr != nil || typeErr != nil {
		return false, false
	}
	host, _ := netip.ParseAddr(r.Address) // an invalid address matches only the ACLs for all hosts
	client := acl.Client{Principal: r.Principal, Host: host}
	onCluster, err := acl.ParseOperation(r.OrCluster)
	if err == nil && acls.Allows(client, onCluster, acl.Cluster, acl.ClusterName) ||
		op == acl.IdempotentWrite && acls.AllowsSome(client, acl.Write, acl.Topic) {
		return true, false
	}
	allowed, denied = acls.Decide(client, op, t, r.Name)
	return allowed && !denied, denied
}
