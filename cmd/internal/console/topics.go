package console

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
)

type topicsPage struct {
	list[adminapi.TopicUsage]
	Sort string
	deletedTopics
}

func (s *Server) topics(r *http.Request) (topicsPage, error) {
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
	return topicsPage{searched(r, topics, pageSize, func(t adminapi.TopicUsage) string { return t.Name }), order,
		s.deletedTopics(topics)}, nil
}

func (s *Server) topicOf(params url.Values) (*adminapi.TopicDetail, error) {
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
	// NoClients says why the clients are not known.
	NoClients *adminapi.Error
}

func (s *Server) topic(r *http.Request) (p topicPage, err error) {
	if p.TopicDetail, err = s.topicOf(r.URL.Query()); err != nil {
		return p, err
	}
	p.List, p.Sizes = searched(r, p.Leases, pageSize, leaseText), map[int32]int64{}
	for _, l := range p.List.Items {
		p.Sizes[l.Range] = adminapi.Unknown
	}
	for _, u := range p.RangeUsage {
		p.Sizes[u.Range] = u.Bytes
	}
	clients, err := query(s, adminapi.ListClients, adminapi.ClientsRequest{Topic: p.Name, Recent: true})
	if p.NoClients = problemOf(err); err == nil {
		p.Clients = searchedAt(r, "clients", clients.Clients, 10, clientText)
	}
	return p, nil
}

func clientText(c adminapi.KafkaClient) string {
	return strings.Join([]string{c.ClientID, c.Software, c.Principal, c.Host}, " ")
}

func leaseText(l adminapi.Lease) string {
	return display.RangeName(l.Topic, l.Range) + " " + l.Holder + " " + display.LeaseState(l)
}

type setting struct {
	topicconfig.Key
	Value string
	Set   bool
}

type settingsPage struct {
	Topic    string
	Settings []setting
}

// settings lists the settings that the topic has set first, and those without an effect last.
func (s *Server) settings(r *http.Request) (p settingsPage, _ error) {
	t, err := s.topicOf(r.URL.Query())
	if err != nil {
		return p, err
	}
	var parts [3][]setting
	for _, key := range topicconfig.Listed(t.Config) {
		if value, set := t.Config[key.Name]; set {
			parts[0] = append(parts[0], setting{key, value, true})
		} else if !strings.HasPrefix(key.Doc, "No effect") {
			parts[1] = append(parts[1], setting{key, key.Default, false})
		} else {
			parts[2] = append(parts[2], setting{key, key.Default, false})
		}
	}
	return settingsPage{t.Name, slices.Concat(parts[:]...)}, nil
}
