package kafka

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/acl"
)

// DescribeAcls: v1-3
//
//   - Returns the ACLs that match the filter, grouped by resource.
//   - While ACLs are off, all three ACL APIs return SECURITY_DISABLED, like Kafka without an authorizer. Otherwise a
//     client could create ACLs and believe that they protect something.

func runDescribeACLs(c *call, req *kmsg.DescribeACLsRequest, resp *kmsg.DescribeACLsResponse) {
	filter := acl.Filter{
		Type: acl.ResourceType(req.ResourceType), Pattern: acl.Pattern(req.ResourcePatternType), Name: req.ResourceName,
		Principal: req.Principal, Host: req.Host, Operation: acl.Operation(req.Operation),
		Permission: acl.Permission(req.PermissionType),
	}
	if err := cmp.Or(c.authorizeACLs(), filter.Check()); err != nil {
		resp.ErrorCode, resp.ErrorMessage = c.adminAnswer(err)
		return
	}
	entries := c.node.State().Access().ACLs().Matching(filter)
	byResource := func(a, b acl.Entry) int {
		return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Pattern, b.Pattern))
	}
	slices.SortStableFunc(entries, byResource)
	for i, e := range entries {
		if i == 0 || byResource(entries[i-1], e) != 0 {
			resp.Resources = append(resp.Resources, kmsg.DescribeACLsResponseResource{
				ResourceType: kmsg.ACLResourceType(e.Type), ResourceName: e.Name,
				ResourcePatternType: kmsg.ACLResourcePatternType(e.Pattern),
			})
		}
		r := &resp.Resources[len(resp.Resources)-1]
		r.ACLs = append(r.ACLs, kmsg.DescribeACLsResponseResourceACL{Principal: e.Principal, Host: e.Host,
			Operation: kmsg.ACLOperation(e.Operation), PermissionType: kmsg.ACLPermissionType(e.Permission)})
	}
}

var errACLsOff = refuse(kerr.SecurityDisabled,
	"ACLs are off in this cluster: turn them on with vtopctl acl dry-run or vtopctl acl enforce")

// authorizeACLs returns an error unless ACLs are on, and the client may use the request's ACL API.
func (c *call) authorizeACLs() error {
	err := c.frame.authorizeCluster()
	if err == nil && c.node.State().Access().Mode() == acl.Off {
		return errACLsOff
	}
	return err
}
