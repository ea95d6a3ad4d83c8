package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/internal/service/idle"
)

// DeleteGroups: v0-3
//
//   - Deletes groups of either protocol with their offsets, each independently. The deletions share entries of the
//     metadata. The response is sent after they are applied.
//   - A group with members gets NON_EMPTY_GROUP, and an unknown group GROUP_ID_NOT_FOUND.

func runDeleteGroups(c *call, req *kmsg.DeleteGroupsRequest, resp *kmsg.DeleteGroupsResponse) {
	ids := distinct(req.Groups)
	errs := make(map[string]error, len(ids))
	var groups *group.Coordinator
	allowed := make([]string, 0, len(ids))
	for _, id := range ids {
		if coordinator, err := c.coordinatorFor(id); err != nil {
			errs[id] = err
		} else {
			groups, allowed = coordinator, append(allowed, id)
		}
	}
	if groups != nil {
		for i, err := range groups.DeleteMany(c, allowed, idle.Deletion{}) {
			errs[allowed[i]] = err
			c.frame.changed(acl.Group, allowed[i], "", err)
		}
	}
	resp.Groups = make([]kmsg.DeleteGroupsResponseGroup, 0, len(ids))
	for _, id := range ids {
		rg := kmsg.NewDeleteGroupsResponseGroup()
		rg.Group, rg.ErrorCode, rg.ErrorMessage = id, c.groupCode(errs[id]), c.server.text(errs[id])
		resp.Groups = append(resp.Groups, rg)
	}
}
