package inspect

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/diagnosis"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/inspect/internal/survey"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Collector reads the metrics of a node on each scrape. The number of series is bounded: no label names a topic,
// and only one series a client.
type Collector struct{ node *cluster.Node }

// NewCollector creates the collector of a node.
func NewCollector(n *cluster.Node) *Collector { return &Collector{n} }

func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("vtop_"+name, help, labels, nil)
}

var (
	descRanges = desc("ranges", "Replicas on this node, by role.", "role")
	descRaft   = desc("raft", "Statistics of the Raft library, by name.", "name")
)

// scrape receives the samples of one scrape.
type scrape chan<- prometheus.Metric

func (s scrape) gauge(name string, v float64, help string) {
	s <- prometheus.MustNewConstMetric(desc(name, help), prometheus.GaugeValue, v)
}

func (s scrape) counter(name string, v uint64, help string) {
	s <- prometheus.MustNewConstMetric(desc(name, help), prometheus.CounterValue, float64(v))
}

// Describe implements prometheus.Collector.
func (c *Collector) Describe(ch chan<- *prometheus.Desc) { prometheus.DescribeByCollect(c, ch) }

// Collect implements prometheus.Collector.
func (c *Collector) Collect(ch chan<- prometheus.Metric) {
	out := scrape(ch)
	out.gauge("ready", lookup.Truth(c.node.Ready() == nil), "1 if the node has joined and caught up with the metadata.")
	if c.node.Ready() == nil {
		m := c.node.Engine().Metrics()
		for role, n := range map[string]int{"leading": m.Leading, "following": m.Following, "promoting": m.Promoting,
			"lost": m.Lost, "failed": m.Failed} {
			out <- prometheus.MustNewConstMetric(descRanges, prometheus.GaugeValue, float64(n), role)
		}
		out.gauge("ranges_under_replicated", float64(m.UnderReplicated),
			"Ranges led by this node with a voter that is lost, offline or behind the high watermark.")
		out.gauge("ranges_follower_missing", float64(m.FollowerMissing),
			"Ranges led by this node with a voter that is not following.")
		out.gauge("batches_waiting", float64(m.Waiting), "Batches waiting to be acknowledged.")
		out.counter("batches_appended_total", m.Appends, "Batches appended as leader.")
		out.counter("replication_sent_bytes_total", m.SentBytes, "Bytes sent to followers.")
		out.counter("log_cuts_total", m.Cuts, "Truncations of logs that diverged from the leader.")
		out.counter("log_resets_total", m.Resets, "Logs restarted empty at the leader's log start.")
		out.counter("transactions_orphaned_total", m.OrphanedSpans,
			"Transactions aborted in a range because a recovery lost their outcome.")
		out.counter("storage_failures_total", m.StorageFailures, "Writes and syncs that failed.")
		out.counter("batches_refused_no_space_total", m.NoSpace,
			"Batches refused because the disk is under its reserve.")
		out.counter("replication_rebuilds_total", m.Rebuilds,
			"Replication connections torn down because a replica made no progress.")
		c.collectCompaction(out)
	}
	c.collectGroups(out)
	c.collectBacklog(out)
	c.collectImports(out)
	c.collectOperations(out)
	c.collectSetAside(out)
	c.collectBackups(c.node.State(), out)
	c.collectTiers(c.node.State(), out)
	c.collectTransactions(c.node.State(), out)
	stalled, failing := c.node.Disk()
	out.gauge("disk_stalled_seconds", stalled.Seconds(), "Age of the oldest unfinished disk write.")
	out.gauge("disk_failing", lookup.Truth(failing), "1 if the last test write to the disk failed.")
	slow := 0
	for node := range c.node.State().Nodes() {
		if c.node.DiskVerdict(node.Name).Slow {
			slow++
		}
	}
	out.gauge("nodes_with_slow_disk", float64(slow),
		"Nodes whose syncs take much longer than those of the others. Only Raft voters count them.")
	free, reserve := c.node.DiskSpace()
	out.gauge("disk_free_bytes", float64(free), "Free space on the data disk.")
	out.gauge("disk_reserve_bytes", float64(reserve), "The node rejects records when less than this is free.")
	out.gauge("clock_differs", lookup.Truth(c.node.ClockDoubt() != nil),
		"1 while time-based retention is suspended because the Raft voters do not confirm the wall clock.")
	out.gauge("lease_time_left_seconds", max(0, c.node.TimeLeft().Seconds()),
		"Time until the leases of this node expire unless the Raft leader renews them.")
	out.gauge("other_cluster_nodes", float64(len(c.node.ForeignNodes())),
		"Nodes of another cluster that call this node, or answer at an address that it calls.")
	out.gauge("raft_leader", lookup.Truth(c.node.Meta().IsLeader()), "1 if this node is the Raft leader.")
	for name, text := range c.node.Meta().Stats() {
		if v, err := strconv.ParseFloat(text, 64); err == nil {
			out <- prometheus.MustNewConstMetric(descRaft, prometheus.GaugeValue, v, name)
		}
	}
	c.collectState(c.node.State(), out)
}

func (c *Collector) collectState(state *fsm.State, out scrape) {
	leases, lost, pending, leaderless := 0, 0, 0, 0
	for r := range state.Ranges() {
		if r.Lease.Holder == c.node.Self() {
			leases++
		}
		if !r.Started {
			leaderless++
		}
		for _, rep := range r.Replicas {
			if rep.Lost != "" {
				lost++
			}
		}
	}
	for n := range state.Nodes() {
		if n.Pending != nil {
			pending++
		}
	}
	out.gauge("leases", float64(leases), "Leases held by this node, according to the applied metadata.")
	out.gauge("replicas_lost", float64(lost), "Replicas in the cluster that may have lost data.")
	out.gauge("ranges_without_leader", float64(leaderless),
		"Ranges of the cluster that have no serving leader in the metadata.")
	out.gauge("nodes_pending", float64(pending),
		"Unregistered data directories that claim the name of a registered node.")
	out.gauge("metadata_applied_index", float64(state.Index()), "Raft index of the applied state.")
}

// collectGroups collects the metrics of this node's group coordinator.
func (c *Collector) collectGroups(out scrape) {
	groups, err := c.node.Groups()
	if err != nil {
		return
	}
	s := groups.Stats()
	out.gauge("group_coordinator_slots", float64(s.Slots),
		"Slots of consumer groups that this node coordinates, of 64 in the cluster.")
	out.gauge("groups_in_memory", float64(s.Groups),
		"Consumer groups that this node has in memory: those with members, and those in use.")
	out.gauge("group_member_bytes", float64(s.MemberBytes),
		"Bytes of subscriptions and assignments of the members of classic groups in memory.")
	out.gauge("group_changes_waiting", float64(s.Waiting),
		"Consumer group changes (commits, members) waiting to be committed to the metadata log.")
	out.counter("group_entries_total", s.Entries,
		"Entries of the metadata log proposed for consumer groups by this node.")
	out.counter("group_changes_total", s.Changes, "Consumer group changes proposed by this node and applied.")
	out.counter("group_commits_total", s.Commits, "Offset commits acknowledged.")
	out.counter("group_offsets_expired_total", s.Expired, "Committed offsets of empty groups that expired.")
	out.counter("group_generations_total", s.Generations, "Completed rebalances of classic groups with members.")
}

func (c *Collector) collectCompaction(out scrape) {
	m := c.node.Engine().Compactor.Metrics()
	out.counter("compaction_saved_bytes_total", m.SavedBytes, "Bytes that compaction has freed on this node.")
	out.counter("compaction_passes_total", m.Passes, "Compaction passes completed as leader.")
	out.counter("compaction_segments_computed_total", m.Computed, "Compacted segments that this node computed.")
	out.counter("compaction_segments_copied_total", m.Copied,
		"Segments of compacted ranges that this node copied instead of computing them.")
	out.gauge("compaction_running", float64(m.Running), "Compaction passes that this node is leading.")
	out.gauge("compaction_stuck", float64(m.Stuck), "Ranges whose compaction keeps failing on this node.")
}

var descStuck = desc("operations_stuck",
	"Ranges for which an operation cannot go on; for repair, jobs; for restore, 1. Only the Raft leader counts them.",
	"operation")

// operationLabels has the label of each kind of problem that is a stuck operation.
var operationLabels = map[string]string{
	kind.DrainStuck: "drain", kind.HealStuck: "heal", kind.MoveStuck: "move", kind.FactorStuck: "replication_factor",
	kind.RepairStuck: "repair", kind.RestoreWaiting: "restore",
}

// collectOperations applies the checks of the status to what the Raft leader knows. It calls no other node.
func (c *Collector) collectOperations(out scrape) {
	counts := map[string]int{}
	if n := c.node; n.Ready() == nil && n.Meta().IsLeader() {
		sv := survey.New(n)
		sv.RaftLeader, sv.Stuck = &adminapi.Local{Healing: &adminapi.LocalHealing{Limit: n.Healing().Limit}}, n.Stuck()
		sv.RaftLeader.MovesDrainedVotes = true
		sv.Locals = map[vtop.NodeName]*adminapi.Local{n.Self(): sv.RaftLeader}
		for node := range sv.State.Nodes() {
			sv.RaftLeader.Verdicts = append(sv.RaftLeader.Verdicts, verdictOf(n, node.Name))
		}
		counts = diagnosis.Diagnosis{Survey: sv}.StuckOperations()
		if job := sv.State.Restore(); job.Running() && job.Waiting != "" {
			counts[kind.RestoreWaiting] = 1
		}
	}
	for problem, label := range operationLabels {
		out <- prometheus.MustNewConstMetric(descStuck, prometheus.GaugeValue, float64(counts[problem]), label)
	}
}
