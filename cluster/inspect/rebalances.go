package inspect

import (
	"maps"
	"slices"
	"time"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/inspect/internal/survey"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const (
	// longRebalance is when a rebalance becomes a problem. With healthy members it takes a few seconds.
	longRebalance = 30 * time.Second
	// maxAwaited limits the members that are reported for one rebalance.
	maxAwaited = 100
)

func describeRebalance(r group.Rebalance, now time.Time) *adminapi.Rebalance {
	return &adminapi.Rebalance{Since: r.Since.UTC().Truncate(time.Millisecond), LastedMS: now.Sub(r.Since).Milliseconds(),
		WaitsFor: lookup.Convert(r.Awaited[:min(len(r.Awaited), maxAwaited)], func(m group.Awaited) adminapi.AwaitedMember {
			return adminapi.AwaitedMember{ID: m.Member, ClientID: m.ClientID, ClientHost: m.ClientHost, Step: m.Step,
				LeftMS: max(0, m.Deadline.Sub(now).Milliseconds())}
		})}
}

// longRebalances returns the groups of this coordinator that have been rebalancing for too long.
func longRebalances(n *cluster.Node) (out []adminapi.LocalGroup) {
	groups, err := n.Groups()
	if err != nil {
		return nil
	}
	all, now := groups.Rebalances(), time.Now()
	for _, id := range slices.Sorted(maps.Keys(all)) {
		if now.Sub(all[id].Since) >= longRebalance && len(out) < survey.MaxListed {
			out = append(out, adminapi.LocalGroup{Group: id, Rebalance: describeRebalance(all[id], now)})
		}
	}
	return out
}
