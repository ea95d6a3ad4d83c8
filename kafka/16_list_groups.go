package kafka

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/cluster/group"
)

// ListGroups: v0-5
//
//   - Lists the groups that this node coordinates, so clients ask every node.
//   - The state (v4) and type (v5) filters are case-insensitive.

func runListGroups(c *call, req *kmsg.ListGroupsRequest, resp *kmsg.ListGroupsResponse) {
	var listed []group.Listed
	groups, err := c.node.Groups()
	if err = cmp.Or(err, c.node.Ready()); err == nil {
		listed, err = groups.List()
	}
	if errors.Is(err, vtop.ErrNotReady) {
		err = fmt.Errorf("%w: %w", group.ErrLoading, err) // the client must retry on this node
	}
	resp.ErrorCode = c.groupCode(err)
	for _, g := range listed {
		if !matchesFilter(req.StatesFilter, g.State) || !matchesFilter(req.TypesFilter, g.Kind.String()) ||
			!c.frame.sees(acl.Group, g.ID) {
			continue
		}
		rg := kmsg.NewListGroupsResponseGroup()
		rg.Group, rg.ProtocolType, rg.GroupState, rg.GroupType = g.ID, g.ProtocolType, g.State, g.Kind.String()
		resp.Groups = append(resp.Groups, rg)
	}
}

// matchesFilter reports whether the filter is empty or contains the value.
func matchesFilter(filter []string, value string) bool {
	return len(filter) == 0 || slices.ContainsFunc(filter, func(f string) bool { return strings.EqualFold(f, value) })
}
