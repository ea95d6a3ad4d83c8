package console

import (
	"context"
	"net/url"
	"slices"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/service/queues"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// backlogLoss refuses to delete a share group that would skip records or drop dead letters, unless that is forced.
type backlogLoss string

func (b backlogLoss) Error() string { return string(b) + ": nothing was changed" }

func (pl *planner) planDeleteGroup(ctx context.Context, form url.Values) (*plan, error) {
	req := adminapi.GroupRequest{ID: form.Get("group")}
	g, err := query(pl.source, adminapi.GetGroup, req)
	if err == nil {
		err = pl.whyKept(ctx, req.ID, g)
	}
	if err != nil {
		return nil, err
	}
	verb, loss := "group delete", ""
	if g.Kind == adminapi.KindShare {
		loss = queues.BacklogLoss(g.Config, g.CommittedDetail)
	}
	if loss != "" && form.Get("force") == "" {
		return nil, backlogLoss(loss)
	} else if loss != "" {
		verb += " --force"
	}
	p := &plan{Confirm: typable(req.ID), Command: pl.shell.command(verb, []string{req.ID}),
		Table: [][]string{{"Range (partition)", "Offset", "Lag"}},
		apply: calling(pl.source, adminapi.DeleteGroup, req, "/groups")}
	p.say("This deletes group %s and its offsets in %s. That cannot be undone. Its settings stay.", req.ID,
		phrase.Counted(len(g.CommittedDetail), "range"))
	p.say("It has no members. Its lag is %s.", count(display.TotalLag(g.Group)))
	if p.quote(loss); g.Kind != adminapi.KindShare {
		p.say("A consumer that joins it later starts where its auto.offset.reset says, so it may skip records or read " +
			"them again.")
	}
	var ranges []string
	for _, o := range g.CommittedDetail {
		name := display.RangeName(o.Topic, o.Range)
		p.Table, ranges = append(p.Table, []string{name, count(o.Offset), count(o.Lag)}), append(ranges, name)
	}
	slices.Sort(ranges)
	p.Basis = basisOf(ranges)
	return p, nil
}

// whyKept returns the reason for which the coordinator would not delete a group.
func (pl *planner) whyKept(ctx context.Context, id string, g *adminapi.GroupDetail) error {
	if g.Members > 0 {
		refusal := adminapi.Errorf(adminapi.CodeConflict, "group %s has %s", id, phrase.Counted(g.Members, "member"))
		var clients []string
		for _, m := range g.MembersDetail {
			clients = append(clients, m.ClientID+" on "+m.ClientHost)
		}
		if len(clients) == 0 { // it is rebalancing
			return refusal.WithHint("stop its consumers first")
		}
		return refusal.WithHint("stop its consumers first: %s", phrase.SomeOf(clients))
	}
	results, err := once(ctx, pl.source, adminapi.DeleteGroups,
		adminapi.DeleteGroupsRequest{Groups: [][]byte{[]byte(id)}, Force: true, DryRun: true})
	switch {
	case fleet.HasCode(err, adminapi.CodeNotFound): // an older release checks only when it deletes
		return nil
	case err == nil && len(results) == 1 && results[0].Error != nil && results[0].Error.Code != adminapi.CodeInvalid:
		return results[0].Error // CodeInvalid comes from a coordinator of an older release
	}
	return err
}
