package inspect

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/internal/base/traffic"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func (a *Admin) listClients(ctx context.Context, n *cluster.Node,
	req adminapi.ClientsRequest) (*adminapi.Clients, error) {
	if req.Topic != "" {
		if _, ok := n.State().ReadableTopicByName(req.Topic); !ok {
			_, err := lookup.TopicNamed(n.State(), req.Topic)
			return nil, err
		}
	}
	nodes := lookup.Members(n.State())
	locals, _ := callNodes(ctx, a, nodes, 2*askTimeout, adminapi.ListLocalClients, whenReady(a, a.localClients), req)
	out, all := &adminapi.Clients{Node: string(n.Self()), Silent: []string{}}, clientSet{}
	for _, name := range nodes {
		l := locals[name]
		if l == nil || l.Node != string(name) {
			out.Silent = append(out.Silent, string(name))
			continue
		}
		for _, c := range l.Clients {
			all.add(c)
		}
	}
	out.Clients = all.list(req.Topic)
	return out, nil
}

// localClients also returns the clients that don't use the topic on this node, so that all their connections count.
func (a *Admin) localClients(_ context.Context, n *cluster.Node,
	req adminapi.ClientsRequest) (*adminapi.Clients, error) {
	state, all := n.State(), clientSet{}
	var connections []traffic.Connection
	if table := a.traffic.Load(); table != nil {
		connections = table.Connections(req.Recent, time.Now())
	}
	for _, conn := range connections {
		c := adminapi.KafkaClient{
			ClientIdentity: adminapi.ClientIdentity{Principal: conn.Principal, Host: conn.Host, ClientID: conn.ClientID,
				Software: conn.Software, SoftwareVersion: conn.Version},
			Nodes: []string{string(n.Self())}, Since: conn.Opened.UTC().Truncate(time.Millisecond),
			LastRequest: conn.Active.UTC().Truncate(time.Millisecond), TopicsOmitted: conn.TopicsOmitted,
		}
		if !conn.Closed {
			c.Connections = 1
		}
		for _, use := range conn.Topics {
			if t, ok := state.ReadableTopic(use.Topic); ok && (req.Topic == "" || t.Name == req.Topic) {
				c.Topics = append(c.Topics, adminapi.ClientTopic{Topic: t.Name, Writes: use.Writes, Reads: use.Reads,
					Rates: roundRates(use.Rates), TotalProducedRecords: use.Total.ProducedRecords,
					TotalProducedBytes: use.Total.ProducedBytes, TotalFetchedBytes: use.Total.FetchedBytes})
			}
		}
		all.add(c)
	}
	return &adminapi.Clients{Node: string(n.Self()), Clients: all.list("")}, nil
}

// clientSet adds up connections by their identity.
type clientSet map[adminapi.ClientIdentity]*clientSum

type clientSum struct {
	adminapi.KafkaClient
	topics map[string]adminapi.ClientTopic
}

func (s clientSet) add(c adminapi.KafkaClient) {
	sum := s[c.ClientIdentity]
	if sum == nil {
		sum = &clientSum{adminapi.KafkaClient{ClientIdentity: c.ClientIdentity, Since: c.Since},
			map[string]adminapi.ClientTopic{}}
		s[c.ClientIdentity] = sum
	}
	sum.Connections += c.Connections
	sum.Nodes = slices.Compact(slices.Sorted(slices.Values(append(sum.Nodes, c.Nodes...))))
	sum.TopicsOmitted = sum.TopicsOmitted || c.TopicsOmitted
	if c.Since.Before(sum.Since) {
		sum.Since = c.Since
	}
	if c.LastRequest.After(sum.LastRequest) {
		sum.LastRequest = c.LastRequest
	}
	for _, more := range c.Topics {
		t := sum.topics[more.Topic]
		t.Topic, t.Writes, t.Reads = more.Topic, t.Writes || more.Writes, t.Reads || more.Reads
		t.Rates.Add(more.Rates)
		t.TotalProducedRecords += more.TotalProducedRecords
		t.TotalProducedBytes += more.TotalProducedBytes
		t.TotalFetchedBytes += more.TotalFetchedBytes
		sum.topics[t.Topic] = t
		sum.Rates.Add(more.Rates)
	}
}

// list returns the clients, the busiest first. With a topic, it returns only those that use it.
func (s clientSet) list(topic string) []adminapi.KafkaClient {
	out := []adminapi.KafkaClient{}
	for _, sum := range s {
		if _, uses := sum.topics[topic]; topic != "" && !uses {
			continue
		}
		c := sum.KafkaClient
		c.Topics = lookup.Convert(slices.Sorted(maps.Keys(sum.topics)), func(name string) adminapi.ClientTopic {
			return sum.topics[name]
		})
		out = append(out, c)
	}
	slices.SortFunc(out, func(a, b adminapi.KafkaClient) int {
		return cmp.Or(cmp.Compare(b.ProducedBytes+b.FetchedBytes, a.ProducedBytes+a.FetchedBytes),
			cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.ClientID, b.ClientID), cmp.Compare(a.Host, b.Host),
			cmp.Compare(a.Software, b.Software), cmp.Compare(a.SoftwareVersion, b.SoftwareVersion))
	})
	return out
}
