package diagnosis

import (
	"fmt"

	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/internal/base/limits"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// usage is how much of one limit of the metadata is used.
type usage struct {
	subject, unit string
	used, limit   int64
	// refused is what fails at the limit, and hint how to make room.
	refused, hint string
}

func usages(state *fsm.State) []usage {
	users, quotas := lookup.Count(state.Access().Users()), lookup.Count(state.ClientQuotas())
	all := append(groupUsages(state), []usage{
		{"topics", "topics", int64(state.TopicCount()), fsm.MaxTopics, "new topics", deleteTopics},
		{"ranges", "ranges", int64(state.RangeCount()), fsm.MaxRanges, "new topics and ranges", deleteTopics},
		{"tiered segments", "tiered segments", int64(state.TieredCount()), limits.TieredSegments, "moves to the store",
			"lower the retention of tiered topics, and raise their segment.bytes"},
		{"users", "users", int64(users), fsm.MaxUsers, "new users", "delete unused users with 'vtopctl user delete'"},
		{"ACLs", "ACLs", int64(state.Access().ACLs().Len()), fsm.MaxACLs, "new ACLs",
			"replace ACLs for single names with ACLs for a prefix"},
		{"quotas", "quotas", int64(quotas), fsm.MaxClientQuotas, "new quotas", "replace equal quotas with a default quota"},
		{"nodes", "node names", int64(state.NodeCount()), fsm.MaxNodes, "nodes with new names",
			"give new nodes the names of removed ones"},
	}...)
	var most, largest fsm.Group // one group for each limit keeps the status short
	for g := range state.Groups() {
		if g.Members > most.Members {
			most = *g
		}
		if g.Bytes > largest.Bytes {
			largest = *g
		}
	}
	return append(all,
		usage{"group " + plain.Text(most.ID), "members", int64(most.Members), fsm.MaxGroupMembers, "new members", splitGroup},
		usage{"group " + plain.Text(largest.ID), "KiB for subscriptions and assignments", largest.Bytes >> 10,
			fsm.MaxGroupBytes >> 10, "new members", splitGroup})
}

// groupUsages returns the limits of all groups together that apply at the cluster's feature level.
func groupUsages(state *fsm.State) []usage {
	memory := usage{"memory of groups", "MiB", state.GroupBytes() >> 20, fsm.MaxGroupState >> 20,
		"new groups, members and offsets", deleteGroups}
	if feature.Enabled(feature.GroupMemory, state.Cluster().Level) {
		return []usage{memory, {"settings of groups", "MiB", state.GroupConfigBytes() >> 20,
			limits.GroupSettingsBytes >> 20, "settings of further groups", deleteSettings}}
	}
	configs := 0
	for range state.GroupConfigs() {
		configs++
	}
	return []usage{
		{"groups", "groups", int64(state.GroupCount()), fsm.MaxGroups, "new groups", deleteGroups + liftLimit},
		memory,
		{"settings of groups", "groups with settings", int64(configs), fsm.MaxGroupConfigs, "settings of further groups",
			deleteSettings + liftLimit},
	}
}

// limitProblems reports each limit of the metadata of which nine tenths are used.
func limitProblems(state *fsm.State) (out []adminapi.Problem) {
	for _, u := range usages(state) {
		if u.used*10 < u.limit*9 {
			continue
		}
		message := fmt.Sprintf("%d of %d %s are in use; at the limit, %s are refused", u.used, u.limit, u.unit, u.refused)
		if u.used >= u.limit {
			message = fmt.Sprintf("all %d %s are in use, so %s are refused", u.limit, u.unit, u.refused)
		}
		out = append(out, adminapi.Problem{Kind: kind.Limit, Subject: u.subject, Message: message, Hint: u.hint})
	}
	return out
}

const (
	deleteGroups = limits.GroupsRemedy + " (--dry-run lists them), or lower --offsets-retention. " +
		"'vtopctl group list' shows whether a client creates a new group at each start"
	deleteSettings = "delete the settings of unused groups with kafka-configs"
	liftLimit      = ". After 'vtopctl upgrade finalize', only their memory is limited"
	deleteTopics   = "delete unused topics with 'vtopctl topic delete'"
	splitGroup     = "divide its topics among several groups"
)
