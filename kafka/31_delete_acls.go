package kafka

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
)

// DeleteAcls: v1-3
//
//   - The ACLs that match any valid filter are removed in one step. The response lists the matches of each filter, and
//     is sent after all live nodes have applied the change.
//   - The filters see every ACL that was added before the request, through any node. If this node cannot make sure of
//     that, the request fails.
//   - A filter that would bring the matches of the request above fsm.MaxItems gets POLICY_VIOLATION.

func runDeleteACLs(c *call, req *kmsg.DeleteACLsRequest, resp *kmsg.DeleteACLsResponse) {
	ctx, cancel := c.within(0)
	defer cancel()
	refused := c.authorizeACLs()
	if refused == nil {
		refused = c.node.CatchUp(ctx)
	}
	var change fsm.AlterACLs
	matches, errs := make([][]acl.Entry, len(req.Filters)), make([]error, len(req.Filters))
	for i := range req.Filters {
		if errs[i] = refused; refused == nil {
			matches[i], errs[i] = matchACLs(ctx, c.node, &req.Filters[i], fsm.MaxItems-len(change.Remove))
			change.Remove = append(change.Remove, matches[i]...)
		}
	}
	failed := c.alterACLs(&change)
	for i, err := range errs {
		var r kmsg.DeleteACLsResponseResult
		if r.ErrorCode, r.ErrorMessage = c.adminAnswer(cmp.Or(err, failed)); r.ErrorCode == 0 {
			r.MatchingACLs = deletedACLs(matches[i])
		}
		resp.Results = append(resp.Results, r)
	}
}

// matchACLs returns the ACLs that one filter selects, or an error if there are more than limit.
func matchACLs(ctx context.Context, node Node, q *kmsg.DeleteACLsRequestFilter, limit int) ([]acl.Entry, error) {
	filter := acl.Filter{
		Type: acl.ResourceType(q.ResourceType), Pattern: acl.Pattern(q.ResourcePatternType), Name: q.ResourceName,
		Principal: q.Principal, Host: q.Host, Operation: acl.Operation(q.Operation),
		Permission: acl.Permission(q.PermissionType),
	}
	if err := cmp.Or(filter.Check(), ctx.Err()); err != nil {
		return nil, err
	}
	found := node.State().Access().ACLs().Matching(filter)
	if len(found) > limit {
		return nil, refusef(kerr.PolicyViolation, "the filter matches %d ACLs, but one request removes at most %d: "+
			"use narrower filters", len(found), fsm.MaxItems)
	}
	return found, nil
}

func deletedACLs(entries []acl.Entry) (out []kmsg.DeleteACLsResponseResultMatchingACL) {
	for _, e := range entries {
		out = append(out, kmsg.DeleteACLsResponseResultMatchingACL{
			ResourceType: kmsg.ACLResourceType(e.Type), ResourcePatternType: kmsg.ACLResourcePatternType(e.Pattern),
			ResourceName: e.Name, Principal: e.Principal, Host: e.Host, Operation: kmsg.ACLOperation(e.Operation),
			PermissionType: kmsg.ACLPermissionType(e.Permission),
		})
	}
	return out
}
