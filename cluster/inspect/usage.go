package inspect

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/diagnosis"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/traffic"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// WatchTraffic makes the admin API report the connections and the traffic of this node's Kafka server.
func (a *Admin) WatchTraffic(t *traffic.Table) { a.traffic.Store(t) }

func (a *Admin) listUsage(ctx context.Context, n *cluster.Node, _ adminapi.None) (out []adminapi.TopicUsage, _ error) {
	state, locals := n.State(), a.usages(ctx, n, "")
	for t := range state.Topics() {
		usage, _ := usageOf(state, t, locals)
		out = append(out, adminapi.TopicUsage{Topic: diagnosis.DescribeTopic(state, t), Usage: usage})
	}
	return out, nil
}

// getTopicWithUsage asks for the leases and the usage at the same time, because each may wait for a node that is down.
func (a *Admin) getTopicWithUsage(ctx context.Context, n *cluster.Node,
	req adminapi.TopicRequest) (*adminapi.TopicDetail, error) {
	locals := make(chan map[vtop.NodeName]*adminapi.LocalUsage, 1)
	go func() { locals <- a.usages(ctx, n, req.Topic) }()
	p := a.diagnose(ctx, n, adminapi.LocalRequest{Topics: req.Topic})
	out, err := p.GetTopic(ctx, req)
	if usages := <-locals; err == nil {
		t, _ := p.State.TopicByName(req.Topic)
		out.Usage, out.RangeUsage = usageOf(p.State, t, usages)
	}
	return out, err
}

// usages asks all nodes about one topic, or about all if topic is empty.
func (a *Admin) usages(ctx context.Context, n *cluster.Node, topic string) map[vtop.NodeName]*adminapi.LocalUsage {
	limit := askTimeout + detailTime*time.Duration(n.State().RangeCount())
	locals, _ := callNodes(ctx, a, lookup.Members(n.State()), limit, adminapi.GetLocalUsage, whenReady(a, a.localUsage),
		adminapi.OfTopic{Topic: topic})
	for name, l := range locals {
		if l.Node != string(name) {
			delete(locals, name)
		}
	}
	return locals
}

func (a *Admin) localUsage(_ context.Context, n *cluster.Node, req adminapi.OfTopic) (*adminapi.LocalUsage, error) {
	state := n.State()
	out := &adminapi.LocalUsage{Node: string(n.Self()), Topics: map[string][]adminapi.LocalReplicaUsage{}}
	var rates map[vtop.Range]traffic.Rates
	if table := a.traffic.Load(); table != nil {
		rates = table.RangeRates(time.Now())
	}
	for _, info := range n.Replicas() {
		r, ok := state.Range(info.Range)
		if !ok || info.End < 0 { // the replica is still opening
			continue
		}
		t, _ := state.Topic(r.ID.Topic)
		if own, ok := r.On(n.Self()); !ok || own.ID != info.ReplicaID || req.Topic != "" && t.Name != req.Topic {
			continue
		}
		replica := adminapi.LocalReplicaUsage{Range: r.ID.Index, Bytes: info.Bytes, End: adminapi.Unknown,
			Rates: roundRates(rates[r.ID])}
		if end, ok := leaderEnd(n, r); ok {
			replica.End, replica.Transactions = int64(end), hasTransactions(n, r.ID)
		}
		out.Topics[t.ID.String()] = append(out.Topics[t.ID.String()], replica)
	}
	return out, nil
}

// hasTransactions reports whether a range remembers a transactional producer. The log does not count its markers, so
// those of a producer that it has forgotten go unnoticed.
func hasTransactions(n *cluster.Node, r vtop.Range) bool {
	recent := 100 // enough for a restored range, whose transactional ids the cluster may not have
	if ids, _ := n.State().TransactionCount(); ids > 0 {
		recent = math.MaxInt
	}
	producers, _ := n.Producers(r, recent) // a replica that was just removed has none
	return slices.ContainsFunc(producers, func(p cluster.Producer) bool { return p.Open || p.Marked })
}

// leaderEnd returns the high watermark of a range, if this node is its leader.
func leaderEnd(n *cluster.Node, r *fsm.Range) (vtop.Offset, bool) {
	if r.Lease.Holder != n.Self() {
		return 0, false
	}
	end, err := n.Engine().EndOffset(r.ID, vtop.AnyEpoch)
	return end.Offset, err == nil
}

func roundRates(r traffic.Rates) adminapi.Rates {
	return adminapi.Rates{ProducedRecords: math.Round(r.ProducedRecords*100) / 100,
		ProducedBytes: math.Round(r.ProducedBytes), FetchedBytes: math.Round(r.FetchedBytes)}
}

// usageOf adds up the reports of the nodes. A range has the bytes of its leader, or else of its largest replica.
func usageOf(state *fsm.State, t *fsm.Topic,
	locals map[vtop.NodeName]*adminapi.LocalUsage) (*adminapi.Usage, []adminapi.RangeUsage) {
	out := &adminapi.Usage{Compacted: topicconfig.Parse(t.Settings()).Compact}
	reports := map[int32][]adminapi.LocalReplicaUsage{}
	for _, l := range locals {
		for _, replica := range l.Topics[t.ID.String()] {
			reports[replica.Range] = append(reports[replica.Range], replica)
		}
	}
	var ranges []adminapi.RangeUsage
	for r := range state.RangesOfTopic(t.ID) {
		size := adminapi.Size{Bytes: adminapi.Unknown, Records: adminapi.Unknown, TieredBytes: r.Tier.Bytes}
		var rates adminapi.Rates
		out.Gaps = out.Gaps || r.Compaction.End > r.Start()
		for _, replica := range reports[r.ID.Index] {
			out.Gaps = out.Gaps || replica.Transactions
			rates.Add(replica.Rates)
			size.DiskBytes += replica.Bytes
			if replica.End != adminapi.Unknown {
				size.Bytes, size.Records = replica.Bytes, r.AllGaps().Count(r.Start(), vtop.Offset(replica.End))
			} else if size.Records == adminapi.Unknown {
				size.Bytes = max(size.Bytes, replica.Bytes)
			}
		}
		for _, replica := range r.Replicas {
			if locals[replica.Node] == nil && !slices.Contains(out.Silent, string(replica.Node)) {
				out.Silent = append(out.Silent, string(replica.Node))
			}
		}
		ranges = append(ranges, adminapi.RangeUsage{Range: r.ID.Index, Size: size, Rates: rates})
		out.Rates.Add(rates)
		out.Size = adminapi.Size{Bytes: lookup.SumKnown(out.Bytes, size.Bytes), DiskBytes: out.DiskBytes + size.DiskBytes,
			Records: lookup.SumKnown(out.Records, size.Records), TieredBytes: out.TieredBytes + size.TieredBytes}
	}
	slices.Sort(out.Silent)
	return out, ranges
}
