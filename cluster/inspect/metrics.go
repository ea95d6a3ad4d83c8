package inspect

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/fsm"
)

// Collector reads the metrics of a node on each scrape. The number of series is bounded: no label names a topic
// or a client.
type Collector struct{ node *cluster.Node }

// NewCollector creates the collector of a node.
func NewCollector(n *cluster.Node) *Collector { return &Collector{n} }

func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("vtop_"+name, help, labels, nil)
}

var (
	descReady  = desc("ready", "1 if the node has joined and caught up with the metadata.")
	descRanges = desc("ranges", "Replicas on this node, by role.", "role")
	descUnder  = desc("ranges_under_replicated",
		"Ranges led by this node with a voter that is lost, offline or behind the high watermark.")
	descWaiting       = desc("batches_waiting", "Batches waiting to be acknowledged.")
	descAppends       = desc("batches_appended_total", "Batches appended as leader.")
	descSent          = desc("replication_sent_bytes_total", "Bytes sent to followers.")
	descCuts          = desc("log_cuts_total", "Truncations of logs that diverged from the leader.")
	descResets        = desc("log_resets_total", "Logs restarted empty at the leader's log start.")
	descStorageFailed = desc("storage_failures_total", "Writes and syncs that failed.")
	descNoSpace       = desc("batches_refused_no_space_total", "Batches refused because the disk is under its reserve.")
	descRebuilds      = desc("replication_rebuilds_total",
		"Replication connections torn down because a replica made no progress.")
	descStalled = desc("disk_stalled_seconds", "Age of the oldest unfinished disk write.")
	descFailing = desc("disk_failing", "1 if the last test write to the disk failed.")
	descClock   = desc("clock_differs",
		"1 while time-based retention is suspended because the Raft voters do not confirm the wall clock.")
	descTimeLeft = desc("lease_time_left_seconds",
		"Time until the leases of this node expire unless the Raft leader renews them.")
	descRaftLeader = desc("raft_leader", "1 if this node is the Raft leader.")
	descRaft       = desc("raft", "Statistics of the Raft library, by name.", "name")
	descLeases     = desc("leases", "Leases held by this node, according to the applied metadata.")
	descLost       = desc("replicas_lost", "Replicas in the cluster that may have lost data.")
	descPending    = desc("nodes_pending", "Unregistered data directories that claim the name of a registered node.")
	descApplied    = desc("metadata_applied_index", "Raft index of the applied state.")

	descLeaderless  = desc("ranges_without_leader", "Ranges of the cluster that have no serving leader in the metadata.")
	descNoFollower  = desc("ranges_follower_missing", "Ranges led by this node with a voter that is not following.")
	descDiskFree    = desc("disk_free_bytes", "Free space on the data disk.")
	descDiskReserve = desc("disk_reserve_bytes", "The node rejects records when less than this is free.")
)

// Describe implements prometheus.Collector.
func (c *Collector) Describe(ch chan<- *prometheus.Desc) { prometheus.DescribeByCollect(c, ch) }

// Collect implements prometheus.Collector.
func (c *Collector) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	count := func(d *prometheus.Desc, v uint64) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(v))
	}
	gauge(descReady, truth(c.node.Ready() == nil))
	if c.node.Ready() == nil {
		m := c.node.Engine().Metrics()
		for role, n := range map[string]int{"leading": m.Leading, "following": m.Following, "promoting": m.Promoting,
			"lost": m.Lost, "failed": m.Failed} {
			gauge(descRanges, float64(n), role)
		}
		gauge(descUnder, float64(m.UnderReplicated))
		gauge(descNoFollower, float64(m.FollowerMissing))
		gauge(descWaiting, float64(m.Waiting))
		count(descAppends, m.Appends)
		count(descSent, m.SentBytes)
		count(descCuts, m.Cuts)
		count(descResets, m.Resets)
		count(descStorageFailed, m.StorageFailures)
		count(descNoSpace, m.NoSpace)
		count(descRebuilds, m.Rebuilds)
		c.collectCompaction(gauge, count)
	}
	c.collectGroups(gauge, count)
	stalled, failing := c.node.Disk()
	gauge(descStalled, stalled.Seconds())
	gauge(descFailing, truth(failing))
	free, reserve := c.node.DiskSpace()
	gauge(descDiskFree, float64(free))
	gauge(descDiskReserve, float64(reserve))
	gauge(descClock, truth(c.node.ClockDoubt() != nil))
	gauge(descTimeLeft, max(0, c.node.TimeLeft().Seconds()))
	gauge(descRaftLeader, truth(c.node.IsRaftLeader()))
	for name, text := range c.node.RaftStats() {
		if v, err := strconv.ParseFloat(text, 64); err == nil {
			gauge(descRaft, v, name)
		}
	}
	c.collectState(c.node.State(), gauge)
}

func (c *Collector) collectState(state *fsm.State, gauge func(*prometheus.Desc, float64, ...string)) {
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
	gauge(descLeases, float64(leases))
	gauge(descLost, float64(lost))
	gauge(descLeaderless, float64(leaderless))
	gauge(descPending, float64(pending))
	gauge(descApplied, float64(state.Index()))
}

func truth(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
