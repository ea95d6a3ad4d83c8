package kafka

import (
	"cmp"
	"errors"
	"fmt"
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
	states, types := newFilter(req.StatesFilter), newFilter(req.TypesFilter)
	for _, g := range listed {
		if !states.matches(g.State) || !types.matches(g.Kind.String()) || !c.frame.sees(acl.Group, g.ID) {
			continue
		}
		rg := kmsg.NewListGroupsResponseGroup()
		rg.Group, rg.ProtocolType, rg.GroupState, rg.GroupType = g.ID, g.ProtocolType, g.State, g.Kind.String()
		resp.Groups = append(resp.Groups, rg)
	}
}

// filter is a set of names in lower case. An empty one matches everything.
type filter map[string]bool

func newFilter(names []string) filter {
	f := filter{}
	for _, name := range names {
		f[strings.ToLower(name)] = true
	}
	return f
}

func (f filter) matches(name string) bool { return len(f) == 0 || f[strings.ToLower(name)] }
