package cluster

import (
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/slowdisk"
	"github.com/vtop-log/vtop/cluster/liveness"
	"github.com/vtop-log/vtop/cluster/meta"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/wait"
)

// diskGauge measures the data disk by the writes of the store and of Raft. It is safe for concurrent use.
type diskGauge struct {
	cfg      *Config
	store    *storage.Store
	meta     *meta.Meta
	watchdog *liveness.Disk
}

// Disk returns the disk watchdog's current findings.
func (n *Node) Disk() (stalled time.Duration, failing bool) {
	return n.disk.watchdog.Stalled(), n.disk.watchdog.Failing()
}

// syncTime is measured on small writes, whose time does not depend on the size of the clients' batches.
func (d *diskGauge) syncTime() time.Duration {
	probe, _, _ := d.store.ProbeTimes()
	if probe > slowdisk.Long {
		return probe // the Raft log gives only an estimate
	}
	return max(probe, d.meta.LogSyncTime())
}

// syncsPerLogWrite is the highest number of syncs in a write of the Raft log.
const syncsPerLogWrite = 3

// hung is like Node.Disk, but does not mistake the several syncs of a slow disk for one that hangs.
func (d *diskGauge) hung() (stalled time.Duration, failing bool) {
	_, probing, sinceWorked := d.store.ProbeTimes()
	logging := d.meta.LogStall()
	if sinceWorked < logging {
		logging /= syncsPerLogWrite
	}
	return max(probing, logging), d.watchdog.Failing()
}

// diskLate reports whether this node's disk is slow at this moment. It needs no verdict.
func (c *Core) diskLate() bool { return c.env.SyncTime() > slowdisk.Long }

// DiskVerdict returns this node's view of the speed of a node's disk. Only a Raft voter gets the heartbeats for that.
func (c *Core) DiskVerdict(name vtop.NodeName) slowdisk.Verdict {
	return c.control.DiskVerdict(name)
}

// DiskAvoided reports whether a node is demoted, and its disk is still slow. Only Raft voters know that.
func (c *Core) DiskAvoided(name vtop.NodeName) bool {
	v := c.DiskVerdict(name)
	return v.Demoted && v.Slow
}

// syncTimeOf returns the sync time in a node's heartbeats; 0 if the node may have ended. A slow node counts even if it
// is unfit to lead, because it still votes.
func (n *Node) syncTimeOf(name vtop.NodeName) time.Duration {
	v := n.Verdict(name)
	if syncTime := n.sharedSyncTime(v.Health); v.SilentFor < recentBeat && (v.Alive || syncTime > slowdisk.Long) {
		return syncTime
	}
	return 0
}

func (n *Node) resignIfSlow() {
	demoted := func() bool { return n.DiskVerdict(n.cfg.Name).Demoted }
	n.meta.ResignIfSlow(n.ctx, demoted, func(name vtop.NodeName) bool {
		return n.Verdict(name).HasRoom && !n.DiskVerdict(name).Avoided()
	})
}

// DiskSpace returns the free bytes of the data disk, and the reserve below which the node rejects records.
func (n *Node) DiskSpace() (free, reserve uint64) { return n.store.Space() }

// JournalFailure returns the reason why Config.JournalDir is unusable, or nil.
func (n *Node) JournalFailure() error { return n.store.JournalFailure() }

// FullDisk describes a data disk that is too full to accept records.
type FullDisk struct {
	Path string
	// Free is the free space. Reserve is the amount that must be free for records to be accepted.
	Free, Reserve uint64
	// RaftReserve is the space left for the Raft log, which deletions and lease changes need.
	RaftReserve int64
}

// FullDisk returns false while the data disk has room.
func (n *Node) FullDisk() (FullDisk, bool) {
	free, reserve := n.store.Space()
	left, full := n.meta.LogReserve()
	if n.store.Admits() == nil && !full {
		return FullDisk{}, false
	}
	return FullDisk{Path: n.cfg.DataDir, Free: free, Reserve: reserve, RaftReserve: left}, true
}

// freeBytes returns the free space on the data disk, or 0 if it is unknown.
func (d *diskGauge) freeBytes() uint64 {
	free, _, err := d.cfg.FS.Free(d.cfg.DataDir)
	if err != nil {
		return 0
	}
	return free
}

// onDamage forwards damage reports to the engine. The engine discovers earlier damage itself when it starts.
func (n *Node) onDamage(d storage.Damage) {
	if n.port.opened.Load() {
		n.engine.Damaged(d)
	}
}

// watchDisk stops leading ranges and disconnects from Raft while the disk hangs.
func (n *Node) watchDisk() {
	for wait.Sleep(n.ctx, wait.UntilTick(beatInterval)) == nil {
		stalled, _ := n.disk.hung()
		if stalled > diskStallSuspect {
			n.stopLeadingRanges()
		}
		if n.cfg.JournalDir != "" && stalled > min(diskStallSuspect, n.cfg.DiskStallLimit/4) {
			n.store.RescueJournaled()
		}
		n.meta.DisconnectIfHung(n.mux.Raft(), stalled)
	}
}

// stopLeadingRanges is for a hung disk, and does not wait for the leases to move. This node cannot acknowledge
// anything, so clients should start looking for the next leader.
func (n *Node) stopLeadingRanges() {
	n.machine.Leases().Expire()
	n.engine.RefuseWaiting("the leader's disk is hung")
}
