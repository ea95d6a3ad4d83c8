package inspect

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/share"
	"github.com/vtop-log/vtop/internal/service/queues"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// configureGroup returns once the settings are in the metadata.
func configureGroup(ctx context.Context, n *cluster.Node,
	req adminapi.ConfigureGroupRequest) (*adminapi.GroupSettings, error) {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	groups, err := n.Groups()
	if err = cmp.Or(err, n.CatchUp(ctx)); err != nil { // the topic for dead letters may be new
		return nil, groupRefusal(err)
	}
	if g, err := lookup.GroupNamed(n.State(), req.Group); err == nil {
		req.Group = g.ID
	}
	for _, name := range req.Delete {
		if _, both := req.Set[name]; both {
			return nil, adminapi.Errorf(adminapi.CodeInvalid, "%.80q is both set and deleted: choose one", name)
		}
		if _, isSet := n.State().GroupConfig(req.Group)[name]; !isSet && !isGroupSetting(groups, name) {
			return nil, adminapi.Errorf(adminapi.CodeInvalid, "%.80q is not a setting of groups", name).
				WithHint("vtopctl group describe shows those that are set")
		}
	}
	err = groups.AlterSettings(ctx, &fsm.AlterGroupConfig{Group: req.Group, Set: req.Set, Delete: req.Delete}, false)
	if errors.Is(err, group.ErrInvalidSetting) {
		return nil, adminapi.Errorf(adminapi.CodeInvalid, "%v", err)
	} else if err != nil {
		return nil, groupRefusal(err)
	}
	state := n.State()
	out := &adminapi.GroupSettings{Group: req.Group, Config: map[string]string{},
		Notes: queues.SettingNotes(state, req.Group, req.Set)}
	maps.Copy(out.Config, state.GroupConfig(req.Group))
	return out, nil
}

func isGroupSetting(groups *group.Coordinator, name string) bool {
	return slices.ContainsFunc(groups.Settings(), func(s group.Setting) bool { return s.Name == name }) ||
		slices.ContainsFunc(share.All(), func(s share.Setting) bool { return s.Name == name })
}
