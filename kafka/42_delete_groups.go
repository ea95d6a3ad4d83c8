package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/acl"
)

// DeleteGroups: v0-3
//
//   - Deletes groups of either protocol with their offsets, each independently. The response is sent after the change
//     is applied.
//   - A group with members gets NON_EMPTY_GROUP, and an unknown group GROUP_ID_NOT_FOUND.

func runDeleteGroups(c *call, req *kmsg.DeleteGroupsRequest, resp *kmsg.DeleteGroupsResponse) {
	for _, id := range distinct(req.Groups) {
		rg := kmsg.NewDeleteGroupsResponseGroup()
		rg.Group = id
		groups, err := c.coordinatorFor(id)
		if err == nil {
			err = groups.Delete(c, id)
			c.frame.changed(acl.Group, id, "", err)
		}
		rg.ErrorCode, rg.ErrorMessage = c.groupCode(err), text(err)
		resp.Groups = append(resp.Groups, rg)
	}
}
