package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/cluster/inspect/internal/kind"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/internal/base/share"
	"github.com/vtop-log/vtop/internal/service/queues"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const (
	// timestampsTime is how long one request or scrape reads logs for the timestamps of unfinished records.
	timestampsTime = 300 * time.Millisecond
	// lettersGrace is how long dead letters may fail before that is a problem. It is longer than a failover.
	lettersGrace = 10 * time.Second
)

// localUnfinished describes the oldest unfinished records of a share group, in the ranges that this node leads.
func localUnfinished(ctx context.Context, n *cluster.Node, id string) []adminapi.LocalUnfinished {
	ctx, cancel := context.WithTimeout(ctx, timestampsTime)
	defer cancel()
	state := n.State()
	return lookup.Convert(inside.Of(n).Shares().Oldest(ctx, id), func(o queues.Oldest) adminapi.LocalUnfinished {
		return adminapi.LocalUnfinished{Range: state.RangeName(o.Range), Offset: int64(o.Offset),
			Unfinished: adminapi.Unfinished{Time: o.Time.UTC(), Deliveries: o.Deliveries, Member: o.Member,
				LockEnds: o.Expires.UTC(), DeadLetter: o.Letter, InProgress: o.Held}}
	})
}

// stuckLetters returns the lasting failures of this node, by group and range.
func stuckLetters(n *cluster.Node) []queues.LetterFailure {
	all := slices.DeleteFunc(inside.Of(n).Shares().LetterFailures(),
		func(f queues.LetterFailure) bool { return time.Since(f.Since) < lettersGrace })
	slices.SortFunc(all, func(a, b queues.LetterFailure) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), a.Range.Compare(b.Range))
	})
	return all
}

// letterProblems returns one problem for each group whose dead letters this node cannot write.
func letterProblems(n *cluster.Node, state *fsm.State) (out []adminapi.Problem) {
	sameGroup := func(a, b queues.LetterFailure) bool { return a.Group == b.Group }
	for _, f := range slices.CompactFunc(stuckLetters(n), sameGroup) {
		out = append(out, adminapi.Problem{Kind: kind.LettersStuck, Subject: "group " + plain.Text(f.Group),
			Message: fmt.Sprintf("its dead letters for %s cannot be written: %v", state.RangeName(f.Range), f.Err),
			Hint: fmt.Sprintf("their records wait until retention deletes them, and a range stops when they fill its "+
				"window. To give them up without letters, run vtopctl group alter --delete-config %s %s", share.SettingLetterTopic,
				phrase.GroupArgument(f.Group))})
	}
	return out
}

// refusalProblems returns the clients that this node has recently kept out of a group.
func refusalProblems(n *cluster.Node, state *fsm.State) (out []adminapi.Problem) {
	groups, err := n.Groups()
	if err != nil {
		return nil
	}
	for _, g := range inside.Of(groups).Refusals().Recent(state) {
		p := adminapi.Problem{Kind: kind.GroupType, Subject: "group " + plain.Text(g.ID)}
		clients := strings.Join(lookup.Convert(g.Clients,
			func(c queues.RefusedClient) string { return fmt.Sprintf("%.80q at %s", c.ID, plain.Text(c.Host)) }), ", ")
		switch g.Cause {
		case queues.NotShareGroup:
			p.Message = "it is a consumer group, and has refused share consumers in the last minute: " + clients
			p.Hint = "give them another group id. Or, if the id is meant for the queue, stop its other consumers and run " +
				"vtopctl group delete " + phrase.GroupArgument(g.ID) + ", which drops its offsets and keeps its settings"
		case queues.NotConsumerGroup:
			p.Message = "it is a share group, and has refused other consumers in the last minute: " + clients
			p.Hint = "give them another group id, or make them share consumers"
		case queues.Waits:
			p.Kind = kind.MembersWait
			p.Message = "share consumers had to wait in the last minute (" + clients + "): " + plain.Line(g.Reason)
			p.Hint = "they retry without a message until that ends. At a limit for groups, delete unused ones or stop " +
				"some members; vtopctl group list shows them"
		}
		out = append(out, p)
	}
	return out
}

// hasQueueSettings reports whether an operator has prepared an id for a share group.
func hasQueueSettings(config map[string]string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(config)), share.IsSetting)
}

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
	out := &adminapi.GroupSettings{Group: req.Group, Config: map[string]string{}}
	maps.Copy(out.Config, state.GroupConfig(req.Group))
	if g, exists := state.Group(req.Group); !exists {
		out.Notes = append(out.Notes, "no group has this id yet: the settings apply once its first member joins")
	} else if g.Kind != fsm.GroupShare && g.Members+g.Offsets > 0 && hasQueueSettings(req.Set) {
		out.Notes = append(out.Notes, "this is a consumer group, which ignores the settings of a queue and refuses share "+
			"consumers: choose another id, or delete the group")
	}
	if _, moves := req.Set[share.SettingReset]; moves && inside.Of(state).Shares().Has(req.Group) {
		out.Notes = append(out.Notes, share.SettingReset+" does not apply to the topics in which the group has begun: "+
			"use vtopctl group offsets reset")
	}
	return out, nil
}

func isGroupSetting(groups *group.Coordinator, name string) bool {
	return slices.ContainsFunc(groups.Settings(), func(s group.Setting) bool { return s.Name == name }) ||
		slices.ContainsFunc(share.All(), func(s share.Setting) bool { return s.Name == name })
}
