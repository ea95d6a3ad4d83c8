package console

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/share"
	"github.com/vtop-log/vtop/transport/adminapi"
)

type groupsPage struct {
	list[adminapi.Group]
	// Most is the largest lag, which fills the chart.
	Most int64
}

// groups lists the largest lag first.
func showGroups(s *source, r *http.Request) (p groupsPage, _ error) {
	groups, err := query(s, adminapi.ListGroups, adminapi.None{})
	groups = byLag(groups)
	p.list, p.Most = searched(r, groups, pageSize, groupText), 1
	if len(groups) > 0 {
		p.Most = max(1, display.TotalLag(groups[0]))
	}
	return p, err
}

func byLag(groups []adminapi.Group) []adminapi.Group {
	return slices.SortedFunc(slices.Values(groups), func(a, b adminapi.Group) int {
		return cmp.Or(cmp.Compare(display.TotalLag(b), display.TotalLag(a)), strings.Compare(a.Group, b.Group))
	})
}

// groupsOf returns the groups of the topic that the parameters name.
func (s *source) groupsOf(params url.Values) ([]adminapi.Group, error) {
	r, err := rangeOf(params)
	if err != nil {
		return nil, err
	}
	groups, err := query(s, adminapi.ListTopicGroups, adminapi.TopicRequest{Topic: r.Topic})
	if fleet.HasCode(err, adminapi.CodeNotFound) {
		err = errors.New("the node's release can't list the groups of one topic: see the page Groups")
	}
	return groups, err
}

func groupText(g adminapi.Group) string {
	if g.Rebalance != nil {
		return g.Group + " Rebalancing " + g.State
	}
	return g.Group + " " + g.State
}

func memberText(m adminapi.GroupMember) string {
	return strings.Join(append([]string{m.ID, m.InstanceID, m.ClientID, m.ClientHost}, m.Assigned...), " ")
}

type groupPage struct {
	Name    string
	Detail  *adminapi.GroupDetail
	Offsets list[adminapi.GroupOffset]
	Members list[adminapi.GroupMember]
	GivenUp list[adminapi.GivenUpSpan]
	Most    int64
	// Topic is the topic that a reset proposes.
	Topic string
	// IsQueue is set for a share group, and Letters is its topic for dead letters.
	IsQueue bool
	Letters string
}

func showGroup(s *source, r *http.Request) (p groupPage, err error) {
	if p.Name, err = required(r, "group"); err != nil {
		return p, err
	}
	if p.Detail, err = query(s, adminapi.GetGroup, adminapi.GroupRequest{ID: p.Name}); err != nil {
		return p, err
	}
	p.Offsets = searched(r, p.Detail.CommittedDetail, pageSize, func(o adminapi.GroupOffset) string {
		return display.RangeName(o.Topic, o.Range)
	})
	p.Members, p.Most = searchedAt(r, "members", p.Detail.MembersDetail, 20, memberText), 1
	p.GivenUp = searchedAt(r, "given-up", p.Detail.GivenUpDetail, pageSize, func(s adminapi.GivenUpSpan) string {
		return display.RangeName(s.Topic, s.Range)
	})
	p.IsQueue, p.Letters = p.Detail.Kind == adminapi.KindShare, share.Parse(p.Detail.Config).LetterTopic
	for _, o := range p.Detail.CommittedDetail {
		p.Most, p.Topic = max(p.Most, o.Lag), cmp.Or(p.Topic, o.Topic)
	}
	return p, nil
}

func (pl *planner) planReset(ctx context.Context, form url.Values) (*plan, error) {
	r, err := rangeOf(form)
	req := adminapi.ResetRequest{Group: form.Get("group"), Topic: r.Topic, Range: r.Range}
	to := withZone(form.Get("to"))
	if err := cmp.Or(err, records.ParseReset(&req, to, time.Now())); err != nil {
		return nil, err
	}
	resets, err := display.DryReset(ctx, pl.source.fleet, req, to)
	if err != nil {
		return nil, err
	}
	verb := "group offsets reset"
	if display.DroppingLetters(req, resets) != "" {
		verb += " --force"
	}
	p := &plan{Table: [][]string{{"Range (partition)", "Before", "After"}},
		Command: pl.shell.command(verb, []string{req.Group, rangeArg(r)}, "to", input.Clean(to)),
		apply:   calling(pl.source, adminapi.ResetOffsets, req, link("/group", "group", req.Group))}
	req.DryRun = true
	var again int64
	for _, r := range resets {
		before := "none"
		if r.Before >= 0 {
			before, again = count(r.Before), again+max(0, r.Before-r.After-r.InGaps)
		}
		p.Table = append(p.Table, []string{display.RangeName(r.Topic, r.Range), before, count(r.After)})
	}
	p.say("Group %s reads %s again.", req.Group, display.Counted(again, "offset"))
	if g, err := once(ctx, pl.source, adminapi.GetGroup, adminapi.GroupRequest{ID: req.Group}); err == nil &&
		g.Kind == adminapi.KindShare {
		p.say("As a share group, it also gets the later records again that it has finished.")
	}
	if req.To == adminapi.ToTime {
		p.say("It continues with the first record at or after %s UTC.", instant(req.Time))
	}
	p.quote(display.Clamping(req, resets), display.Skipping(ctx, pl.source.fleet, req, resets),
		display.DroppingLetters(req, resets), display.LeavingRanges(ctx, pl.source.fleet, req, resets))
	if req.To != adminapi.ToOffset {
		p.say("The offsets are looked up again when you confirm. They can be higher by then, if records were written or " +
			"deleted, or if the time is relative.")
	}
	return p, nil
}
