package kafka

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
)

// CreateAcls: v1-3
//
//   - All valid ACLs of the request are added in one step. An invalid one gets INVALID_REQUEST with the reason.
//   - Adding an ACL that exists succeeds.
//   - The response is sent after all live nodes have applied the change.

func runCreateACLs(c *call, req *kmsg.CreateACLsRequest, resp *kmsg.CreateACLsResponse) {
	refused := c.authorizeACLs()
	var change fsm.AlterACLs
	errs := make([]error, len(req.Creations))
	for i, q := range req.Creations {
		e := acl.Entry{
			Type: acl.ResourceType(q.ResourceType), Pattern: acl.Pattern(q.ResourcePatternType), Name: q.ResourceName,
			Principal: q.Principal, Host: q.Host, Operation: acl.Operation(q.Operation),
			Permission: acl.Permission(q.PermissionType),
		}
		if errs[i] = cmp.Or(refused, e.Check()); errs[i] == nil {
			change.Add = append(change.Add, e)
		}
	}
	failed := c.alterACLs(&change)
	for _, err := range errs {
		var r kmsg.CreateACLsResponseResult
		r.ErrorCode, r.ErrorMessage = c.adminAnswer(cmp.Or(err, failed))
		resp.Results = append(resp.Results, r)
	}
}

// alterACLs makes an authorized change, which may be empty, and reports each of its entries to the audit trail.
func (c *call) alterACLs(change *fsm.AlterACLs) error {
	if len(change.Add)+len(change.Remove) == 0 {
		return nil
	}
	ctx, cancel := c.within(0)
	defer cancel()
	_, err := c.node.ChangeAccess(ctx, change)
	for _, e := range change.Remove {
		c.frame.changed(e.Type, e.Name, "remove ACL: "+e.String(), err)
	}
	for _, e := range change.Add {
		c.frame.changed(e.Type, e.Name, "add ACL: "+e.String(), err)
	}
	return err
}
