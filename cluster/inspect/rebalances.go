package inspect

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/internal/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const (
	kindRebalancing = "group_rebalancing"
	// longRebalance is when a rebalance becomes a problem. With healthy members it takes a few seconds.
	longRebalance = 30 * time.Second
	// maxAwaited limits the members that are reported for one rebalance.
	maxAwaited = 100
)

func describeRebalance(r group.Rebalance, now time.Time) *adminapi.Rebalance {
	return &adminapi.Rebalance{Since: r.Since.UTC().Truncate(time.Millisecond), LastedMS: now.Sub(r.Since).Milliseconds(),
		WaitsFor: convert(r.Awaited[:min(len(r.Awaited), maxAwaited)], func(m group.Awaited) adminapi.AwaitedMember {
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
		if now.Sub(all[id].Since) >= longRebalance && len(out) < maxListed {
			out = append(out, adminapi.LocalGroup{Group: id, Rebalance: describeRebalance(all[id], now)})
		}
	}
	return out
}

// checkRebalances reports the long rebalances, the longest first.
func (p *picture) checkRebalances(s *adminapi.Status) {
	var groups []adminapi.LocalGroup
	for _, name := range slices.Sorted(maps.Keys(p.locals)) {
		groups = append(groups, p.locals[name].Rebalances...)
	}
	slices.SortStableFunc(groups, func(a, b adminapi.LocalGroup) int {
		return a.Rebalance.Since.Compare(b.Rebalance.Since)
	})
	for _, g := range groups {
		s.Problems = append(s.Problems, rebalanceProblem(g.Group, g.Rebalance))
	}
}

func rebalanceProblem(id string, r *adminapi.Rebalance) adminapi.Problem {
	describe := "vtopctl group describe " + groupArgument(id)
	out := adminapi.Problem{Kind: kindRebalancing, Subject: plain.Text(id),
		Message: fmt.Sprintf("group %s has been rebalancing for %s", plain.Text(id),
			roughly(time.Duration(r.LastedMS)*time.Millisecond)),
		Hint: "look for members that keep joining and leaving, with " + describe}
	if len(r.WaitsFor) == 0 {
		return out
	}
	m := r.WaitsFor[0]
	out.Message += fmt.Sprintf(", and waits for client %q on %s to %s", m.ClientID,
		plain.Text(strings.TrimPrefix(m.ClientHost, "/")), m.Step)
	if more := len(r.WaitsFor) - 1; more > 0 {
		out.Message += fmt.Sprintf(" (and for %s)", counted(more, "more member"))
	}
	out.Hint = fmt.Sprintf("restart that client, which hangs or takes too long between polls; otherwise the group waits "+
		"up to %s more. See %s", roughly(time.Duration(m.LeftMS)*time.Millisecond), describe)
	return out
}

// groupArgument returns a group id for a suggested command, or a placeholder if a shell would not take it as it is.
func groupArgument(id string) string {
	const harmless = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-:/@"
	if strings.Trim(id, harmless) != "" || strings.HasPrefix(id, "-") {
		return "GROUP"
	}
	return id
}
