package console

import (
	"cmp"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/defaults"
	"github.com/vtop-log/vtop/transport/adminapi"
)

type topicsPage struct {
	list[adminapi.TopicUsage]
	Sort string
	// Silent has the nodes whose part of the figures is missing.
	Silent []string
	// Deleted has topics that wait for their last backup.
	Deleted     []string
	CanUndelete bool
	// Restore is the running restore, or the last one if it has failed.
	Restore *adminapi.Restore
}

func showTopics(s *source, r *http.Request) (topicsPage, error) {
	topics, err := query(s, adminapi.ListTopicUsage, adminapi.None{})
	if err != nil {
		return topicsPage{}, err
	}
	order := r.FormValue("sort")
	if value := display.TopicOrders[order]; value != nil {
		topics = slices.SortedStableFunc(slices.Values(topics), func(a, b adminapi.TopicUsage) int {
			return cmp.Compare(value(display.OrUnknown(b.Usage)), value(display.OrUnknown(a.Usage)))
		})
	}
	p := topicsPage{list: searched(r, topics, pageSize, func(t adminapi.TopicUsage) string { return t.Name }), Sort: order}
	for _, t := range p.Items {
		p.Silent = append(p.Silent, display.OrUnknown(t.Usage).Silent...)
	}
	p.Silent = slices.Compact(slices.Sorted(slices.Values(p.Silent)))
	if b, err := query(s, adminapi.GetBackups, adminapi.None{}); err == nil { // the list is useful without it
		p.CanUndelete = b.Undelete
		for _, hidden := range b.DeletedTopics[:min(len(b.DeletedTopics), pageSize)] {
			name, _ := fsm.FormerName(hidden)
			p.Deleted = append(p.Deleted, name)
		}
	}
	if last, err := query(s, adminapi.GetRestore, adminapi.None{}); err == nil && last.State != adminapi.RestoreNone &&
		last.State != adminapi.RestoreDone {
		p.Restore = last
	}
	return p, nil
}

func (s *source) topicOf(params url.Values) (*adminapi.TopicDetail, error) {
	r, err := rangeOf(params)
	if err != nil {
		return nil, err
	}
	return query(s, adminapi.GetTopic, adminapi.TopicRequest{Topic: r.Topic})
}

type topicPage struct {
	*adminapi.TopicDetail
	List    list[adminapi.Lease]
	Sizes   map[int32]int64
	Clients list[adminapi.KafkaClient]
	// NoClients says why the clients are not known. SilentOnClients has the nodes whose clients are missing.
	NoClients       *adminapi.Error
	SilentOnClients []string
	// Groups has the largest lag first. NoGroups says why they are not known.
	Groups   list[adminapi.Group]
	NoGroups *adminapi.Error
}

func showTopic(s *source, r *http.Request) (p topicPage, err error) {
	var groups []adminapi.Group
	var groupsErr error
	var asking sync.WaitGroup // both calls may wait for a node that is down
	asking.Go(func() { groups, groupsErr = s.groupsOf(r.URL.Query()) })
	p.TopicDetail, err = s.topicOf(r.URL.Query())
	if asking.Wait(); err != nil {
		return p, err
	}
	p.Groups, p.NoGroups = searchedAt(r, "groups", byLag(groups), 10, groupText), problemOf(groupsErr)
	p.List, p.Sizes = searched(r, p.Leases, pageSize, leaseText), map[int32]int64{}
	for _, l := range p.List.Items {
		p.Sizes[l.Range] = adminapi.Unknown
	}
	for _, u := range p.RangeUsage {
		p.Sizes[u.Range] = u.Bytes
	}
	clients, err := query(s, adminapi.ListClients, adminapi.ClientsRequest{Topic: p.Name, Recent: true})
	if p.NoClients = problemOf(err); err == nil {
		p.Clients, p.SilentOnClients = searchedAt(r, "clients", clients.Clients, 10, clientText), clients.Silent
	}
	return p, nil
}

func clientText(c adminapi.KafkaClient) string {
	return strings.Join([]string{c.ClientID, c.Software, c.Principal, c.Host}, " ")
}

func leaseText(l adminapi.Lease) string {
	return display.RangeName(l.Topic, l.Range) + " " + l.Holder + " " + display.LeaseState(l)
}

// setting has an empty Value unless the topic has set it.
type setting struct {
	Name, Value, Default, Doc string
	FromCluster               bool
}

// inUnits spells out a large number of milliseconds or bytes. It is empty for other values.
func inUnits(name, value string) string {
	const day = 24 * time.Hour
	n, err := strconv.ParseInt(value, 10, 64)
	switch d := time.Duration(n) * time.Millisecond; {
	case err != nil || n < 1000 || n == math.MaxInt64:
	case strings.HasSuffix(name, ".bytes"):
		return display.Size(n)
	case !strings.HasSuffix(name, ".ms"):
	case n%day.Milliseconds() == 0 || n > 365*day.Milliseconds():
		return display.Counted(n/day.Milliseconds(), "day")
	default:
		return d.String()
	}
	return ""
}

type settingsPage struct {
	Topic    string
	Settings []setting
}

// settings lists the settings that the topic has set first, and those without an effect last.
func showSettings(s *source, r *http.Request) (p settingsPage, _ error) {
	t, err := s.topicOf(r.URL.Query())
	if err != nil {
		return p, err
	}
	inherited := defaults.Layers{Cluster: t.Defaults, Replicas: t.ReplicationFactor}
	all := defaults.Layers{Topic: t.Config, Cluster: t.Defaults, Replicas: t.ReplicationFactor}
	var own, others, idle []setting
	for _, key := range all.Keys() {
		value, source := inherited.Value(key)
		row := setting{Name: key.Name, Default: value, Doc: key.Doc, FromCluster: source == defaults.FromCluster}
		switch value, source := all.Value(key); {
		case source == defaults.FromTopic:
			row.Value = cmp.Or(value, `""`)
			own = append(own, row)
		case strings.HasPrefix(key.Doc, "No effect"):
			idle = append(idle, row)
		default:
			others = append(others, row)
		}
	}
	return settingsPage{t.Name, slices.Concat(own, others, idle)}, nil
}
