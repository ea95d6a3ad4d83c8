package console

import (
	"cmp"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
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
	p.IsQueue, p.Letters = p.Detail.Kind == adminapi.KindShare, share.Parse(p.Detail.Config).LetterTopic
	for _, o := range p.Detail.CommittedDetail {
		p.Most, p.Topic = max(p.Most, o.Lag), cmp.Or(p.Topic, o.Topic)
	}
	return p, nil
}
